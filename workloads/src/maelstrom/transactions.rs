//! Maelstrom's workloads of transactions.
//!
//! As in `kafka`, a key is left after `--max-writes-per-key` writes, not counting refused ones.

use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{self, Event};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::transactions::{Isolation, Kind, Promise};
use grudge_checkers::verdict::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::read_back::{self, KeyAccess, TxnForm};
use crate::check::Check;
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;
use crate::transactions::zipf::{Write, ZipfKeys};
use crate::workload::{Behaviour, Setup};

/// The number of keys in use, as in Elle.
const KEYS: usize = 10;

pub(super) fn workload(kind: Kind, setup: &Setup<'_>) -> Behaviour {
    let options = setup.options;
    let key_count = options.keys.unwrap_or(KEYS);
    let writes_per_key = options.maelstrom.writes_per_key();
    let max_length = options.maelstrom.max_txn_length.map_or(4, |length| length.get());
    let write = if kind == Kind::ListAppend { "append" } else { "w" };
    let form = TxnForm { write, max_length: max_length.into() };

    let transactions = move |seed| Transactions {
        rng: ChaCha8Rng::seed_from_u64(seed),
        keys: ZipfKeys::new(key_count, writes_per_key),
        form,
    };

    let mut levels: Vec<Isolation> =
        options.consistency.into_iter().chain(options.maelstrom.consistency_models.clone()).collect();
    if levels.is_empty() {
        levels.push(Isolation::StrictSerializable);
    }

    let checks = levels.into_iter().map(|level| check(Checker::Transactions(Promise::of(kind, level))));
    read_back::workload(setup, KeyAccess::Transactions(form), key_count, transactions, checks.collect())
}

/// The main phase.
struct Transactions {
    rng: ChaCha8Rng,
    keys: ZipfKeys,
    form: TxnForm,
}

impl Transactions {
    fn step(&mut self) -> Value {
        if self.rng.random() {
            return json!(["r", self.keys.read(&mut self.rng), null]);
        }

        let Write { key, number } = self.keys.write(&mut self.rng);
        json!([self.form.write, key, number])
    }
}

impl Generator<Invocation> for Transactions {
    fn next(&mut self, _: Duration, _: Worker) -> Next<Invocation> {
        let length = self.rng.random_range(1..=self.form.max_length);
        Next::Op(Invocation::new("txn").with((0..length).map(|_| self.step()).collect::<Value>()))
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        if worker.is_some() && event.kind == history::Kind::Fail {
            KeyAccess::Transactions(self.form).written(event).into_iter().for_each(|key| self.keys.refund(key));
        }
    }
}

/// Creates a check that takes a read of 0 for one of `null`. Programs in Go often answer so for a key that they lack, and
/// Maelstrom lets that pass. No transaction writes 0, so no anomaly can hide behind it.
fn check(checker: Checker) -> Check {
    let is_zero = |step: &Value| step[0] == "r" && step[2] == 0;
    Check::variant(&checker.title(), checker, move |history| {
        if !history.events().iter().filter_map(|event| event.value.as_array()).flatten().any(is_zero) {
            return checker.diagnose(history, &Limits::default());
        }

        let mut fixed = history.history().clone();
        let steps = fixed.events.iter_mut().filter_map(|event| event.value.as_array_mut()).flatten();
        steps.filter(|step| is_zero(step)).for_each(|step| step[2] = Value::Null);

        let fixed = PairedHistory::new(&fixed).expect("its events have paired before");
        let mut diagnosis = checker.diagnose(&fixed, &Limits::default());
        restore_events(&mut diagnosis, history.events());
        diagnosis.notes.push("reads of 0 were taken for `null`, which the protocol wants for a missing key".to_owned());
        diagnosis
    })
}

/// Lets the counterexamples show the events as they were recorded.
fn restore_events(diagnosis: &mut Diagnosis, recorded: &[Event]) {
    let Verdict::Invalid { witness } = &mut diagnosis.verdict else { return };
    let further = diagnosis.further.iter_mut().flatten().map(|violation| &mut violation.witness);

    for event in further.chain([witness]).flat_map(|witness| &mut witness.events) {
        if let Ok(position) = recorded.binary_search_by_key(&event.index, |other| other.index) {
            event.clone_from(&recorded[position]);
        }
    }
}
