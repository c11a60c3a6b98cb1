//! `grudge doctor`: checks this machine or remote hosts, and prints remedies.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Context, anyhow};
use clap::Args;
use owo_colors::OwoColorize;

use super::firewall_args::FirewallArgs;
use super::hosts_args::HostsArgs;
use crate::cluster::doctor::{CapabilityCheck, CapabilityState, examine};
use crate::console::exit::{Exit, Failure};
use crate::host::inventory::Inventory;
use crate::host::ssh::{self, SshHost};
use crate::host::upload::GrudgeBinary;
use crate::linux::sandbox::Network;
use crate::report::terminal;
use crate::run::session;
use crate::tasks::try_join_all;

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
    let Some(inventory) = args.hosts.inventory()? else {
        let checks = examine();
        return show(args.json, &checks, &checks, || render(&checks));
    };

    let examined = session::in_sandbox(Network::Callers, |_| examine_all(&inventory))?;
    let all: Vec<CapabilityCheck> = examined.values().flatten().cloned().collect();
    let in_order = || inventory.hosts.iter().map(|host| format!("{host}\n{}", render(&examined[host]))).collect();
    show(args.json, &examined, &all, in_order)
}

/// Prints `value` as JSON, or else the text. The exit code says whether any of the checks found something missing.
fn show(
    json: bool,
    value: &impl serde::Serialize,
    checks: &[CapabilityCheck],
    text: impl FnOnce() -> String,
) -> Result<Exit, Failure> {
    let text = if json {
        serde_json::to_string_pretty(value).context("cannot write the results as JSON")? + "\n"
    } else {
        text()
    };

    terminal::print(&text);
    let missing = checks.iter().any(|check| matches!(check.state, CapabilityState::Missing { .. }));
    Ok(if missing { Exit::HarnessFailed } else { Exit::Valid })
}

/// Examines all hosts at once, and returns their checks by their names.
async fn examine_all(inventory: &Inventory) -> Result<BTreeMap<String, Vec<CapabilityCheck>>, Failure> {
    let program = GrudgeBinary::this().context("cannot read grudge's own program file")?;
    let remotes = ssh::reach(inventory).await?;
    let examined = remotes.iter().map(|host| examine_there(host, &program));
    let examined = try_join_all(examined).await?;
    Ok(remotes.iter().map(|host| host.name.clone()).zip(examined).collect())
}

/// Runs this program's checks on another host.
async fn examine_there(host: &SshHost, program: &GrudgeBinary) -> anyhow::Result<Vec<CapabilityCheck>> {
    let file = program.put(host).await?;

    // Its exit code is ignored: the checks contain more, and ssh uses 255 for a lost connection.
    let examined = host.root_command("sh").args(["-c", "\"$0\" doctor --json || :", &file]).output().await;
    let examined =
        examined.with_context(|| format!("{}: the connection was lost during the examination", host.name))?;

    serde_json::from_slice(&examined.stdout).map_err(|_| {
        anyhow!("{}: `grudge doctor` failed: {}", host.name, String::from_utf8_lossy(&examined.stderr).trim())
    })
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
