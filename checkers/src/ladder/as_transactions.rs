//! Sequential consistency as an isolation level, for histories that are too wide for the search.
//!
//! With each operation as a transaction, a sequential order is a serial order that keeps the order of each session. If
//! values are written once, the checker of [`transactions`] infers most of it instead of trying it.

use grudge_checkers_core::judgement::judge_all;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::{Event, History, Kind};
use rustc_hash::FxHashMap;
use serde_json::json;

use super::record::{CallEvent, RegisterRecord};
use crate::transactions::{self, Isolation, Promise};

/// Decides sequential consistency; none if the translation would change the question, or it stays open.
pub(super) fn sequential(record: &RegisterRecord<'_>, limits: &Limits) -> Option<Verdict> {
    // Transactions read `null` from an empty register, so the initial value gets no number.
    let mut numbers = FxHashMap::default();
    let mut value = |datum| {
        let next = numbers.len();
        (datum != record.initial).then(|| *numbers.entry(datum).or_insert(next))
    };

    let mut history = History::default();
    let mut invoked = FxHashMap::default();
    for (_, moment) in record.moments() {
        let (CallEvent::Call(place) | CallEvent::Return(place)) = moment;
        if let Some(invoke) = invoked.remove(&place) {
            history.events.push(Event { index: 2 * place as u64 + 1, kind: Kind::Ok, ..invoke });
            continue;
        }

        // A transaction of unknown outcome has no known reads.
        let call = &record.calls[place];
        let read = call.access.observes();
        let written = call.access.produces();
        if !call.happened && read.is_some() || written == Some(record.initial) {
            return None;
        }

        let steps = [("r", read), ("w", written)]
            .into_iter()
            .filter_map(|(f, datum)| Some(json!([f, call.key, value(datum?)])));
        let index = 2 * place as u64;
        let Event { process, extra, .. } = call.operation.invoke;
        let invoke = Event {
            index,
            process: *process,
            f: "txn".to_owned(),
            value: steps.collect(),
            extra: extra.clone(),
            ..Event::empty()
        };

        history.events.push(invoke.clone());
        if call.happened {
            invoked.insert(place, invoke);
        } else {
            history.events.push(Event { index: index + 1, kind: Kind::Info, ..invoke });
        }
    }

    let promise = Promise { level: Isolation::StrongSessionSerializable, ..Promise::RW_REGISTER };
    match judge_all(transactions::begin_within(promise, limits), &history).verdict {
        Verdict::Valid => Some(Verdict::Valid),
        Verdict::Unknown { .. } => None,
        Verdict::Invalid { witness } => {
            let reason = "no order of these operations is legal and keeps the order of each client".to_owned();

            // Each call became two events.
            let calls = witness.events.iter().map(|event| event.index as usize / 2);
            Some(Verdict::Invalid { witness: record.witness(reason, calls) })
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::Process;
    use grudge_checkers_linearizability::model::RegisterRules;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use serde_json::Value;

    use super::*;
    use crate::ladder::sequential::search;

    /// Generates operations that observe any earlier value of their key.
    fn history(seed: u64) -> History {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut history = History::default();
        let mut values = [vec![Value::Null], vec![Value::Null]];
        for new in 0..9 {
            let key = rng.random_range(0..2);
            let old = values[key][rng.random_range(0..values[key].len())].clone();
            let (f, value) =
                [("cas", json!([old, new])), ("write", json!(new)), ("read", old)][rng.random_range(1..6) / 2].clone();
            if f != "read" {
                values[key].push(json!(new));
            }

            let process = Process::Client(rng.random_range(0..4));
            let key = Some(key.to_string());
            let invoke = Event { index: 2 * new, process, f: f.to_owned(), key, value, ..Event::empty() };
            let kind = if rng.random_ratio(1, 10) { Kind::Info } else { Kind::Ok };
            history.events.extend([invoke.clone(), Event { index: 2 * new + 1, kind, ..invoke }]);
        }

        history
    }

    #[test]
    fn inference_agrees_with_the_search() {
        let mut decided = [0, 0];
        for seed in 0..3000 {
            let history = history(seed);
            let paired = grudge_checkers_history::paired::PairedHistory::new(&history).expect("it pairs");
            let record = RegisterRecord::read(&paired, &RegisterRules::usual()).expect("it is well formed");
            let Some(verdict) = sequential(&record, &Limits::default()) else { continue };
            assert_eq!(verdict.name(), search(&record, &Limits::default()).name(), "seed {seed}");
            decided[usize::from(verdict == Verdict::Valid)] += 1;
        }

        assert!(decided.iter().all(|count| *count > 300), "{decided:?}");
    }
}
