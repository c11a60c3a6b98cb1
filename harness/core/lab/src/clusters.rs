//! Runs on real processes side by side, as many as are wanted or as the machine carries.

use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::spec;

use super::child::ChildRun;
use super::load::{self, MachineLoad, Ticks};
use super::stores::{Stores, TemporaryStore};
use super::{Budget, Campaign, Folders, Installations, Job, Trial};

/// Interval between two looks at the processes.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A run that is not kept is killed if it takes so long to end after it was asked to.
const TIME_TO_END: Duration = Duration::from_secs(60);
/// A campaign ends when so many tests in a row are too long for the rest of its budget.
const MAX_SKIPPED: u32 = 32;

/// The clusters of this machine.
pub(super) struct Clusters {
    stores: Stores,
    /// The number of runs at a time; as many as the machine carries if absent.
    jobs: Option<usize>,
    load: MachineLoad,
    pub(super) installations: Installations,
    /// The time that the last run took beyond its main phase.
    overhead: Duration,
    /// The most runs that were under way at a time.
    pub(super) widest: usize,
    /// Set if the runs write to standard error.
    pub(super) has_log: bool,
}

/// What a campaign has to be run next.
enum Offer {
    Job(Box<Job>),
    /// It has no test for now.
    None,
    /// Its tests are too long for the rest of the budget.
    TooLong,
}

/// The process comes before its store, so that it has ended when that is removed.
struct RunningJob {
    job: Job,
    child: ChildRun,
    store: Option<TemporaryStore>,
    ticks: Option<Ticks>,
    /// Set if another run was under way at some time of its own.
    had_company: bool,
}

impl Clusters {
    pub(super) fn new(jobs: Option<usize>, folders: Folders) -> Clusters {
        Clusters {
            stores: Stores::new(folders),
            jobs,
            load: MachineLoad::new(),
            installations: Installations::default(),
            overhead: Duration::ZERO,
            widest: 0,
            has_log: false,
        }
    }

    /// Creates clusters with the same folders and the same number of jobs, which know what these have learned of the
    /// machine.
    pub(super) fn another(&self) -> Clusters {
        Clusters {
            load: self.load.clone(),
            overhead: self.overhead,
            ..Clusters::new(self.jobs, self.stores.folders.clone())
        }
    }

    pub(super) fn run(&mut self, campaign: &mut impl Campaign, mut budget: Budget) -> Result<(), Failure> {
        let mut running: Vec<RunningJob> = Vec::new();
        let mut has_time = true;

        loop {
            let is_over = campaign.is_over() || interrupt::requested();
            if is_over {
                running.iter_mut().for_each(RunningJob::interrupt);
            }

            if !is_over && has_time && self.has_room(running.len()) {
                match self.next_that_fits(campaign, &mut budget) {
                    Offer::Job(job) => {
                        running.extend(self.start(*job, campaign)?);
                        self.widest = self.widest.max(running.len());
                        if running.len() > 1 {
                            running.iter_mut().for_each(|run| run.had_company = true);
                        }
                    }
                    Offer::None if running.is_empty() => return Ok(()),
                    Offer::None => {}
                    Offer::TooLong => has_time = false,
                }
            } else if running.is_empty() {
                return Ok(());
            }

            std::thread::sleep(POLL_INTERVAL);
            for index in (0..running.len()).rev() {
                if let Some(status) = running[index].child.status()? {
                    let ended = running.swap_remove(index);
                    self.finish(ended, status, running.len(), campaign)?;
                }
            }
        }
    }

    /// Skips the tests of a campaign that would not end within the budget.
    fn next_that_fits(&self, campaign: &mut impl Campaign, budget: &mut Budget) -> Offer {
        for _ in 0..MAX_SKIPPED {
            let Some(job) = campaign.next() else { return Offer::None };
            if budget.admit(spec::to_std(job.spec.time) + self.overhead) {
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

    /// Starts a test. If it cannot be started, that is its result.
    fn start(&mut self, job: Job, campaign: &mut impl Campaign) -> Result<Option<RunningJob>, Failure> {
        let (path, store) = self.stores.next()?;
        match self.spawn(&job, &path) {
            Ok(child) => Ok(Some(RunningJob { job, child, store, ticks: load::ticks(), had_company: false })),
            Err(failure) => campaign.absorb(job, Err(failure)).map(|()| None),
        }
    }

    fn spawn(&mut self, job: &Job, store: &Path) -> Result<ChildRun, Failure> {
        // A download may take longer than any run, so it must not count towards the time limit of one.
        let test = job.spec.resolved()?;
        self.installations.install(test.system())?;

        ChildRun::start(job, test.system().patience, store, self.has_log)
    }

    fn finish(
        &mut self,
        mut ended: RunningJob,
        status: ExitStatus,
        others: usize,
        campaign: &mut impl Campaign,
    ) -> Result<(), Failure> {
        let outcome = ended.child.read(status);
        let RunningJob { job, child, store, ticks, had_company } = ended;
        let took = child.began.elapsed();
        let was_cut_short = child.was_cut_short();

        // Its scratch folder lies in the store, which may be removed from here on.
        drop(child);

        let run = match outcome {
            Ok(run) => run,
            // A run that was interrupted before its cluster was up has failed for no other reason.
            Err(_) if was_cut_short => return Ok(()),
            Err(failure) => return campaign.absorb(job, Err(failure)),
        };

        // A cluster that does not recover takes much longer than the next one will.
        let beyond = took.saturating_sub(spec::to_std(job.spec.time));
        self.overhead = if self.overhead.is_zero() { beyond } else { beyond.min(self.overhead * 3 / 2) };
        self.load.learn(run.results.environment.longest_stall, others);

        let was_crowded = had_company && ticks.is_some_and(Ticks::is_saturated_since);
        let essence = campaign.examiner()(Trial::stored(job.spec.clone(), run, took, store, was_crowded));
        campaign.absorb(job, essence)
    }
}

impl RunningJob {
    /// Asks it to end early. One whose folder stays may take its time, since its report is wanted.
    fn interrupt(&mut self) {
        self.child.interrupt(if self.store.is_some() { TIME_TO_END } else { Duration::MAX });
    }
}
