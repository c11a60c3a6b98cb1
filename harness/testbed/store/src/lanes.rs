//! `nodes.csv`: what the nodes did during a run, on the clock of its history.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use grudge_checkers_history::csv::{guard, unguard};
use grudge_console::names::value_name;
use grudge_console::text::plain;
use grudge_nodes_core::replica::ReplicaEvent;
use serde::{Deserialize, Serialize};

use crate as store;

/// The words of a row that stands for lines of a log.
const OMISSION: &str = " more lines in nodes/";

/// One row of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneEvent {
    /// Nanoseconds since the run began.
    pub time: u64,
    /// The node's name.
    pub node: String,
    /// The kind of event.
    pub kind: LaneKind,
    /// The term of a role, the name of a failpoint, or a line of the log.
    pub text: String,
}

/// A role that a node has taken, or something that it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LaneKind {
    /// It leads.
    Leader,
    /// It follows a leader.
    Follower,
    /// It knows no leader.
    Leaderless,
    /// It does not answer the question for its role.
    Unreachable,
    /// It has reached a failpoint.
    Failpoint,
    /// It has written to its log.
    Log,
}

impl LaneKind {
    /// Returns true if it lasts until the next role.
    pub fn is_role(self) -> bool {
        !matches!(self, LaneKind::Failpoint | LaneKind::Log)
    }

    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl LaneEvent {
    pub fn new(time: Duration, node: &str, kind: LaneKind, text: impl Into<String>) -> LaneEvent {
        LaneEvent {
            time: u64::try_from(time.as_nanos()).unwrap_or(u64::MAX),
            node: node.to_owned(),
            kind,
            text: text.into(),
        }
    }

    /// Returns the row for an event of a built-in replica, if it has one.
    pub fn of_replica(time: Duration, node: &str, event: &ReplicaEvent) -> Option<LaneEvent> {
        let (kind, text) = match event {
            ReplicaEvent::Leading { epoch } => (LaneKind::Leader, format!("in term {epoch}")),
            ReplicaEvent::Following { epoch, leader } => (LaneKind::Follower, format!("of {leader} in term {epoch}")),
            ReplicaEvent::Looking => (LaneKind::Leaderless, String::new()),
            ReplicaEvent::Reached(point) => (LaneKind::Failpoint, value_name(point)),
            ReplicaEvent::Restored { .. } | ReplicaEvent::Applied { .. } | ReplicaEvent::State { .. } => return None,
        };
        Some(LaneEvent::new(time, node, kind, text))
    }

    /// Returns the row that stands for so many lines of a log, which were left out.
    pub fn omission(time: Duration, node: &str, lines: usize) -> LaneEvent {
        LaneEvent::new(time, node, LaneKind::Log, format!("({lines}{OMISSION}{node}/log)"))
    }

    /// Returns true if it stands for lines that were left out.
    pub fn is_omission(&self) -> bool {
        self.text.contains(OMISSION)
    }

    /// Formats its kind and text.
    pub fn words(&self) -> String {
        format!("{} {}", self.kind.name(), plain(&self.text)).trim_end().to_owned()
    }
}

/// The writer of the file.
pub struct LaneWriter(csv::Writer<File>);

impl LaneWriter {
    pub fn create(path: &Path) -> Result<LaneWriter> {
        // The library would write the names of the columns only with the first row.
        let mut rows = csv::WriterBuilder::new().has_headers(false).from_path(path).with_context(advice)?;
        rows.write_record(["time", "node", "kind", "text"]).with_context(advice)?;
        Ok(LaneWriter(rows))
    }

    pub fn append(&mut self, events: impl IntoIterator<Item = LaneEvent>) -> Result<()> {
        for event in events {
            self.0.serialize(LaneEvent { text: guard(&event.text).into_owned(), ..event }).with_context(advice)?;
        }

        self.0.flush().with_context(advice)
    }
}

fn advice() -> String {
    format!("cannot write nodes.csv: {}", store::ADVICE)
}

/// Reads the rows up to the first that is damaged. Runs of older versions have no such file.
pub fn read(path: &Path) -> Vec<LaneEvent> {
    let rows = csv::Reader::from_path(path).into_iter().flat_map(|rows| rows.into_deserialize().map_while(Result::ok));
    rows.map(|event: LaneEvent| LaneEvent { text: unguard(&event.text).to_owned(), ..event }).collect()
}

/// Returns each role with the time at which its node took the next one, if it did.
pub fn roles(events: &[LaneEvent]) -> Vec<(&LaneEvent, Option<u64>)> {
    // Going backwards, the map holds the time of each node's next role.
    let mut next = std::collections::BTreeMap::new();
    let roles = events.iter().rev().filter(|event| event.kind.is_role());
    let mut roles: Vec<_> = roles.map(|role| (role, next.insert(&role.node, role.time))).collect();
    roles.reverse();
    roles
}
