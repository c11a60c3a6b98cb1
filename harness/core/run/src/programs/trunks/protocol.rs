//! What the owner of a trunk and its supervisor tell each other: one line of JSON for each message.

use std::io::{self, BufRead, Write};

use grudge_linux::simulation::BranchPoint;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::sim::Branch;

/// The snapshots that a run is to take on its way.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Growth {
    pub points: Vec<BranchPoint>,
    /// The memory that they may take together.
    pub max_bytes: usize,
}

/// A command for the last snapshot. The next is sent only after [`Event::Ended`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    /// Go on with the test that has this text.
    Branch { test: String, branch: Option<Branch>, growth: Growth },
    /// End, so that the snapshot before it gets the next command.
    Drop,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Event {
    /// A snapshot was taken, and the run goes on from it.
    Taken { point: BranchPoint, bytes: usize },
    /// None could be taken, and the run goes on without.
    Refused { why: String },
    /// A snapshot cannot be restored, and its run is lost.
    Spoiled { why: String },
    /// A branch has ended, or a snapshot was dropped.
    Ended { has_succeeded: bool },
}

pub(crate) fn send(mut to: impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line).and_then(|()| to.flush())
}

/// Returns none once the other side has ended.
pub(crate) fn receive<T: DeserializeOwned>(mut from: impl BufRead) -> Option<T> {
    let mut line = String::new();
    from.read_line(&mut line).ok()?;
    serde_json::from_str(&line).ok()
}
