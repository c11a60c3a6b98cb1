//! `grudge world` and `grudge guest`, the processes of a [simulated run of programs](grudge_run::programs), and
//! `grudge sweep-scratch`, which removes the temporary files of runs.

use std::path::PathBuf;

use grudge_linux::sandbox;
use grudge_run as run;
use grudge_run::programs;
use grudge_run::programs::command::{self, CommandRun};
use grudge_run::programs::order::Order;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::store::RunFolder;

#[derive(Debug, clap::Args)]
pub(super) struct WorldArgs {
    /// What to run, as JSON
    #[arg(value_parser = |text: &str| serde_json::from_slice::<Order>(text.as_bytes()))]
    order: Order,
}

#[derive(Debug, clap::Args)]
pub(super) struct GuestArgs {
    /// The run's folder
    run: PathBuf,
    /// Start the nodes without namespaces
    #[arg(long)]
    bare: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct SweepArgs {
    /// The temporary folder
    folder: PathBuf,
}

#[cfg_attr(not(all(feature = "programs", target_os = "linux")), expect(unused_variables))]
pub(super) fn run(args: &WorldArgs) -> Result<Exit, Failure> {
    programs::check_built()?;

    #[cfg(all(feature = "programs", target_os = "linux"))]
    programs::supervisor::run(&args.order)?;
    Ok(Exit::Valid)
}

pub(super) fn guest(args: &GuestArgs) -> Result<Exit, Failure> {
    if args.bare {
        sandbox::inherit_bare();
    }

    match CommandRun::is_in(&args.run) {
        true => command::run_in_world(&args.run)?,
        false => run::test_in_world(RunFolder::open(&args.run)?)?,
    }
    Ok(Exit::Valid)
}

pub(super) fn sweep(args: &SweepArgs) -> Exit {
    run::scratch::sweep(&args.folder);
    Exit::Valid
}
