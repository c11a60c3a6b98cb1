//! `grudge doctor --hosts`: runs the checks on remote hosts.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use grudge_linux::sandbox::Network;
use grudge_linux::tasks::try_join_all;
use grudge_run::session;
use grudge_testbed::cluster::doctor::CapabilityCheck;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::host::inventory::Inventory;
use grudge_testbed::host::ssh::{self, SshHost};
use grudge_testbed::host::upload::GrudgeBinary;

use super::{render, show};

/// Examines the hosts, and prints their checks.
pub(super) fn run(inventory: &Inventory, json: bool) -> Result<Exit, Failure> {
    let examined = session::in_sandbox(Network::Callers, |_| examine_all(inventory))?;
    let all: Vec<CapabilityCheck> = examined.values().flatten().cloned().collect();
    let in_order = || inventory.hosts.iter().map(|host| format!("{host}\n{}", render(&examined[host]))).collect();
    show(json, &examined, &all, in_order)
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
