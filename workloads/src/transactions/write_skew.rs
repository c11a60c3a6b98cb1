//! Write skew (A5B of Berenson et al., 1995): two transactions read a pair of keys, and each writes another one of
//! them. Snapshot isolation lets both commit.

use grudge_checkers::transactions::Kind;
use serde_json::json;

use super::micro_ops::{PROGRAM, TxnShape, read};
use crate::workload::WorkloadInfo;

pub(crate) const WRITE_SKEW: WorkloadInfo = WorkloadInfo {
    name: "write-skew",
    summary: "transactions that read two keys and write one; tells serializable from snapshot isolation",
    like: Some("rw-register"),
    declared: super::micro_ops::OPERATIONS,
    takes_locks: false,
    program: PROGRAM,
    build: |setup| SHAPE.behaviour(setup),
};

const SHAPE: TxnShape = TxnShape {
    kind: Kind::RwRegister,
    keys: 4,
    writes_per_key: 256,
    draw: |keys, rng| {
        // A drawn key stands for a pair. Its writes alternate between the two, so that overlapping transactions have
        // no write in common.
        let write = keys.write(rng);
        let first = 2 * write.key;
        let written = first + write.number % 2;

        vec![read(first), read(first + 1), json!(["w", written, write.number])]
    },
};
