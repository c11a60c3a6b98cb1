//! `grudge agent`: runs the node of a remote host. The harness starts it there.

use anyhow::Context;
use clap::Args;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::host::{self, Workspace};
use tokio::io::BufReader;

#[derive(Debug, Args)]
pub(super) struct AgentArgs {
    /// The connection by which control comes, as sshd has it in SSH_CONNECTION: no rule ever cuts it
    #[arg(long, value_name = "CONNECTION")]
    ssh_connection: Option<String>,
}

pub(super) fn run(args: &AgentArgs) -> Result<Exit, Failure> {
    let workspace = Workspace::settle().map_err(|error| Failure::Harness(error.into()))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot start threads: is there a limit on processes (ulimit -u)?")?;

    let input = BufReader::new(tokio::io::stdin());
    let output = tokio::io::stdout();
    let served = runtime.block_on(host::serve(workspace, args.ssh_connection.as_deref(), input, output));

    // A thread that still waits for input must not keep the program from ending.
    runtime.shutdown_background();
    served.context("the agent stopped")?;
    Ok(Exit::Valid)
}
