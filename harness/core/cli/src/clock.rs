//! `grudge clock`: changes clocks of processes for the harness; see [`grudge_linux::clock`].

use anyhow::anyhow;
use grudge_linux::clock;
use grudge_testbed::console::exit::{Exit, Failure};

pub(super) fn run() -> Result<Exit, Failure> {
    clock::serve(std::io::stdin(), std::io::stdout()).map_err(|error| Failure::Harness(anyhow!(error)))?;
    Ok(Exit::Valid)
}
