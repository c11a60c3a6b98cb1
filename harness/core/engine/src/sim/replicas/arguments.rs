//! The arguments of a simulated replica.
//!
//! A system file has only the command that starts a node, and a user may add any option of `grudge node` to it. So
//! the command is parsed here, and all other code gets [`NodeArgs`].

use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::path::Path;

use clap::error::ErrorKind;
use clap::{Args, Command, FromArgMatches};
use grudge_nodes::command::NodeArgs;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::{NodeContext, System};

thread_local! {
    /// The last command that this thread has parsed, without its seed. All runs of a sweep have the same.
    static LAST_PARSED: RefCell<Option<(Vec<String>, NodeArgs)>> = const { RefCell::new(None) };
}

/// Returns the arguments with which a system starts node 1.
///
/// # Errors
/// Its command starts no replica, or the arguments are invalid.
pub(super) fn of_first_node(spec: &TestSpec, system: &System) -> Result<NodeArgs, Failure> {
    let addresses: Vec<Ipv4Addr> =
        (1..=spec.nodes).map(|id| Ipv4Addr::new(10, 0, 0, u8::try_from(id).unwrap_or(u8::MAX))).collect();
    let context = NodeContext {
        grudge: Path::new("grudge"),
        id: 1,
        addresses: &addresses,
        home: Path::new("home"),
        data: Path::new("data"),
        events: Path::new("events"),
        seed: spec.seed,
        bugs: &spec.bugs,
    };

    let mut line = system.launch(&context).command_line();
    let seed = take_seed(&mut line);
    let node = LAST_PARSED.with_borrow_mut(|last| match last {
        Some((known, node)) if *known == line => Ok::<_, Failure>(node.clone()),
        _ => {
            let node = parse(&line, spec)?;
            *last = Some((line, node.clone()));
            Ok(node)
        }
    })?;
    Ok(NodeArgs { seed: seed.unwrap_or(node.seed), ..node })
}

/// Returns the value of `--seed`, and leaves 0 in its place.
fn take_seed(line: &mut [String]) -> Option<u64> {
    let flag = line.iter().position(|word| word == "--seed")?;
    let value = line.get_mut(flag + 1)?;
    let seed = value.parse().ok()?;

    *value = "0".to_owned();
    Some(seed)
}

fn parse(line: &[String], spec: &TestSpec) -> Result<NodeArgs, Failure> {
    let foreign = || {
        Failure::BadArguments(format!(
            "system `{}` cannot be simulated, since it is a separate program; use `grudge test`. Simulation runs the \
             built-in replicas, and a protocol that you add in Rust (docs/own-protocol.md)",
            spec.system
        ))
    };

    let [program, command, arguments @ ..] = line else { return Err(foreign()) };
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

#[cfg(test)]
mod tests {
    use grudge_testbed::fault::BackendKind;

    use super::*;

    #[test]
    fn each_run_of_a_thread_gets_its_own_seed_and_peers() {
        let system = System::named("raft").expect("built in");

        for (nodes, seed) in [(3, 7), (3, 8), (5, 8)] {
            let spec = TestSpec::usual("raft".into(), Some(nodes), seed, BackendKind::Simulation);
            let node = of_first_node(&spec, &system).expect("it is a replica");
            assert_eq!((node.peers.len(), node.seed), (nodes, seed));
        }
    }
}
