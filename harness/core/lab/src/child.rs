//! One run on real processes, as a `grudge test` process that ends when this one does.
//!
//! A sandbox contains a whole process and not a part of one, so each run needs its own.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read, Seek};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ExitStatus, Output};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use grudge_linux::kernel::prctl;
use grudge_run::runner::recovery;
use grudge_run::scratch::{Purpose, Scratch};
use grudge_run::{FinishedRun, subprocess};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::{self, RunFolder};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Job;

/// A run may take so many times the length of its test, since its history has to be checked, too.
const TIME_FACTOR: u32 = 3;
/// A process is killed if it takes so much longer than its test may.
const TIME_MARGIN: Duration = Duration::from_secs(600);

/// The files in the folder that a run shares with its process: the test for the process, and the path of the run folder from it.
const TEST_FILE: &str = "test.toml";
const FOLDER_FILE: &str = "folder";

/// A run that is under way. It is killed when this is dropped, and when the thread that started it ends.
pub(super) struct ChildRun {
    process: Child,
    scratch: Scratch,
    stdout: File,
    stderr: File,
    pub(super) began: Instant,
    limit: Duration,
    /// Set if it was asked to end early.
    is_interrupted: bool,
    has_hung: bool,
}

impl ChildRun {
    /// Starts a test whose system is installed, and has this patience. Its run folder is created in `store`, which
    /// others may share. With `has_log`, it writes to our standard error.
    pub(super) fn start(job: &Job, patience: Duration, store: &Path, has_log: bool) -> Result<ChildRun, Failure> {
        let advice = || format!("cannot write {}: {}", store.display(), store::ADVICE);
        let scratch = Scratch::create(store, Purpose::Test).with_context(advice)?;

        let spec = with_programs_in(store, &job.spec)?;
        let test_file = scratch.path().join(TEST_FILE);
        spec.write(&test_file)?;

        let stdout = tempfile::tempfile_in(store).with_context(advice)?;
        let stderr = tempfile::tempfile_in(store).with_context(advice)?;

        let mut command = subprocess::command_for_file(&spec, &test_file, store)?;
        command.arg("--name-folder-in").arg(scratch.path().join(FOLDER_FILE));
        command.args(&job.arguments).stdout(stdout.try_clone().with_context(advice)?);
        if has_log {
            command.args(logging::flags());
        } else {
            command.arg("--quiet").stderr(stderr.try_clone().with_context(advice)?);
        }

        // In its own process group, so that Ctrl-C reaches it only once, from here.
        command.process_group(0);

        // SAFETY: between fork and exec only prctl is called, a plain system call.
        unsafe { command.pre_exec(|| prctl::set_pdeathsig(Signal::SIGKILL).map_err(std::io::Error::from)) };

        Ok(ChildRun {
            process: command.spawn().context("cannot start `grudge test`")?,
            scratch,
            stdout,
            stderr,
            began: Instant::now(),
            limit: time_limit(&spec, patience),
            is_interrupted: false,
            has_hung: false,
        })
    }

    /// Asks it to end early, with a verdict on what has happened so far. It has at most `time_to_end` for that.
    pub(super) fn interrupt(&mut self, time_to_end: Duration) {
        if !self.is_interrupted {
            self.is_interrupted = true;
            self.limit = self.limit.min(self.began.elapsed().saturating_add(time_to_end));

            // It is not reaped yet, so the number is still its own.
            let _ = kill(Pid::from_raw(self.process.id().cast_signed()), Signal::SIGINT);
        }
    }

    /// Returns true if it was asked to end early, and has obeyed.
    pub(super) fn was_cut_short(&self) -> bool {
        self.is_interrupted && !self.has_hung
    }

    /// Returns its status once it has ended, and kills it if it hangs.
    pub(super) fn status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        let status = self.process.try_wait().context("cannot wait for `grudge test`")?;
        if status.is_none() && self.began.elapsed() > self.limit {
            self.has_hung = true;
            self.process.kill().context("cannot end `grudge test`")?;
        }
        Ok(status)
    }

    /// Reads the run of a process that has ended with that status.
    pub(super) fn read(&mut self, status: ExitStatus) -> Result<FinishedRun, Failure> {
        if self.has_hung {
            let seconds = self.began.elapsed().as_secs();
            return Err(anyhow!("`grudge test` did not end within {seconds} s, and was killed").into());
        }
        if status.code().is_none() {
            return Err(anyhow!("`grudge test` ended without a verdict ({status})").into());
        }

        let output = Output { status, stdout: contents(&mut self.stdout)?, stderr: contents(&mut self.stderr)? };
        let results = subprocess::results(&output)?;

        let path = fs::read(self.scratch.path().join(FOLDER_FILE)).context("a run has not named its folder")?;
        let folder = RunFolder::open(Path::new(&OsString::from_vec(path)))?;
        Ok(FinishedRun::new(results, folder))
    }
}

impl Drop for ChildRun {
    /// Ends a run that an error of its campaign has left behind.
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            let _ = self.process.kill().and_then(|()| self.process.wait());
        }
    }
}

/// Writes the bundled programs of a test to the store, and returns the test with their paths. Its run records those
/// paths for a replay, so they must not lead into the scratch folder.
fn with_programs_in(store: &Path, spec: &TestSpec) -> Result<TestSpec, Failure> {
    spec.lay_clients_beside(&store.join(TEST_FILE))?;

    let mut spec = spec.clone();
    spec.system = spec.system.described(store)?;
    Ok(spec)
}

/// Returns the time after which the process of a test counts as hung. Its nodes may need their patience to start, and
/// again after the last fault.
fn time_limit(spec: &TestSpec, patience: Duration) -> Duration {
    let main_phase = spec::to_std(spec.time) + spec::to_std(spec.max_overtime());
    let recovery = recovery::longest(spec.time_to_recover(), spec::to_std(spec.timeout));
    TIME_FACTOR * main_phase + recovery + 2 * patience + TIME_MARGIN
}

fn contents(file: &mut File) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.rewind().and_then(|()| file.read_to_end(&mut bytes)).context("cannot read the output of `grudge test`")?;
    Ok(bytes)
}
