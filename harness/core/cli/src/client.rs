//! `grudge client`: runs one client as a separate process; see [`grudge_testbed::cluster::client`].

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_testbed::client_binding;
use grudge_testbed::cluster::client;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::spec::TestSpec;
use tokio::io::BufReader;

#[derive(Debug, Args)]
pub(super) struct ClientArgs {
    /// The test for whose system it works
    #[arg(value_name = "FILE.toml")]
    test: PathBuf,
}

pub(super) fn run(args: &ClientArgs) -> Result<Exit, Failure> {
    let binding = client_binding(&*TestSpec::read(&args.test)?.system.description()?);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start threads: is there a limit on processes (ulimit -u)?")?;

    let served = client::serve(binding, BufReader::new(tokio::io::stdin()), tokio::io::stdout());
    runtime.block_on(served).context("the client stopped")?;
    Ok(Exit::Valid)
}
