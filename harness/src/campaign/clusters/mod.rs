//! Runs on real processes side by side, each as a `grudge test` process that ends when this one does.

mod load;

use std::fs::{self, File};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Output};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::symptom;
use super::trials::Budget;
use crate::console::exit::Failure;
use crate::console::interrupt;
use crate::linux::locked_folder::LockedFolder;
use crate::report::Results;
use crate::run::runner::recovery;
use crate::run::{FinishedRun, subprocess};
use crate::spec::{self, TestSpec};
use crate::store::{self, RunFolder};
use load::{MachineLoad, Ticks};

/// Interval between two looks at the processes.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A process is killed if it takes so much longer than its test may.
const TIME_MARGIN: Duration = Duration::from_secs(300);
/// A process is killed if it takes so long to end after it was asked to.
const TIME_TO_END: Duration = Duration::from_secs(60);
/// A campaign ends when so many tests in a row are too long for the rest of its budget.
const MAX_SKIPPED: u32 = 32;
/// The beginning of the name of the folder for runs that are under way.
const SCRATCH_PREFIX: &str = ".running-";
/// The files with the standard output and error of a process.
const OUTPUTS: [&str; 2] = ["stdout", "stderr"];

/// A source of tests that learns from their runs.
pub(crate) trait Campaign {
    /// Returns the next test; none if there is none for now. The campaign ends when no run is under way then.
    fn next(&mut self) -> Option<Job>;

    /// Takes the result of a test. Its folder is removed afterwards, unless it was [kept](keep).
    fn absorb(&mut self, job: Job, outcome: Result<FinishedRun, Failure>) -> Result<(), Failure>;

    /// Returns true if the runs that are under way are no longer needed.
    fn is_over(&self) -> bool {
        false
    }
}

/// A test to be run.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) spec: TestSpec,
    /// Further arguments of `grudge test`.
    pub(crate) arguments: Vec<String>,
    /// A number by which its campaign knows it.
    pub(crate) label: usize,
}

impl Job {
    pub(crate) fn new(spec: TestSpec, label: usize) -> Job {
        Job { spec, arguments: Vec::new(), label }
    }
}

/// The clusters of this machine.
pub(crate) struct Clusters {
    scratch: LockedFolder,
    /// The number of runs at a time; as many as the machine carries if absent.
    jobs: Option<usize>,
    load: MachineLoad,
    started: u64,
    /// The time that the last run took beyond its main phase.
    overhead: Duration,
    /// The most runs that were under way at a time.
    pub(crate) widest: usize,
}

/// What a campaign has to be run next.
enum Offer {
    Job(Box<Job>),
    /// It has no test for now.
    None,
    /// Its tests are too long for the rest of the budget.
    TooLong,
}

struct RunningJob {
    job: Job,
    child: Child,
    store: PathBuf,
    began: Instant,
    ticks: Option<Ticks>,
    /// The time at which it was asked to end early.
    interrupted: Option<Instant>,
}

impl Clusters {
    /// Prepares for runs, which have their folders below `store` while they are under way.
    pub(crate) fn new(store: &Path, jobs: Option<usize>) -> anyhow::Result<Clusters> {
        let scratch = fs::create_dir_all(store)
            .and_then(|()| LockedFolder::create(store, SCRATCH_PREFIX))
            .with_context(|| format!("cannot write in {}: {}", store.display(), store::ADVICE))?;

        Ok(Clusters { scratch, jobs, load: MachineLoad::new(), started: 0, overhead: Duration::ZERO, widest: 0 })
    }

    /// Runs the tests of a campaign, as long as they can be expected to end within the budget.
    pub(crate) fn run(&mut self, campaign: &mut dyn Campaign, budget: Budget) -> Result<(), Failure> {
        let mut running: Vec<RunningJob> = Vec::new();
        let mut has_time = true;

        loop {
            let is_over = campaign.is_over() || interrupt::requested();
            if is_over {
                running.iter_mut().for_each(RunningJob::interrupt);
            }

            if !is_over && has_time && self.has_room(running.len()) {
                match self.next_that_fits(campaign, budget) {
                    Offer::Job(job) => running.push(self.start(*job)?),
                    Offer::None => {}
                    Offer::TooLong => has_time = false,
                }
                self.widest = self.widest.max(running.len());
            }

            if running.is_empty() {
                return Ok(());
            }

            std::thread::sleep(POLL_INTERVAL);
            for index in (0..running.len()).rev() {
                if let Some(status) = running[index].status()? {
                    let ended = running.swap_remove(index);
                    self.finish(ended, status, running.len(), campaign)?;
                }
            }
        }
    }

    /// Skips the tests of a campaign that would not end within the budget.
    fn next_that_fits(&self, campaign: &mut dyn Campaign, budget: Budget) -> Offer {
        for _ in 0..MAX_SKIPPED {
            let Some(job) = campaign.next() else { return Offer::None };
            if budget.fits(spec::to_std(job.spec.time) + self.overhead) {
                return Offer::Job(Box::new(job));
            }
        }
        Offer::TooLong
    }

