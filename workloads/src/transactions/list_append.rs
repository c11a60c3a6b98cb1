//! Appends to lists and reads of them. A list shows the order of its writes, which makes this the sharpest test of
//! isolation (Kingsbury and Alvaro, "Elle", 2020).

use grudge_checkers::transactions::Kind;

use super::micro_ops::{PROGRAM, TxnShape, mixed};
use crate::workload::WorkloadInfo;

pub(crate) const LIST_APPEND: WorkloadInfo = WorkloadInfo {
    name: "list-append",
    summary: "transactions that append to lists and read them; checked for their isolation level",
    like: None,
    declared: super::micro_ops::OPERATIONS,
    takes_locks: false,
    program: PROGRAM,
    build: |setup| SHAPE.behaviour(setup),
};

const SHAPE: TxnShape =
    TxnShape { kind: Kind::ListAppend, keys: 64, writes_per_key: 32, draw: |keys, rng| mixed("append", keys, rng) };
