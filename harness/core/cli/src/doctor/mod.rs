//! `grudge doctor`: checks this machine or remote hosts, and prints remedies.

#[cfg(feature = "hosts")]
mod hosts;

use std::fmt::Write as _;

use anyhow::Context;
use clap::Args;
use grudge_linux::grants::Grant;
use grudge_reports::terminal;
use grudge_run::programs::{self, trunks};
use grudge_testbed::cluster::doctor::{CapabilityCheck, CapabilityState, examine};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::width;
use grudge_testbed::packages;
use grudge_testbed::store::json;
use owo_colors::OwoColorize;

use super::firewall_args::FirewallArgs;
use super::hosts_args::HostsArgs;

const EXAMPLES: &str = "\
Examples:
  grudge doctor
  grudge doctor --hosts n1,n2,n3

Exit codes: 0 clusters can run here, 255 something is missing.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DoctorArgs {
    #[command(flatten)]
    firewall: FirewallArgs,
    #[command(flatten)]
    hosts: HostsArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Runs the checks; the exit code tells whether clusters can run.
pub(super) fn run(args: &DoctorArgs) -> Result<Exit, Failure> {
    args.firewall.apply()?;

    match args.hosts.inventory()? {
        #[cfg(feature = "hosts")]
        Some(inventory) => hosts::run(&inventory, args.json),
        #[cfg(not(feature = "hosts"))]
        Some(_) => Err(Failure::left_out("SSH", "hosts")),
        None => {
            let checks = examine_this_machine();
            show(args.json, &checks, &checks, || render(&checks))
        }
    }
}

/// Runs the checks of clusters, and those of what is built on them.
fn examine_this_machine() -> Vec<CapabilityCheck> {
    // The other checks enter a sandbox.
    let snapshots = trunks::examine();
    let mut checks = examine();

    let nodes_start = checks.iter().any(|check| check.capability == "nodes" && check.state.is_ok());
    let simulation =
        if nodes_start { simulation().needing(&[Grant::NoSeccomp]) } else { CapabilityState::untried("nodes") };
    let snapshots = if simulation.is_ok() { snapshots } else { CapabilityState::untried("simulation") };

    // The long line about systems stays the last.
    let end = checks.len() - 1;
    let further = [("simulation", simulation), ("snapshots", snapshots), ("conda", conda())];
    checks.splice(end..end, further.map(|(name, state)| CapabilityCheck { capability: name.into(), state }));
    checks
}

/// Tries whether programs can be simulated.
fn simulation() -> CapabilityState {
    #[cfg(all(feature = "programs", target_os = "linux"))]
    if let Ok(state) = std::thread::spawn(programs::supervisor::examine).join() {
        return state;
    }

    let why = programs::check_built().err().map(|failure| failure.to_string()).unwrap_or_default();
    CapabilityState::degraded(why, "`grudge test` runs them on real processes")
}

/// Looks for the program by which many releases of other people's systems are installed.
fn conda() -> CapabilityState {
    match packages::conda_client() {
        Ok(client) => CapabilityState::Ok(format!("{client} installs releases from conda-forge")),
        Err(error) => CapabilityState::degraded(
            "releases from conda-forge, such as those of etcd, cannot be installed",
            &error.to_string(),
        ),
    }
}

/// Prints `value` as JSON, or else the text. The exit code says whether any of the checks found something missing.
fn show(
    json: bool,
    value: &impl serde::Serialize,
    checks: &[CapabilityCheck],
    text: impl FnOnce() -> String,
) -> Result<Exit, Failure> {
    let text = if json {
        json::pretty(value).context("cannot write the results as JSON")? + "\n"
    } else {
        width::fitted(&text())
    };

    terminal::print(&text);
    let missing = checks.iter().any(|check| matches!(check.state, CapabilityState::Missing { .. }));
    if !missing && !json {
        super::next_step::suggest("describe your system", "init --help");
    }
    Ok(if missing { Exit::HarnessFailed } else { Exit::Valid })
}

fn render(checks: &[CapabilityCheck]) -> String {
    let mut text = String::new();
    for CapabilityCheck { capability, state } in checks {
        let _ = match state {
            CapabilityState::Ok(how) => writeln!(text, "{:<9} {capability}: {how}", "ok".green()),
            CapabilityState::Degraded { why, remedy } => {
                writeln!(text, "{:<9} {capability}: {why}\n{}", "degraded".yellow(), indented(remedy))
            }
            CapabilityState::Missing { why, remedy } => {
                writeln!(text, "{:<9} {capability}: {why}\n{}", "missing".red(), indented(remedy))
            }
        };
    }

    text
}

/// Puts each line of a remedy below the name of its capability.
fn indented(remedy: &str) -> String {
    remedy.lines().map(|line| format!("          {line}")).collect::<Vec<_>>().join("\n")
}
