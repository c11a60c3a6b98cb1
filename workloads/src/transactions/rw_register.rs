//! Reads and blind writes of registers, which a database may handle differently from updates.

use grudge_checkers::transactions::Kind;

use super::micro_ops::{PROGRAM, TxnShape, mixed};
use crate::workload::WorkloadInfo;

pub(crate) const RW_REGISTER: WorkloadInfo = WorkloadInfo {
    name: "rw-register",
    summary: "transactions that write and read registers; checked for their isolation level",
    like: None,
    declared: super::micro_ops::OPERATIONS,
    takes_locks: false,
    program: PROGRAM,
    build: |setup| SHAPE.behaviour(setup),
};

const SHAPE: TxnShape =
    TxnShape { kind: Kind::RwRegister, keys: 64, writes_per_key: 32, draw: |keys, rng| mixed("w", keys, rng) };
