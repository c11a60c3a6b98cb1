//! One run of a test, on real processes or in simulation.
//!
//! [`test()`] is a whole run on real processes, and all that `grudge test` does between parsing and printing:
//!
//! 1. It checks the test against the system and the [`Deployment`]. A test that cannot run fails here, before anything
//!    has started.
//! 2. It enters the [sandbox](grudge_linux::sandbox), so that no node, client or fault outlives the program. There it
//!    tries the kinds of faults of the test on this [`machine`], and creates the run folder.
//! 3. It starts the cluster and the clients. The [`runner`] applies load and faults, and checks the history.
//! 4. It stops the cluster, and writes the results and the report to the run folder.
//!
//! **The sandbox must be entered before any thread starts.** Entering it forks the program, and the kernel gives a new
//! user namespace only to a process with one thread. A program therefore calls [`test()`] once, from its main thread,
//! before it starts a runtime or a status line. Commands that need many runs start a [`subprocess`] for each.
//!
//! A [simulated run](sim) needs no sandbox, and any number of them can run on the threads of one process.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]
// Some code serves only what a feature or Linux adds.
#![cfg_attr(not(all(feature = "hosts", feature = "replicas", target_os = "linux")), allow(dead_code, unused_imports))]

pub mod client_programs;
mod deployment;
mod first_leader;
mod machine;
pub mod manual;
pub mod programs;
mod real;
pub mod scratch;
pub mod session;
mod start_advice;
mod state_comparison;
pub mod subprocess;
pub mod trial;

use std::path::Path;

pub use deployment::Deployment;
pub use grudge_engine::folder::FinishedRun;
use grudge_engine::{folder, known};
pub use grudge_engine::{runner, sim};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::spec::exhibit::ExhibitFiles;
use grudge_testbed::store::RunFolder;
pub use machine::Unsupported;
use real::PreparedRun;

/// Runs a test on real processes, and writes its run folder below `store`. Ctrl-C ends the run early, with a verdict on
/// the history until then.
///
/// Call it once, before the program has started any thread. It returns in a child process, inside the sandbox; the
/// original process waits for that and exits with its exit code.
///
/// Containers, built-in replicas and other helpers are started as the running program with a subcommand, such as
/// `container` or `node`. A program other than `grudge` must pass such command lines to `cli::main`.
///
/// # Errors
/// [`Failure::BadArguments`] if the test is invalid or the deployment does not support it, and [`Failure::Harness`] if
/// the harness failed or this machine cannot inject one of the faults. A violation is no error: it is the verdict of
/// the results.
pub fn test(spec: TestSpec, deployment: Deployment, store: &Path) -> Result<FinishedRun, Failure> {
    test_with(spec, Unsupported::Refuse, None, deployment, store)
}

/// Runs a test as [`test()`] does, with a choice for the faults that this machine cannot inject, and for the row
/// of the museum that its results speak of.
pub fn test_with(
    spec: TestSpec,
    unsupported: Unsupported,
    row: Option<ExhibitFiles>,
    deployment: Deployment,
    store: &Path,
) -> Result<FinishedRun, Failure> {
    deployment.backend().check_machine()?;

    let (system, _) = PreparedRun::check(&spec, &deployment)?;
    session::in_sandbox_for(&system, deployment.network(), |stop| async move {
        // Hosts try their faults themselves.
        let wanted = spec.kinds();
        let spec = if deployment.is_local() { machine::fit(spec, unsupported).await? } else { spec };
        machine::check_disk_layer(&spec, deployment.is_local()).await?;

        let left_out = wanted.difference(&spec.kinds()).copied().collect();
        PreparedRun::new(spec, deployment, store)?.without(left_out).of_row(row).run(stop).await
    })
}

/// Runs the test of a folder as the harness of a simulated world, and writes its results there.
pub fn test_in_world(folder: RunFolder) -> Result<(), Failure> {
    grudge_linux::simulation::enter();
    let run = PreparedRun::of_folder(folder)?;

    // In a simulated world, only one thread runs at a time anyway.
    session::on_runtime(tokio::runtime::Builder::new_current_thread(), |stop| run.run(stop)).map(drop)
}
