//! Names the anomaly behind a violation of linearizability, of which the checker only knows that no order is legal.

use grudge_checkers::history::{Event, Operation, Outcome};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use serde_json::Value;

/// Returns the name of the anomaly that a check has found, if it is one of registers, locks or queues that has a name.
pub(super) fn name(check: &str, witness: &Witness, history: &PairedHistory<'_>) -> Option<&'static str> {
    let model = check.strip_prefix("linearizable ")?;
    let is_shown = |call: &&Operation<'_>| witness.events.iter().any(|event| event.index == call.invoke.index);
    let key = &witness.events.first()?.key;

    let calls: Vec<_> = history.operations().iter().filter(|call| call.invoke.key == *key).collect();
    let shown: Vec<_> = calls.iter().copied().filter(is_shown).filter_map(Success::of).collect();

    match model {
        "mutex" => (shown.iter().filter(|call| call.end.f == "acquire").count() > 1).then_some("two holders"),
        "fenced-mutex" => of_fenced_mutex(&shown),
        "queue" => of_queue(&shown, &calls),
        _ if model.ends_with("register") => of_register(&shown, &calls),
        _ => None,
    }
}

fn of_fenced_mutex(shown: &[Success<'_>]) -> Option<&'static str> {
    let last = shown.iter().max_by_key(|call| call.start)?;
    let token = last.end.value.as_i64()?;
    let mut granted = shown.iter().filter(|call| call.end.f == "acquire" && call.start != last.start);

    match last.end.f.as_str() {
        "acquire" => granted.any(|call| call.end.value.as_i64() >= Some(token)).then_some("token that did not grow"),
        _ => granted.any(|call| call.end.value.as_i64() > Some(token)).then_some("use of an outdated token"),
    }
}

/// Names the anomaly of the last dequeue that is `shown`. `calls` are all operations on its queue.
fn of_queue(shown: &[Success<'_>], calls: &[&Operation<'_>]) -> Option<&'static str> {
    let dequeues = shown.iter().filter(|call| call.end.f == "dequeue");
    let element = &dequeues.clone().max_by_key(|call| call.start)?.end.value;

    let adds_it = |call: &&&Operation<'_>| call.f() == "enqueue" && call.invoke.value == *element;
    let added = calls.iter().filter(adds_it).filter(|call| call.outcome() != Outcome::Fail).count();
    let taken = dequeues.filter(|call| call.end.value == *element).count();

    Some(match added {
        _ if element.is_null() => "missed element",
        0 => "phantom element",
        _ if taken > added => "duplicate element",
        _ => "element out of turn",
    })
}

/// An operation that has succeeded.
struct Success<'h> {
    start: u64,
    end: &'h Event,
}

impl<'h> Success<'h> {
    fn of(call: &Operation<'h>) -> Option<Success<'h>> {
        Some(Success { start: call.invoke.index, end: call.completion.filter(|_| call.outcome() == Outcome::Ok)? })
    }

    /// Returns the value that it has found in the register.
    fn seen(&self) -> Option<&'h Value> {
        match self.end.f.as_str() {
            "read" => Some(&self.end.value),
            "cas" => self.end.value.get(0),
            _ => None,
        }
    }
}

/// Returns the value that an operation writes.
fn written(event: &Event) -> Option<&Value> {
    match event.f.as_str() {
        "write" => Some(&event.value),
        "cas" => event.value.get(1),
        _ => None,
    }
}

/// Names the anomaly among the `shown` operations. `calls` are all operations on their register.
fn of_register(shown: &[Success<'_>], calls: &[&Operation<'_>]) -> Option<&'static str> {
    let wrong = shown.iter().filter(|call| call.seen().is_some()).max_by_key(|call| call.start)?;
    let old = wrong.seen()?;

    let writers: Vec<_> = calls.iter().filter(|call| written(call.invoke) == Some(old)).collect();
    let may_be_source = |call: &&&Operation<'_>| call.outcome() != Outcome::Fail && call.invoke.index < wrong.end.index;
    if !old.is_null() && !writers.iter().any(may_be_source) {
        let has_failed = writers.iter().any(|call| call.outcome() == Outcome::Fail);
        return Some(if has_failed { "read of a failed write" } else { "phantom value" });
    }

    // The operation which shows that the register had a newer value.
    let newer_value = |call: &Success<'_>| written(call.end).or(call.seen()).filter(|value| *value != old).cloned();
    let mut earlier = shown.iter().filter(|call| call.end.index < wrong.start);
    let Some((newer, value)) = earlier.find_map(|call| Some((call, newer_value(call)?))) else {
        let replacing = shown.iter().filter(|call| call.end.f == "cas" && call.seen() == Some(old));
        return (replacing.count() > 1).then_some("lost write");
    };

    let successes: Vec<_> = calls.iter().copied().filter_map(Success::of).collect();
    Some(if is_lost(&successes, newer, &value, wrong) { "lost write" } else { "stale read" })
}

