//! Rows of the history that the nemesis writes.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use grudge_checkers_history::Kind;
use grudge_cluster::fault::{Fault, FaultError, FaultKind, ProcessState, Receipt};
use grudge_console::names::value_name;
use grudge_linux::disk::{FileCall, Moment};
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_store::json;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::oneshot;

/// An event of the nemesis, on real processes and in simulation.
#[derive(Clone, Debug, PartialEq)]
pub struct NemesisEvent {
    pub kind: Kind,
    pub f: String,
    pub value: Value,
    pub error: Option<String>,
}

impl NemesisEvent {
    /// Reports the decision to start or to stop a fault.
    pub(crate) fn invoke(phase: Phase, fault: &Fault) -> NemesisEvent {
        let f = format!("{phase}-{}", fault.kind());
        NemesisEvent { kind: Kind::Invoke, f, value: fault.to_string().into(), error: None }
    }
}

/// The beginning or the end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Start,
    Stop,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Start => "start",
            Phase::Stop => "stop",
        })
    }
}

/// The outcome of starting or stopping a fault.
pub struct Measured {
    pub(crate) phase: Phase,
    pub(crate) kind: FaultKind,
    pub(crate) outcome: Result<Receipt, FaultError>,
    /// The time of the run at which it took effect, if that was before the outcome was known.
    pub(crate) acted: Option<Duration>,
    pub(crate) held: Option<HeldProcess>,
}

impl Measured {
    /// Describes an outcome that was known as soon as it took effect.
    pub fn at_once(phase: Phase, kind: FaultKind, outcome: Result<Receipt, FaultError>) -> Measured {
        Measured { phase, kind, outcome, acted: None, held: None }
    }

    /// Returns the row for the fault with this number.
    pub fn row(&self, number: usize) -> serde_json::Result<NemesisEvent> {
        let is_unproven = matches!(self.outcome, Err(FaultError::NoReceipt { .. } | FaultError::Failed { .. }));
        let value = OutcomeRow {
            receipt: self.outcome.as_ref().ok(),
            held: self.held.as_ref(),
            acted: self.acted.map(|time| time.as_micros() as f64 / 1e6),
            unproven: is_unproven && self.phase == Phase::Start,
            fault: number,
        };

        Ok(NemesisEvent {
            kind: if self.outcome.is_ok() { Kind::Ok } else { Kind::Fail },
            f: format!("{}-{}", self.phase, self.kind),
            value: json::to_value(&value)?,
            error: self.outcome.as_ref().err().map(FaultError::to_string),
        })
    }
}

/// The value of a row with an outcome.
#[derive(Serialize)]
struct OutcomeRow<'a> {
    #[serde(flatten)]
    receipt: Option<&'a Receipt>,
    #[serde(skip_serializing_if = "Option::is_none")]
    held: Option<&'a HeldProcess>,
    /// The second of the run at which it took effect, if that was before this row.
    #[serde(skip_serializing_if = "Option::is_none")]
    acted: Option<f64>,
    /// Set if a fault without a receipt may have had an effect.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unproven: bool,
    /// The number of the fault, which tells overlapping ones apart.
    fault: usize,
}

/// A process that stood at a failpoint while a fault began.
#[derive(Clone, Serialize)]
pub(crate) struct HeldProcess {
    pub(crate) process: ProcessState,
    #[serde(flatten)]
    pub(crate) at: HeldAt,
}

/// The place at which a process stood.
#[derive(Clone, Serialize)]
#[serde(untagged)]
pub(crate) enum HeldAt {
    Point { point: Failpoint },
    Call(InterruptedCall),
}

/// A file operation during which a fault began.
#[derive(Clone, Serialize, Deserialize)]
pub struct InterruptedCall {
    pub(crate) moment: Moment,
    pub(crate) call: FileCall,
    pub(crate) file: PathBuf,
}

/// Writes it as in `before the rename of data/dump`.
impl fmt::Display for InterruptedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = if self.moment == Moment::Before { "before" } else { "after" };
        write!(f, "{moment} the {} of {}", value_name(&self.call), self.file.display())
    }
}

/// An event for the history, and the channel that returns its time once it is written.
pub struct NemesisRow {
    pub event: NemesisEvent,
    pub written: oneshot::Sender<Duration>,
}
