//! Runs a test of a suite as a `grudge test` process, which ends when the suite does.

use std::collections::BTreeSet;
use std::path::Path;
use std::pin::pin;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::Command;
use tokio::time::sleep;

use super::outcome::TestOutcome;
use super::run::INTERRUPTED;
use super::{SuiteTest, WhenMissing};
use crate::console::exit::Failure;
use crate::console::stop::Stop;
use crate::report::Results;
use crate::run::subprocess;

/// A test process is killed after [`TIMEOUT_FACTOR`] times its expected length plus [`TIMEOUT_MARGIN`].
const TIMEOUT_FACTOR: u32 = 3;
const TIMEOUT_MARGIN: Duration = Duration::from_secs(600);

/// Runs a test. Its run folder is created in `store`. An interrupt is forwarded to the test, and its partial results
/// are awaited.
pub async fn run(test: &SuiteTest, when_missing: WhenMissing, store: &Path, stop: Stop) -> TestOutcome {
    if let Err(error) = test.spec.configured_system().and_then(|system| system.installed()) {
        let reason = error.to_string();
        return match when_missing {
            WhenMissing::Fail => TestOutcome::Broken { reason },
            WhenMissing::Skip => TestOutcome::Skipped { reason },
        };
    }

    match results(test, store, stop.clone()).await {
        Ok(results) => TestOutcome::of(&results, &test.expect),
        Err(_) if stop.requested() => TestOutcome::NotRun { reason: INTERRUPTED.to_owned() },
        Err(failure) => TestOutcome::Broken { reason: failure.to_string() },
    }
}

/// Installs the releases of these tests. One that cannot be installed is reported here, and by each of its tests.
pub(crate) fn install_releases(tests: &[SuiteTest]) {
    let mut tried = BTreeSet::new();
    for system in tests.iter().flat_map(|test| test.spec.configured_system()) {
        let releases: Vec<_> = system.used_releases().cloned().collect();
        if tried.insert((system.name.clone(), releases, system.used_images()))
            && let Err(error) = system.install()
        {
            tracing::warn!("{error}");
        }
    }
}

/// Runs the process of a test, and parses its output.
async fn results(test: &SuiteTest, store: &Path, stop: Stop) -> Result<Results, Failure> {
    let mut command = Command::from(subprocess::command(&test.spec, store)?);
    command.args(test.fault_set.iter().flat_map(|set| ["--faults", set]));

    // In its own process group, so that Ctrl-C reaches it only once, from here.
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);

    // SAFETY: between fork and exec only prctl is called, a plain system call.
    unsafe { command.pre_exec(|| prctl::set_pdeathsig(Signal::SIGKILL).map_err(std::io::Error::from)) };
    let child = command.spawn().context("cannot start `grudge test`")?;

    let pid = child.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw);
    let output =
        wait_for_output(child.wait_with_output(), pid, TIMEOUT_FACTOR * test.length() + TIMEOUT_MARGIN, stop).await?;
    subprocess::results(&output)
}

/// Waits at most `limit` for a process to end, and passes an interrupt on to it.
async fn wait_for_output(
    output: impl Future<Output = std::io::Result<Output>>,
    pid: Option<Pid>,
    limit: Duration,
    mut stop: Stop,
) -> Result<Output> {
    let mut output = pin!(output);
    let mut deadline = pin!(sleep(limit));
    let mut is_interrupted = false;

    loop {
        tokio::select! {
            output = &mut output => return output.context("cannot read the output of `grudge test`"),

            () = stop.wait(), if !is_interrupted => {
                is_interrupted = true;
                // It may have ended already.
                pid.map(|pid| kill(pid, Signal::SIGINT));
            }

            // Dropping the future kills the process.
            () = &mut deadline => bail!("`grudge test` did not end within {} s, and was killed", limit.as_secs()),
        }
    }
}
