//! `grudge hold`: stops one thread until standard input ends. The harness starts it.

use anyhow::Context;
use clap::Args;
use grudge_linux::thread_stopper::hold;
use grudge_testbed::console::exit::{Exit, Failure};

#[derive(Debug, Args)]
pub(super) struct HoldArgs {
    /// The number of the thread
    thread: i32,
}

pub(super) fn run(args: &HoldArgs) -> Result<Exit, Failure> {
    hold(args.thread).with_context(|| format!("cannot stop thread {}", args.thread))?;
    Ok(Exit::Valid)
}
