//! Names the anomaly behind a violation of linearizability, of which the search only knows that no order is legal.

use grudge_checkers_core::diagnosis::ReadAnomaly;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, History, Operation, Outcome, Pairing, Tape};
use rustc_hash::FxHashSet;
use serde_json::Value;

use crate::model::Named;

/// The number of the first observations of an outdated value that can show the newer one to be lost.
pub(super) const MAX_OUTDATED: usize = 256;

/// Returns the name of the anomaly that a counterexample shows, if it is one of registers, locks or queues that has a
/// name. `initial` is the value of a register before its first write. The history is read once more, and is not kept.
#[must_use]
pub fn anomaly_name(model: &str, initial: &Value, witness: &Witness, tape: &dyn Tape) -> Option<&'static str> {
    let counterexample = History { events: witness.events.clone() };
    let shown: Vec<_> = counterexample.operations().ok()?.iter().filter_map(Success::of).collect();
    let calls = KeyCalls { tape, key: witness.events.first()?.key.as_deref() };

    match Named::ALL.into_iter().find(|named| named.name() == model)? {
        Named::Mutex => of_mutex(&shown),
        Named::FencedMutex => of_fenced_mutex(&shown),
        Named::Queue => of_queue(&shown, &calls),
        Named::Register | Named::CasRegister => of_register(&shown, initial, &calls).map(ReadAnomaly::name),
        _ => None,
    }
}

/// All operations on the key of a counterexample.
struct KeyCalls<'a> {
    tape: &'a dyn Tape,
    key: Option<&'a str>,
}

impl KeyCalls<'_> {
    /// Passes them to `each` in the order of their completions, and then those without one.
    fn for_each(&self, mut each: impl FnMut(&Operation<'_>)) {
        let mut of_key = |call: &Operation<'_>| {
            if call.key() == self.key {
                each(call);
            }
        };

        // The check has read the same events, and has reported any damage.
        let mut pairing = Pairing::default();
        let _ = self.tape.play(&mut |event| {
            let _ = pairing.push(event, &mut of_key);
        });
        pairing.finish(of_key);
    }
}

