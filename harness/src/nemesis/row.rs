//! Rows of the history that the nemesis writes.

use std::time::Duration;

use grudge_checkers::history::Kind;
use serde_json::Value;
use tokio::sync::oneshot;

use crate::fault::{Fault, FaultKind};

/// An event of the nemesis, on real processes and in simulation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NemesisEvent {
    pub(crate) kind: Kind,
    pub(crate) f: String,
    pub(crate) value: Value,
    pub(crate) error: Option<String>,
}

impl NemesisEvent {
    /// The decision to `start` or to `stop` a fault.
    pub(crate) fn invoke(verb: &str, fault: &Fault) -> NemesisEvent {
        let f = format!("{verb}-{}", fault.kind());
        NemesisEvent { kind: Kind::Invoke, f, value: fault.to_string().into(), error: None }
    }

    /// Its result: a receipt or an error. The number of the fault tells overlapping ones apart.
    pub(crate) fn result(verb: &str, fault: FaultKind, number: usize, result: Result<Value, String>) -> NemesisEvent {
        let (kind, mut value, error) = match result {
            Ok(receipt) => (Kind::Ok, receipt, None),
            Err(error) => (Kind::Fail, Value::Null, Some(error)),
        };
        value["fault"] = number.into();
        NemesisEvent { kind, f: format!("{verb}-{fault}"), value, error }
    }
}

/// An event for the history, and the channel that returns its time once it is written.
pub(crate) struct NemesisRow {
    pub(crate) event: NemesisEvent,
    pub(crate) written: oneshot::Sender<Duration>,
}