    fn has_room(&mut self, running: usize) -> bool {
        match self.jobs {
            Some(jobs) => running < jobs,
            None => self.load.admits(running),
        }
    }

    fn start(&mut self, job: Job) -> Result<RunningJob, Failure> {
        self.started += 1;
        let store = self.scratch.path().join(self.started.to_string());
        let mut command = subprocess::command(&job.spec, &store)?;

        let create = |name: &str| {
            File::create(store.join(name))
                .with_context(|| format!("cannot write {}: {}", store.display(), store::ADVICE))
        };
        command.args(&job.arguments).stdout(create(OUTPUTS[0])?).stderr(create(OUTPUTS[1])?);

        // In its own process group, so that Ctrl-C reaches it only once, from here.
        command.process_group(0);

        // SAFETY: between fork and exec only prctl is called, a plain system call.
        unsafe { command.pre_exec(|| prctl::set_pdeathsig(Signal::SIGKILL).map_err(std::io::Error::from)) };

        let child = command.spawn().context("cannot start `grudge test`")?;
        Ok(RunningJob { job, child, store, began: Instant::now(), ticks: load::ticks(), interrupted: None })
    }

    fn finish(
        &mut self,
        ended: RunningJob,
        status: ExitStatus,
        others: usize,
        campaign: &mut dyn Campaign,
    ) -> Result<(), Failure> {
        let job = &ended.job;
        let mut outcome = read_run(&job.spec, &ended.store, status);

        if let Ok(FinishedRun { results, .. }) = &mut outcome {
            self.load.learn(results.environment.longest_stall, others);

            // The campaign itself may have slowed the system down until its operations timed out.
            if others > 0 && ended.ticks.is_some_and(Ticks::is_saturated_since) {
                symptom::blame_crowding(&mut results.judgements);
            }

            // A cluster that does not recover takes much longer than the next one will.
            let beyond = ended.began.elapsed().saturating_sub(spec::to_std(job.spec.time));
            self.overhead = if self.overhead.is_zero() { beyond } else { beyond.min(self.overhead * 3 / 2) };
        }

        // A run that was interrupted before its cluster was up has failed for no other reason.
        let has_hung = status.signal() == Some(Signal::SIGKILL as i32);
        if ended.interrupted.is_some() && outcome.is_err() && !has_hung {
            return Ok(());
        }

        campaign.absorb(job.clone(), outcome)
    }
}

impl Drop for Clusters {
    fn drop(&mut self) {
        self.scratch.remove();
    }
}

impl RunningJob {
    /// Asks it to end early, with a verdict on what has happened so far.
    fn interrupt(&mut self) {
        if self.interrupted.is_none() {
            self.interrupted = Some(Instant::now());

            // It is not reaped yet, so the number is still its own.
            let _ = kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGINT);
        }
    }

    /// Returns its status once it has ended, and kills it if it hangs.
    fn status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        let spec = &self.job.spec;
        let longest = spec::to_std(spec.time + spec.max_overtime()) + recovery::limit(spec::to_std(spec.recovery));
        let is_overdue = self.began.elapsed() > longest + TIME_MARGIN;
        if is_overdue || self.interrupted.is_some_and(|since| since.elapsed() > TIME_TO_END) {
            self.child.kill().context("cannot end `grudge test`")?;
        }
        self.child.try_wait().context("cannot wait for `grudge test`")
    }
}

impl Drop for RunningJob {
    /// Ends a run that an error of its campaign has left behind, and removes its folder.
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = self.child.kill().and_then(|()| self.child.wait());
        }

        if let Err(error) = fs::remove_dir_all(&self.store) {
            tracing::warn!("cannot remove {}: {error}", self.store.display());
        }
    }
}

fn read_run(spec: &TestSpec, store: &Path, status: ExitStatus) -> Result<FinishedRun, Failure> {
    let [stdout, stderr] = OUTPUTS.map(|name| fs::read(store.join(name)).unwrap_or_default());
    if status.code().is_none() {
        return Err(anyhow!("`grudge test` ended without a verdict ({status})").into());
    }

    let results: Results = subprocess::results(&Output { status, stdout, stderr })?;
    let folder = store.join(spec.name()).join("latest").canonicalize().context("a run has left no folder")?;
    Ok(FinishedRun { results, folder: RunFolder::open(&folder)? })
}

/// Moves the folder of a run into `store`, where it stays, and writes its report for that place.
pub(crate) fn keep(run: &FinishedRun, store: &Path) -> anyhow::Result<RunFolder> {
    let kept = RunFolder::create(store, &run.results.test, run.results.started)?;
    let moved = fs::remove_dir(kept.nodes()).and_then(|()| fs::rename(run.folder.path(), kept.path()));
    moved.with_context(|| format!("cannot move a run to {}: {}", kept.path().display(), store::ADVICE))?;

    crate::report::rewrite(&kept)?;
    Ok(kept)
}
