//! Maelstrom's workloads of transactions.

use grudge_checkers::checker::Checker;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::transactions::{Isolation, Kind, Promise};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{build, load};
use crate::check::Check;
use crate::generator::Draw;
use crate::operation::Invocation;
use crate::plan::{Gen, Plan};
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

    let transactions = Gen::custom(move |seed| {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut keys = ZipfKeys::new(key_count, writes_per_key);
        Draw(move |_| {
            let length = rng.random_range(1..=max_length);
            Invocation::new("txn").with((0..length).map(|_| step(write, &mut keys, &mut rng)).collect::<Value>())
        })
    });

    let mut levels: Vec<Isolation> =
        options.consistency.into_iter().chain(options.maelstrom.consistency_models.clone()).collect();
    if levels.is_empty() {
        levels.push(Isolation::StrictSerializable);
    }

    let checks = levels.into_iter().map(|level| check(Checker::Transactions(Promise::of(kind, level))));
    build(checks.fold(Plan::new(load(transactions, setup)), Plan::check), setup)
}

/// Creates a check that takes a read of 0 for one of `null`. Programs in Go often answer so for a key that they lack, and
/// Maelstrom lets that pass. No transaction writes 0, so no anomaly can hide behind it.
fn check(checker: Checker) -> Check {
    let is_zero = |step: &Value| step[0] == "r" && step[2] == 0;
    Check::paired(&checker.title(), move |history| {
        if !history.events().iter().filter_map(|event| event.value.as_array()).flatten().any(is_zero) {
            return checker.diagnose(history, &Limits::default());
        }

        let mut mended = history.history().clone();
        let steps = mended.events.iter_mut().filter_map(|event| event.value.as_array_mut()).flatten();
        steps.filter(|step| is_zero(step)).for_each(|step| step[2] = Value::Null);

        let mended = PairedHistory::new(&mended).expect("its events have paired before");
        let mut diagnosis = checker.diagnose(&mended, &Limits::default());
        diagnosis.notes.push("reads of 0 were taken for `null`, which the protocol wants for a missing key".to_owned());
        diagnosis
    })
}

fn step(write: &str, keys: &mut ZipfKeys, rng: &mut ChaCha8Rng) -> Value {
    if rng.random() {
        return json!(["r", keys.read(rng), null]);
    }

    let Write { key, number } = keys.write(rng);
    json!([write, key, number])
}
