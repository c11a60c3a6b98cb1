//! `grudge node`: runs one built-in replica, in the same binary, so that one file makes a cluster.

use grudge_nodes::command::{InvalidSettings, NodeLine};
use grudge_testbed::console::exit::{Exit, Failure};

pub(super) fn run(line: &NodeLine) -> Result<Exit, Failure> {
    match line.run() {
        Ok(()) => Ok(Exit::Valid),
        Err(error) if error.is::<InvalidSettings>() => Err(Failure::BadArguments(error.to_string())),
        Err(error) => Err(Failure::Harness(error)),
    }
}