/// Returns true if a `value` that `newer` has shown was gone for good once `wrong` had seen an older one. A node that
/// only lags behind has not lost it, so an update must build on the older value, or the node of `newer` return it.
fn is_lost(successes: &[Success<'_>], newer: &Success<'_>, value: &Value, wrong: &Success<'_>) -> bool {
    let between = successes.iter().filter(|call| call.end.index > newer.end.index && call.end.index < wrong.start);
    let newer_values: Vec<_> = between.filter_map(|call| written(call.end)).chain([value]).collect();

    let mut afterwards = successes.iter().filter(|call| call.start > wrong.end.index);
    let has_returned = afterwards.any(|call| call.seen().is_some_and(|seen| newer_values.contains(&seen)));

    let mut outdated = successes.iter().filter(|call| call.start > newer.end.index && call.seen() == wrong.seen());
    !has_returned && outdated.any(|call| call.end.f == "cas" || call.end.node == newer.end.node)
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::csv;
    use grudge_checkers::linearizability::Limits;
    use grudge_checkers::model::Named;

    use crate::check::{Check, check_all};

    /// Checks operations that follow each other, each given as `f`, value and node.
    fn anomaly(operations: &[[&str; 3]]) -> Option<String> {
        anomaly_in(Named::CasRegister, operations)
    }

    fn anomaly_in(model: Named, operations: &[[&str; 3]]) -> Option<String> {
        let mut file = "process,type,f,value,node\n".to_owned();
        for [f, value, node] in operations {
            let argument = if ["read", "dequeue", "acquire"].contains(f) { "" } else { value };
            file += &format!("0,invoke,{f},\"{argument}\",{node}\n0,ok,{f},\"{value}\",{node}\n");
        }

        let check = Check::linearizable_as(model, Limits::default());
        check_all(vec![check], &csv::read(file.as_bytes()).0).remove(0).detail
    }

    #[test]
    fn an_old_value_at_another_node_is_a_stale_read() {
        let found = anomaly(&[["write", "1", "n1"], ["write", "2", "n1"], ["read", "1", "n2"]]);
        assert_eq!(found.as_deref(), Some("stale read"));
    }

    #[test]
    fn an_old_value_at_the_node_of_the_write_is_a_lost_write() {
        let found = anomaly(&[["write", "1", "n1"], ["write", "2", "n1"], ["read", "1", "n1"]]);
        assert_eq!(found.as_deref(), Some("lost write"));
    }

    #[test]
    fn a_write_that_is_read_later_was_not_lost() {
        let found = anomaly(&[["write", "2", "n1"], ["read", "null", "n1"], ["read", "2", "n1"]]);
        assert_eq!(found.as_deref(), Some("stale read"));
    }

    #[test]
    fn an_update_of_an_old_value_shows_a_lost_write() {
        let found = anomaly(&[["write", "1", "n1"], ["write", "2", "n1"], ["cas", "[1,3]", "n2"]]);
        assert_eq!(found.as_deref(), Some("lost write"));
    }

    #[test]
    fn anomalies_of_a_queue_are_told_apart() {
        for (second, expected) in
            [("1", "duplicate element"), ("7", "phantom element"), ("3", "element out of turn"), ("", "missed element")]
        {
            let added = ["1", "2", "3"].map(|element| ["enqueue", element, "n1"]);
            let taken = ["1", second].map(|element| ["dequeue", element, "n1"]);
            assert_eq!(anomaly_in(Named::Queue, &[&added[..], &taken].concat()).as_deref(), Some(expected));
        }
    }

    #[test]
    fn anomalies_of_a_fenced_lock_are_told_apart() {
        let after =
            |f| anomaly_in(Named::FencedMutex, &[["acquire", "1", "n1"], ["acquire", "2", "n1"], [f, "1", "n1"]]);
        assert_eq!(after("acquire").as_deref(), Some("token that did not grow"));
        assert_eq!(after("prove").as_deref(), Some("use of an outdated token"));
    }

    #[test]
    fn a_value_that_nobody_wrote_is_a_phantom() {
        assert_eq!(anomaly(&[["write", "1", "n1"], ["read", "7", "n1"]]).as_deref(), Some("phantom value"));
    }
}
