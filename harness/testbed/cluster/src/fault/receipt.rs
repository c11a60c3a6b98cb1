//! The receipt that proves a fault, and the error when there is none.

use std::fmt::Display;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{Evidence, NamedLink};
use crate::cluster::ClusterEnded;

/// A measurement, taken where the fault acts, that it is active or that it is over.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Receipt {
    /// The names of the nodes or clients concerned.
    pub nodes: Vec<String>,
    /// The measurement.
    pub evidence: Evidence,
    /// Time from the decision until the measurement was complete.
    #[serde(rename = "took_ms", with = "milliseconds")]
    pub took: Duration,
}

impl Receipt {
    /// Creates a receipt for these nodes. The time that it took is filled in later.
    pub fn new(nodes: Vec<String>, evidence: Evidence) -> Receipt {
        Receipt { nodes, evidence, took: Duration::ZERO }
    }

    /// Reads one that was recorded, unless its form is unknown to this release.
    pub fn from_json(recorded: &serde_json::Value) -> Option<Receipt> {
        grudge_store::json::from_value(recorded).ok()
    }

    /// Describes it in one line: `killed n1 n4 (2.2 ms)`.
    pub fn summary(&self) -> String {
        let verb = self.evidence.verb();
        let nodes = self.nodes.join(" ");
        let took_ms = self.took.as_secs_f64() * 1e3;

        match &self.evidence {
            Evidence::Simulated(effect) => format!("{effect} {nodes}").trim_end().to_owned(),
            Evidence::Links { silent, .. } => format!("{verb} {} ({took_ms:.1} ms)", NamedLink::list(silent)),
            Evidence::Messages { kind, .. } => format!("{verb} {nodes} with type `{kind}` ({took_ms:.1} ms)"),
            _ => format!("{verb} {nodes} ({took_ms:.1} ms)"),
        }
    }
}

/// The reason why there is no fault, or no proof of it.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultError {
    /// It has no target at the moment: no leader is known, no node is left to pause. Nothing was done.
    #[error("{0}")]
    Inapplicable(String),
    /// It was injected, and the measurement does not show it. It was undone as far as possible. Its effect on the cluster
    /// is unknown, so the run proves nothing.
    #[error("{fault}: not proven: {seen}")]
    NoReceipt {
        /// The fault.
        fault: String,
        /// The measurement.
        seen: String,
    },
    /// The harness failed to inject it.
    #[error("{fault}: failed: {cause}")]
    Failed {
        /// The fault.
        fault: String,
        /// The failure.
        cause: String,
    },
}

impl FaultError {
    /// Reports that the measurement does not show the fault.
    pub fn no_receipt(fault: &str, seen: impl Into<String>) -> FaultError {
        FaultError::NoReceipt { fault: fault.to_owned(), seen: seen.into() }
    }

    /// Reports that the fault was active, but that the measurement at its end no longer shows it.
    pub(crate) fn not_lasted(fault: &str, seen: impl Display) -> FaultError {
        FaultError::no_receipt(fault, format!("at its end {seen}"))
    }

    /// Reports that the harness failed to inject the fault.
    pub fn failed(fault: &str, cause: impl ToString) -> FaultError {
        FaultError::Failed { fault: fault.to_owned(), cause: cause.to_string() }
    }
}

impl From<ClusterEnded> for FaultError {
    fn from(ended: ClusterEnded) -> FaultError {
        FaultError::failed("a fault", String::from(ended))
    }
}

/// Serialises a duration as milliseconds with three decimals.
mod milliseconds {
    use std::time::Duration;

    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64((time.as_secs_f64() * 1e6).round() / 1e3)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        Duration::try_from_secs_f64(f64::deserialize(deserializer)? / 1e3).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use grudge_linux::disk::{Flip, Loss};

    use super::super::{
        ClockOffset, ClockReading, CpuUsage, DiskCheck, FlippedBit, HeldThread, MemoryUsage, PowerLoss, ProcessState,
        RestartedProcess, SimulatedEffect,
    };
    use super::*;

    fn process(node: &str) -> ProcessState {
        ProcessState { node: node.to_owned(), pid: 7, threads: 3 }
    }

