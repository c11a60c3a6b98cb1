//! The arguments of a simulated replica.
//!
//! A system's file has only the command that starts a node, and a user may add any option of `grudge node` to it. So
//! the command is parsed here, once for a run, and all other code gets [`NodeArgs`].

use std::net::Ipv4Addr;
use std::path::Path;

use clap::error::ErrorKind;
use clap::{Args, Command, FromArgMatches};
use grudge_nodes::command::NodeArgs;

use crate::console::exit::Failure;
use crate::spec::TestSpec;
use crate::system::{NodeContext, System};

/// Returns the arguments with which a system starts node 1.
///
/// # Errors
/// Its command starts no replica, or the arguments are invalid.
pub(super) fn of_first_node(spec: &TestSpec, system: &System) -> Result<NodeArgs, Failure> {
    let addresses: Vec<Ipv4Addr> =
        (1..=spec.nodes).map(|id| Ipv4Addr::new(10, 0, 0, u8::try_from(id).unwrap_or(u8::MAX))).collect();
    let line = system.command_line(&NodeContext {
        grudge: Path::new("grudge"),
        id: 1,
        addresses: &addresses,
        home: Path::new("home"),
        data: Path::new("data"),
        events: Path::new("events"),
        seed: spec.seed,
        bugs: &spec.bugs,
    });

    let foreign = || {
        Failure::BadArguments(format!(
            "system `{}` cannot be simulated, since it is a separate program; use `grudge test`. Simulation runs the \
             built-in replicas, and a protocol that you add in Rust (docs/own-protocol.md)",
            spec.system
        ))
    };

    let [program, command, arguments @ ..] = line.as_slice() else { return Err(foreign()) };
    if (program.as_str(), command.as_str()) != ("grudge", "node") {
        return Err(foreign());
    }

    let command = NodeArgs::augment_args(Command::new("node").no_binary_name(true));
    let matches = command.try_get_matches_from(arguments).map_err(|error| match error.kind() {
        // Such a value comes from a parameter, so the system is a built-in one.
        ErrorKind::ValueValidation => {
            let message = error.to_string();
            let first_line = message.lines().next().unwrap_or_default().trim_start_matches("error: ");
            Failure::BadArguments(format!("system `{}` cannot start: {first_line}", spec.system))
        }
        _ => foreign(),
    })?;
    let node = NodeArgs::from_arg_matches(&matches).map_err(|_| foreign())?;
    node.check().map_err(|error| Failure::BadArguments(error.to_string()))?;
    Ok(node)
}
