//! Maelstrom's workloads of transactions.

use grudge_checkers::checker::Checker;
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

    let checks = levels.into_iter().map(|level| Check::of(Checker::Transactions(Promise::of(kind, level))));
    build(checks.fold(Plan::new(load(transactions, setup)), Plan::check), setup)
}

fn step(write: &str, keys: &mut ZipfKeys, rng: &mut ChaCha8Rng) -> Value {
    if rng.random() {
        return json!(["r", keys.read(rng), null]);
    }

    let Write { key, number } = keys.write(rng);
    json!([write, key, number])
}