    fn evidence() -> Vec<Evidence> {
        let node = || "n1".to_owned();
        let offset = ClockOffset { ahead: -3_600_000_001_000, expected: -3_600_000_000_000 };
        let clock = ClockReading { node: node(), pid: 7, wall: offset, monotonic: offset, flips: 0 };
        let loss = Loss { bytes: 9, files: 1, names: 0 };
        let flip = Flip { file: PathBuf::from("wal"), offset: 5, bit: 3, before: 8 };
        let disk = DiskCheck { node: node(), seen: "EIO".to_owned(), restarted: false };
        let held = HeldThread { node: node(), pid: 7, thread: 8, name: "raft".to_owned(), others: 2 };
        let memory = MemoryUsage { node: node(), pid: 7, limit_kib: None, used_kib: 4, restarted: true };
        let cpu = CpuUsage { node: node(), pid: 7, stopped_percent: 80, used_percent: 19 };
        let restarted = RestartedProcess { node: node(), killed: 6, pid: 7, accepted: true };

        vec![
            Evidence::Stopped(vec![process("n1")]),
            Evidence::Held(vec![held]),
            Evidence::Running(vec![process("n1")]),
            Evidence::Killed(vec![process("n1")]),
            Evidence::Restarted(vec![process("n1")]),
            Evidence::Lives { lives: vec![restarted], left: 2 },
            Evidence::Processor(vec![cpu]),
            Evidence::Memory(vec![memory]),
            Evidence::Clocks(vec![clock]),
            Evidence::PowerLost(vec![PowerLoss { process: process("n1"), loss, seen: "gone".to_owned() }]),
            Evidence::Disks(vec![disk]),
            Evidence::Flipped(vec![FlippedBit { node: node(), flip, now: 0 }]),
            Evidence::Links { silent: vec![NamedLink::new("n1", "n2")], passing: 5 },
        ]
    }

    #[test]
    fn a_receipt_survives_json() {
        for evidence in evidence() {
            let receipt = Receipt { nodes: vec!["n1".to_owned()], evidence, took: Duration::from_micros(1_234_567) };
            let json = serde_json::to_string(&receipt).expect("a receipt is plain data");
            assert_eq!(serde_json::from_str::<Receipt>(&json).expect(&json), receipt, "{json}");
        }
    }

    #[test]
    fn links_are_pairs_in_memory_and_text_in_files() {
        let links = || vec![NamedLink::new("n1", "n2"), NamedLink::new("clients", "n1")];
        let simulated = |verb: &str, links| Evidence::Simulated(SimulatedEffect { verb: verb.to_owned(), links });
        let table = [
            (
                Evidence::Links { silent: links(), passing: 5 },
                r#"{"links":{"silent":["n1→n2","clients→n1"],"passing":5}}"#,
            ),
            (simulated("packets lost on", Some(links())), r#"{"simulated":"packets lost on n1→n2 clients→n1"}"#),
            (simulated("power lost on", None), r#"{"simulated":"power lost on"}"#),
        ];

        for (evidence, json) in table {
            assert_eq!(serde_json::to_string(&evidence).expect("evidence is plain data"), json);
            assert_eq!(serde_json::from_str::<Evidence>(json).expect(json), evidence);
        }
    }

    #[test]
    fn evidence_of_one_kind_can_be_joined() {
        let both = Evidence::Killed(vec![process("n1")]).and(Evidence::Killed(vec![process("n2")]));
        assert_eq!(both, Some(Evidence::Killed(vec![process("n1"), process("n2")])));

        for some in evidence() {
            for other in evidence() {
                let same = std::mem::discriminant(&some) == std::mem::discriminant(&other);
                let whole = matches!(some, Evidence::Links { .. });
                assert_eq!(some.clone().and(other.clone()).is_some(), same && !whole, "{some:?} and {other:?}");
            }
        }
    }

    #[test]
    fn a_summary_names_the_effect_and_its_nodes_or_links() {
        let table = [
            (Evidence::Killed(Vec::new()), "killed n1 n4 (2.2 ms)"),
            (Evidence::Links { silent: vec![NamedLink::new("n1", "n2")], passing: 5 }, "dropped n1→n2 (2.2 ms)"),
            (Evidence::PowerLost(Vec::new()), "power lost on n1 n4 (2.2 ms)"),
            (Evidence::Simulated("stopped".to_owned().into()), "stopped n1 n4"),
        ];

        for (evidence, words) in table {
            let nodes = ["n1", "n4"].map(str::to_owned).to_vec();
            assert_eq!(Receipt { nodes, evidence, took: Duration::from_micros(2_200) }.summary(), words);
        }
    }
}
