//! Long forks: each key of a group is written once, and two reads of the group disagree about the order of the writes.

use grudge_checkers::transactions::Kind;
use rand::RngExt;
use serde_json::json;

use super::micro_ops::{PROGRAM, TxnShape, read};
use super::zipf::Write;
use crate::check::Check;
use crate::workload::WorkloadInfo;

pub(crate) const LONG_FORK: WorkloadInfo = WorkloadInfo {
    name: "long-fork",
    summary: "single writes and reads of several keys; all must see the writes in one order",
    like: Some("rw-register"),
    declared: super::micro_ops::OPERATIONS,
    takes_locks: false,
    program: PROGRAM,
    build: |setup| {
        let mut behaviour = SHAPE.behaviour(setup);
        behaviour.checks.push(Check::named("long-fork").informational());
        behaviour
    },
};

/// The number of keys that one transaction reads.
const GROUP_SIZE: u64 = 4;

const SHAPE: TxnShape = TxnShape {
    kind: Kind::RwRegister,
    keys: 2,
    writes_per_key: GROUP_SIZE,
    draw: |keys, rng| {
        if rng.random_ratio(1, 3) {
            // A drawn key stands for a group. Its n-th write goes to the group's n-th key, so each is written once.
            let Write { key: group, number } = keys.write(rng);
            return vec![json!(["w", group * GROUP_SIZE + number - 1, 1])];
        }

        // Reads that all went in one order would hide that they are no snapshots.
        let group = keys.read(rng);
        let first = rng.random_range(0..GROUP_SIZE);
        (first..first + GROUP_SIZE).map(|nth| read(group * GROUP_SIZE + nth % GROUP_SIZE)).collect()
    },
};