/// A release of a lock that is free has no name, however many acquisitions came before it.
fn of_mutex(shown: &[Success<'_>]) -> Option<&'static str> {
    let last = shown.iter().max_by_key(|call| call.end.index)?;
    (last.end.f == "acquire").then_some("two holders")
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

/// Names the anomaly of the dequeues that are `shown`.
fn of_queue(shown: &[Success<'_>], calls: &KeyCalls<'_>) -> Option<&'static str> {
    let dequeues = shown.iter().filter(|call| call.end.f == "dequeue");

    // A later dequeue is shown only as the proof that the element was still there.
    if dequeues.clone().any(|call| call.end.value.is_null()) {
        return Some("missed element");
    }

    let element = &dequeues.clone().max_by_key(|call| call.start)?.end.value;
    let takers = dequeues.filter(|call| call.end.value == *element);
    let last_end = takers.clone().map(|call| call.end.index).max()?;

    // An enqueue that began afterwards is not where the element came from.
    let mut added = 0;
    calls.for_each(|call| {
        let adds = call.f() == "enqueue" && call.invoke.value == *element && call.outcome() != Outcome::Fail;
        added += usize::from(adds && call.invoke.index < last_end);
    });

    Some(match added {
        0 => "phantom element",
        _ if takers.count() > added => "duplicate element",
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
        Some(Success { start: call.invoke.index, end: call.success()? })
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

/// Names the anomaly among the `shown` operations of a register.
fn of_register(shown: &[Success<'_>], initial: &Value, calls: &KeyCalls<'_>) -> Option<ReadAnomaly> {
    // A value that is written only afterwards is wrong, whatever the later operations have seen.
    let is_early = |call: &&Success<'_>| {
        let mut sources = shown.iter().filter(|source| written(source.end) == call.seen());
        sources.next().is_some_and(|first| first.start > call.end.index)
    };
    let observations = shown.iter().filter(|call| call.seen().is_some());
    let wrong = observations.clone().find(is_early).or(observations.max_by_key(|call| call.start))?;
    let old = wrong.seen()?;

    // The operation which shows that the register had a newer value.
    let earlier = shown.iter().filter(|call| call.end.index < wrong.start);
    let with_old = earlier.clone().filter(|call| written(call.end).or(call.seen()) == Some(old));
    let old_since = with_old.map(|call| call.end.index).max();
    let mut fate = earlier.clone().find_map(|newer| Fate::of(newer, wrong, old_since));

    let mut has_source = old.is_null() || old == initial;
    let mut has_failed_source = false;
    calls.for_each(|call| {
        if written(call.invoke) == Some(old) && call.invoke.index < wrong.end.index {
            has_failed_source |= call.outcome() == Outcome::Fail;
            has_source |= call.outcome() != Outcome::Fail;
        }
        if let (Some(fate), Some(call)) = (&mut fate, Success::of(call)) {
            fate.follow(&call);
        }
    });

    if !has_source {
        return Some(if has_failed_source { ReadAnomaly::FailedWrite } else { ReadAnomaly::Phantom });
    }

    let Some(fate) = fate else {
        let replacing = shown.iter().filter(|call| call.end.f == "cas" && call.seen() == Some(old));
        return (replacing.count() > 1).then_some(ReadAnomaly::Lost);
    };
    Some(fate.anomaly())
}

/// What became of the value that `newer` has shown, once `wrong` had seen an older one.
struct Fate<'a, 'h> {
    newer: &'a Success<'h>,
    wrong: &'a Success<'h>,
    /// The index from which the counterexample shows the older value in place; none for the initial value.
    old_since: Option<u64>,
    /// Set if the system has acknowledged that value, or another that replaced the older one.
    is_acknowledged: bool,
    /// That value, and those that were written between the two operations.
    newer_values: FxHashSet<Value>,
    /// Set if one of them was seen again after `wrong`.
    has_returned: bool,
    /// Set if an update has built on the older value, or the node of `newer` has returned it.
    is_undone: bool,
    /// The number of the observations of the older value so far.
    outdated: usize,
}

impl<'a, 'h> Fate<'a, 'h> {
    /// Returns `None` unless `newer` has written or seen another value than `wrong`.
    fn of(newer: &'a Success<'h>, wrong: &'a Success<'h>, old_since: Option<u64>) -> Option<Fate<'a, 'h>> {
        let value = written(newer.end).or(newer.seen()).filter(|value| Some(*value) != wrong.seen())?;
        let newer_values = FxHashSet::from_iter([value.clone()]);
        let is_acknowledged = written(newer.end).is_some();
        Some(Fate {
            newer,
            wrong,
            old_since,
            is_acknowledged,
            newer_values,
            has_returned: false,
            is_undone: false,
            outdated: 0,
        })
    }

    /// Takes the operation that has completed next.
    fn follow(&mut self, call: &Success<'_>) {
        let Fate { newer, wrong, .. } = *self;
        if call.end.index > newer.end.index && call.end.index < wrong.start {
            self.newer_values.extend(written(call.end).cloned());
        }

        if let Some(value) = written(call.end).filter(|value| Some(*value) != wrong.seen()) {
            let is_between = Some(call.start) > self.old_since && call.end.index < wrong.start;
            let is_in_time = call.start < newer.end.index && Some(call.end.index) > self.old_since;
            self.is_acknowledged |= is_between || (is_in_time && Some(value) == newer.seen());
        }

        let sees_newer = call.seen().is_some_and(|seen| self.newer_values.contains(seen));
        self.has_returned |= call.start > wrong.end.index && sees_newer;

        let is_outdated = call.start > newer.end.index && call.seen() == wrong.seen();
        if is_outdated && self.outdated < MAX_OUTDATED {
            self.outdated += 1;
            self.is_undone |= call.end.f == "cas" || call.end.node == newer.end.node;
        }
    }

    /// A node that only lags behind has not lost the value, and a write that was never acknowledged may be lost. It
    /// must not have been shown, though.
    fn anomaly(&self) -> ReadAnomaly {
        match (self.is_undone && !self.has_returned, self.is_acknowledged) {
            (false, _) => ReadAnomaly::Stale,
            (true, true) => ReadAnomaly::Lost,
            (true, false) => ReadAnomaly::Undone,
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers_core::limits::Limits;
    use grudge_checkers_core::verdict::Verdict;
    use grudge_checkers_history::csv;

    use super::*;
    use crate::model::Named;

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

        anomaly_of_file(model, &file)
    }

    fn anomaly_of_file(model: Named, file: &str) -> Option<String> {
        let (history, _) = csv::read(file.as_bytes());
        let Verdict::Invalid { witness } = model.check(&history, &Limits::default()) else { panic!("valid: {file}") };
        anomaly_name(model.name(), &Value::Null, &witness, &history).map(str::to_owned)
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
    fn only_an_acknowledged_write_can_be_lost() {
        let first = "0,invoke,write,1\n0,ok,write,1\n";
        let dirty = "2,invoke,write,3\n1,invoke,read,\n1,ok,read,3\n1,invoke,read,\n1,ok,read,1\n";

        for (before, after, expected) in [
            ("", "2,info,write,3\n", ReadAnomaly::Undone),
            ("", "", ReadAnomaly::Undone),
            ("", "2,ok,write,3\n", ReadAnomaly::Lost),
            ("0,invoke,write,2\n0,ok,write,2\n", "2,info,write,3\n", ReadAnomaly::Lost),
        ] {
            let file = format!("process,type,f,value\n{first}{before}{dirty}{after}");
            assert_eq!(anomaly_of_file(Named::Register, &file).as_deref(), Some(expected.name()), "{file}");
        }
    }

    #[test]
    fn an_empty_dequeue_has_missed_an_element_that_a_later_one_gets() {
        let calls = [["enqueue", "1", "n1"], ["dequeue", "", "n1"], ["dequeue", "1", "n1"]];
        assert_eq!(anomaly_in(Named::Queue, &calls).as_deref(), Some("missed element"));
    }

    #[test]
    fn an_element_that_is_enqueued_only_later_is_not_out_of_turn() {
        let early = [["dequeue", "1", "n1"], ["enqueue", "1", "n1"]];
        assert_eq!(anomaly_in(Named::Queue, &early).as_deref(), Some("phantom element"));

        let twice = [&[["enqueue", "1", "n1"], ["dequeue", "1", "n1"]][..], &early].concat();
        assert_eq!(anomaly_in(Named::Queue, &twice).as_deref(), Some("duplicate element"));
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
    fn a_value_that_is_written_only_later_is_no_stale_read() {
        let found = anomaly(&[["write", "4", "n1"], ["read", "2", "n1"], ["cas", "[4,2]", "n1"]]);
        assert_eq!(found.as_deref(), Some("phantom value"));
    }

    #[test]
    fn a_failed_write_is_the_source_only_if_it_began_before_the_read_ended() {
        let read = "1,invoke,read,\n1,ok,read,2\n";
        let write = "0,invoke,write,2\n0,fail,write,2\n";

        for (first, second, expected) in [(write, read, "read of a failed write"), (read, write, "phantom value")] {
            let file = format!("process,type,f,value\n{first}{second}");
            let (history, _) = csv::read(file.as_bytes());
            let verdict = Named::CasRegister.check(&history, &Limits::default());
            let Verdict::Invalid { witness } = verdict else { panic!("valid: {file}") };
            assert_eq!(anomaly_name("cas-register", &Value::Null, &witness, &history), Some(expected));
        }
    }

    #[test]
    fn a_value_that_nobody_wrote_is_a_phantom() {
        assert_eq!(anomaly(&[["write", "1", "n1"], ["read", "7", "n1"]]).as_deref(), Some("phantom value"));
    }
}
