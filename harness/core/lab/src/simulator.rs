//! Simulated runs on several threads.
//!
//! Tests are drawn and absorbed on the calling thread, and absorbed in the order in which they were drawn. So what a
//! campaign learns does not depend on the number of threads, unless its budget ends first.

use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use grudge_run::{programs, sim};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::console::stop::{self, Stop, Stopper};
use grudge_testbed::fault::BackendKind;

use super::stores::Stores;
use super::{Budget, Campaign, Folders, Job, Trial};

/// So many results for each thread may wait for an earlier run to end.
const MAX_AHEAD: usize = 16;
/// Interval between two questions whether a campaign is over, while no run ends.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The settings of the simulator.
pub(super) struct Simulator {
    pub(super) jobs: usize,
    /// Set if the replicas write to the log.
    pub(super) has_log: bool,
    /// The stores of its runs, if its nodes are programs. State machines need none.
    stores: Option<Mutex<Stores>>,
}

/// A test for a thread.
struct Task<Examine> {
    number: usize,
    job: Job,
    examine: Examine,
}

/// What has become of a task. A panic is passed on to the calling thread, which would otherwise wait for ever.
struct Done<T> {
    number: usize,
    job: Job,
    outcome: thread::Result<Result<T, Failure>>,
}

/// Cuts runs short when it is dropped.
struct StopOnDrop(Stopper);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl<T> Done<T> {
    fn pass_to(self, campaign: &mut impl Campaign<Essence = T>) -> Result<(), Failure> {
        campaign.absorb(self.job, self.outcome.unwrap_or_else(|panic| panic::resume_unwind(panic)))
    }
}

impl Simulator {
    pub(super) fn new(jobs: usize) -> Simulator {
        Simulator { jobs, has_log: false, stores: None }
    }

    pub(super) fn of_programs(jobs: usize, folders: Folders) -> Simulator {
        Simulator { stores: Some(Mutex::new(Stores::new(folders))), ..Simulator::new(jobs) }
    }

    /// Creates another with the same settings.
    pub(super) fn another(&self) -> Simulator {
        match self.folders() {
            Some(folders) => Simulator::of_programs(self.jobs, folders),
            None => Simulator::new(self.jobs),
        }
    }

    /// Returns the folders of its runs, if its nodes are programs.
    pub(super) fn folders(&self) -> Option<Folders> {
        Some(self.stores.as_ref()?.lock().expect("no holder panics").folders.clone())
    }

    /// Returns true if the runs that are under way are given up when their campaign is over. A run of programs may take
    /// minutes, and nobody needs one whose folder is temporary.
    fn gives_up_runs(&self) -> bool {
        matches!(self.folders(), Some(Folders::Temporary(_)))
    }

    pub(super) fn backend(&self) -> BackendKind {
        if self.stores.is_some() { BackendKind::Programs } else { BackendKind::Simulation }
    }

    pub(super) fn run_one(&self, job: &Job, stop: &Stop) -> Result<Trial, Failure> {
        if let Some(stores) = &self.stores {
            return run_programs(job, stores, stop);
        }

        let simulate = || sim::study(&job.spec, job.study);
        let run = if self.has_log { simulate() } else { logging::silently(simulate) };
        Ok(Trial::simulated(job.spec.clone(), run?))
    }

    pub(super) fn run(&self, campaign: &mut impl Campaign, mut budget: Budget) -> Result<(), Failure> {
        if self.jobs > 1 || self.gives_up_runs() {
            return self.run_on_threads(campaign, budget);
        }

        while let Some(job) = next_job(campaign, &mut budget) {
            let outcome = self.run_one(&job, &Stop::never()).and_then(campaign.examiner());
            campaign.absorb(job, outcome)?;
        }
        Ok(())
    }

    fn run_on_threads(&self, campaign: &mut impl Campaign, mut budget: Budget) -> Result<(), Failure> {
        let (task_sender, tasks) = mpsc::channel();
        let tasks = Mutex::new(tasks);
        let (done_sender, results) = mpsc::channel::<Done<_>>();
        let (stopper, stop) = stop::pair();

        thread::scope(|scope| {
            // The threads end when this is dropped, however the campaign ends.
            let task_sender = task_sender;
            let _end_of_runs = self.gives_up_runs().then(|| StopOnDrop(stopper));

            let mut threads = 0;
            let mut drawn = 0;
            let mut absorbed = 0;
            let mut waiting: BTreeMap<usize, Done<_>> = BTreeMap::new();

            loop {
                let running = drawn - absorbed - waiting.len();
                let has_room = running < self.jobs && waiting.len() < MAX_AHEAD * self.jobs;

                // Threads get their work first, so that none is idle while a result is absorbed.
                if has_room && let Some(job) = next_job(campaign, &mut budget) {
                    if threads == running {
                        thread::Builder::new()
                            .spawn_scoped(scope, || self.work(&tasks, &done_sender, &stop))
                            .context("cannot start threads: is there a limit on processes (ulimit -u)?")?;
                        threads += 1;
                    }

                    let task = Task { number: drawn, job, examine: campaign.examiner() };
                    task_sender.send(task).expect("the receiver outlives the threads");
                    drawn += 1;
                } else if let Some(done) = waiting.remove(&absorbed) {
                    absorbed += 1;
                    done.pass_to(campaign)?;
                    if campaign.is_over() {
                        return Ok(());
                    }
                } else if running > 0 {
                    match results.recv_timeout(POLL_INTERVAL) {
                        Ok(done) => drop(waiting.insert(done.number, done)),
                        Err(_) if self.gives_up_runs() && campaign.is_over() => {
                            return waiting.into_values().try_for_each(|done| done.pass_to(campaign));
                        }
                        Err(_) => {}
                    }
                } else {
                    return Ok(());
                }
            }
        })
    }

    /// Runs tasks until there are no more.
    fn work<T, Examine>(
        &self,
        tasks: &Mutex<mpsc::Receiver<Task<Examine>>>,
        results: &mpsc::Sender<Done<T>>,
        stop: &Stop,
    ) where
        Examine: FnOnce(Trial) -> Result<T, Failure>,
    {
        let next_task = || tasks.lock().expect("no holder panics").recv();
        while let Ok(Task { number, job, examine }) = next_task() {
            let outcome = panic::catch_unwind(AssertUnwindSafe(|| self.run_one(&job, stop).and_then(examine)));
            results.send(Done { number, job, outcome }).expect("the receiver outlives the threads");
        }
    }
}

fn run_programs(Job { spec, study, .. }: &Job, stores: &Mutex<Stores>, stop: &Stop) -> Result<Trial, Failure> {
    let began = Instant::now();
    let (store, temporary) = stores.lock().expect("no holder panics").next()?;
    let run = programs::study(stop, spec, *study, &store)?;

    // A temporary run gets its report if it is kept.
    let run = if temporary.is_some() { run } else { programs::conclude(run)? };
    Ok(Trial::stored(spec.clone(), run, began.elapsed(), temporary, false))
}

/// Draws a test if there is time left. The length of the test does not count, since it is simulated.
fn next_job(campaign: &mut impl Campaign, budget: &mut Budget) -> Option<Job> {
    if campaign.is_over() || !budget.admit(Duration::ZERO) {
        return None;
    }
    campaign.next()
}
