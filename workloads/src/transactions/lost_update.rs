//! Lost updates (P4 of Berenson et al., 1995): two transactions read the same version of a key, and both replace it.

use grudge_checkers::transactions::Kind;
use serde_json::json;

use super::micro_ops::{PROGRAM, TxnShape, read};
use crate::workload::WorkloadInfo;

pub(crate) const LOST_UPDATE: WorkloadInfo = WorkloadInfo {
    name: "lost-update",
    summary: "transactions that read a key and write it; two must not replace the same value",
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
        let write = keys.write(rng);
        vec![read(write.key), json!(["w", write.key, write.number])]
    },
};
