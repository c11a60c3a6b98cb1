//! `grudge serve`: shows a store in the browser.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use tokio::net::TcpListener;

#[cfg(feature = "serve")]
use crate::catalog::serve::{Site, serve};

const EXAMPLES: &str = "\
Examples:
  grudge serve
  grudge serve --store /srv/nights --listen 0.0.0.0:8080";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ServeArgs {
    /// The folder with the runs
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// The address and port; port 0 takes a free one. There is no login: all who reach it can read the runs
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
}

#[cfg(not(feature = "serve"))]
pub(super) fn run(_: &ServeArgs) -> Result<Exit, Failure> {
    Err(Failure::left_out("the web server", "serve"))
}

#[cfg(feature = "serve")]
pub(super) fn run(ServeArgs { store, listen }: &ServeArgs) -> Result<Exit, Failure> {
    let site = Site::open(store).map_err(|error| super::prune::no_store(store, &error))?;
    let runtime =
        tokio::runtime::Runtime::new().context("cannot start threads: is there a limit on processes (ulimit -u)?")?;
    let served = runtime.block_on(async {
        let listener = TcpListener::bind(listen).await?;
        terminal::print(&format!("http://{}/\n", listener.local_addr()?));
        serve(site, listener).await
    });

    served.with_context(|| format!("cannot serve on {listen} (--listen takes another address)"))?;
    Ok(Exit::Valid)
}
