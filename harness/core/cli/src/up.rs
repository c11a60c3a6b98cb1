//! `grudge up`: starts a cluster for manual use.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use grudge_nodes::replica::bugs::Bug;
use grudge_reports::terminal;
use grudge_run::manual::ManualCluster;
use grudge_testbed::cluster::Node;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::spec::{self, Assignments};
use grudge_testbed::system::System;
use nix::unistd::{Uid, getpid};
use owo_colors::OwoColorize;

use super::firewall_args::FirewallArgs;

const EXAMPLES: &str = "\
Examples:
  grudge up etcd --nodes 3
  grudge up zab";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct UpArgs {
    /// A built-in system (see `grudge list systems`), or a file that describes a system
    #[arg(value_name = "SYSTEM|FILE.toml")]
    system: String,
    /// Number of nodes [default: the system's own]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    nodes: Option<u8>,
    /// Enable a planted bug in the nodes of a built-in replica (see `grudge list bugs`); can be repeated
    #[arg(long = "bug", value_name = "B", hide_possible_values = true)]
    bugs: Vec<Bug>,
    #[command(flatten)]
    parameters: Assignments,
    /// Seed of the nodes' random timeouts
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
    /// Write the nodes' logs and data below this directory
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    #[command(flatten)]
    firewall: FirewallArgs,
}

pub(super) fn run(args: &UpArgs) -> Result<Exit, Failure> {
    args.firewall.apply()?;
    let mut system = spec::open_system(&args.system, Path::new(""))?.system()?;
    system.check_compiled()?;
    system.set_parameters(&args.parameters.values())?;

    let nodes = args.nodes.map_or(system.nodes.usual, usize::from);
    let enter = enter_command();

    let cluster = ManualCluster { system: &system, nodes, bugs: &args.bugs, seed: args.seed };
    cluster.run(&args.store, |nodes, leader| terminal::print(&guide(&system, nodes, leader, &enter)))?;
    Ok(Exit::Valid)
}

/// Returns the command that enters the network of the cluster. It must be called before the sandbox is entered: this
/// process stays in the sandbox's network, and its id is valid outside of it.
fn enter_command() -> String {
    let pid = getpid().as_raw();
    if Uid::effective().is_root() {
        format!("nsenter --target {pid} --net")
    } else {
        format!("nsenter --target {pid} --user --preserve-credentials --net")
    }
}

/// Lists the addresses of the nodes, and the commands that reach them.
fn guide(system: &System, nodes: &[Node], leader: Option<&str>, enter: &str) -> String {
    let mut text = format!("{}: {}\n", system.name.bold(), system.about);
    for node in nodes {
        let role = if leader == Some(node.name.as_str()) { "  leader" } else { "" };
        let _ = writeln!(text, "  {:<4} {}{role}", node.name, node.client_address);
    }

    let first = nodes.first().map(|node| node.client_address.to_string()).unwrap_or_default();
    let all: Vec<String> = nodes.iter().map(|node| node.client_address.to_string()).collect();
    let example = match system.protocol {
        Some(protocol) => protocol.command_line(&first, &all.join(",")),
        None if system.http.is_some() => format!("curl http://{first}/"),
        None => format!("nc {first}"),
    };

    let _ = writeln!(text, "The nodes are in their own network namespace. To reach them from another terminal:");
    let _ = writeln!(text, "  shell   {enter} bash");
    let _ = writeln!(text, "  client  {enter} {example}");
    let _ = writeln!(text, "Ctrl-C stops the cluster.");
    text
}
