//! `grudge node`: runs one built-in replica, in the same binary, so that one file makes a cluster.

use grudge_nodes::command::NodeLine;

use crate::console::exit::{Exit, Failure};

pub(super) fn run(line: &NodeLine) -> Result<Exit, Failure> {
    line.run().map_err(Failure::Harness)?;
    Ok(Exit::Valid)
}
