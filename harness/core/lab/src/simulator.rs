//! Simulated runs on a [pool](super::pool) of threads.
//!
//! What a campaign learns does not depend on the number of threads, unless its budget ends first.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use grudge_run::programs::trunks::Trunks;
use grudge_run::{programs, sim};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::fault::BackendKind;

use super::pool::{Pool, Task, Work};
use super::stores::Stores;
use super::{Budget, Campaign, Folders, Job, Trial};

/// So many results for each thread may wait for an earlier run to end.
const MAX_AHEAD: usize = 16;

/// The settings of the simulator.
pub(super) struct Simulator {
    pub(super) jobs: usize,
    /// Set if the replicas write to the log.
    pub(super) has_log: bool,
    /// The stores of its runs, if its nodes are programs. State machines need none.
    stores: Option<Mutex<Stores>>,
    /// Present if the folders of those runs are temporary. One that lasts has to be whole.
    trunks: Option<Arc<Trunks>>,
}

/// The tests of a campaign, as work for a pool.
struct Runs<'a, C> {
    simulator: &'a Simulator,
    campaign: &'a mut C,
    budget: Budget,
}

/// A test with what has become of it.
struct Done<T> {
    job: Job,
    outcome: Result<T, Failure>,
}

impl Simulator {
    pub(super) fn new(jobs: usize) -> Simulator {
        Simulator { jobs, has_log: false, stores: None, trunks: None }
    }

    pub(super) fn of_programs(jobs: usize, folders: Folders) -> Simulator {
        let trunks = match &folders {
            Folders::Temporary(store) => Some(Arc::new(Trunks::new(store.clone(), jobs))),
            Folders::Lasting(_) => None,
        };
        Simulator { stores: Some(Mutex::new(Stores::new(folders))), trunks, ..Simulator::new(jobs) }
    }

    /// Creates another with the same settings, and the same snapshots.
    pub(super) fn another(&self) -> Simulator {
        match self.folders() {
            Some(folders) => Simulator { trunks: self.trunks.clone(), ..Simulator::of_programs(self.jobs, folders) },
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
            return run_programs(job, stores, self.trunks.as_deref(), stop);
        }

        let simulate = || sim::study(&job.spec, job.study);
        let run = if self.has_log { simulate() } else { logging::silently(simulate) };
        Ok(Trial::simulated(job.spec.clone(), run?))
    }

    pub(super) fn run(&self, campaign: &mut impl Campaign, budget: Budget) -> Result<(), Failure> {
        let pool =
            Pool { threads: self.jobs, max_waiting: MAX_AHEAD * self.jobs, gives_up_tasks: self.gives_up_runs() };
        pool.run(&mut Runs { simulator: self, campaign, budget })
    }
}

impl<'a, C: Campaign> Work<'a, Done<C::Essence>> for Runs<'a, C> {
    fn next(&mut self) -> Option<Task<'a, Done<C::Essence>>> {
        // The length of the test does not count, since it is simulated.
        if self.campaign.is_over() || !self.budget.admit(Duration::ZERO) {
            return None;
        }

        let simulator = self.simulator;
        let job = self.campaign.next()?;
        let examine = self.campaign.examiner();
        Some(Box::new(move |stop| {
            let outcome = simulator.run_one(&job, stop).and_then(examine);
            Done { job, outcome }
        }))
    }

    fn absorb(&mut self, done: Done<C::Essence>) -> Result<(), Failure> {
        self.campaign.absorb(done.job, done.outcome)
    }

    fn absorb_late(&mut self, done: Done<C::Essence>) -> Result<(), Failure> {
        // A run that was cut short before its cluster was up has failed for no other reason.
        done.outcome.map_or(Ok(()), |essence| self.campaign.absorb_late(done.job, essence))
    }

    fn is_over(&self) -> bool {
        self.campaign.is_over() || self.budget.cuts_runs_short() && self.simulator.gives_up_runs()
    }
}

fn run_programs(
    Job { spec, study, .. }: &Job,
    stores: &Mutex<Stores>,
    trunks: Option<&Trunks>,
    stop: &Stop,
) -> Result<Trial, Failure> {
    let began = Instant::now();
    let (store, temporary) = stores.lock().expect("no holder panics").next()?;
    let run = programs::study(stop, spec, *study, &store, trunks)?;

    // A temporary run gets its report if it is kept.
    let run = if temporary.is_some() { run } else { programs::conclude(run)? };
    Ok(Trial::stored(spec.clone(), run, began.elapsed(), temporary, false))
}
