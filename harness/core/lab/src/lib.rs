//! The one door to runs, for all commands that need many.
//!
//! A [`Lab`] runs tests in one world: the [simulator], or [clusters] of real processes. A [`Campaign`] chooses the
//! tests and learns from each [`Trial`]. It asks the lab's [`World`] whether runs repeat exactly, what they
//! [cost](Cost), and what a test may have, but never which world that is. So a new world needs no change in any
//! campaign.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

mod branching;
mod budget;
mod child;
mod clusters;
mod cost;
mod installations;
mod load;
mod numbered;
mod pool;
mod sequence;
mod simulator;
mod stores;
#[cfg(test)]
mod tests;
mod trial;
mod world;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
pub use branching::Branching;
pub use budget::Budget;
use clusters::Clusters;
pub use cost::Cost;
pub use grudge_run::sim::{Branch, Snapshots, Study};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::System;
pub use installations::Installations;
pub use load::all_cores;
pub use numbered::run_numbered;
use sequence::Sequence;
use simulator::Simulator;
pub use trial::{Halt, HaltCause, Observations, Trial, role_after};
pub use world::World;

/// A source of tests that learns from their runs.
pub trait Campaign {
    /// What it needs to know of a run.
    type Essence: Send;

    /// Returns the next test; none if there is none for now. The campaign ends when no run is under way then.
    fn next(&mut self) -> Option<Job>;

    /// Returns the function that reduces a run to its essence. It may be called on another thread, beside others.
    fn examiner(&self) -> impl FnOnce(Trial) -> Result<Self::Essence, Failure> + Send + use<Self>;

    /// Takes the result of a test. In a world that repeats exactly, results come in the order of their tests.
    ///
    /// # Errors
    /// The campaign cannot go on.
    fn absorb(&mut self, job: Job, outcome: Result<Self::Essence, Failure>) -> Result<(), Failure>;

    /// Takes the result of a simulated run that was still under way at the end, and may have been cut short.
    ///
    /// # Errors
    /// The campaign cannot go on.
    fn absorb_late(&mut self, _job: Job, _essence: Self::Essence) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns true if the runs that are under way are no longer needed. They are cut short, and may still be absorbed.
    fn is_over(&self) -> bool {
        false
    }
}

/// A test to be run.
#[derive(Clone)]
pub struct Job {
    pub spec: TestSpec,
    /// Further arguments of `grudge test`, for a lab that starts it. The others ignore them.
    pub arguments: Vec<String>,
    /// Additions to the run, as far as its world has them.
    pub study: Study,
    /// A number by which its campaign knows it.
    pub label: usize,
}

impl From<TestSpec> for Job {
    fn from(spec: TestSpec) -> Job {
        Job { spec, arguments: Vec::new(), study: Study::default(), label: 0 }
    }
}

/// Where the runs of programs have their folders. A simulation has none until it is [kept](Trial::keep).
#[derive(Clone, Debug)]
pub enum Folders {
    /// In this store, where they stay, also if the harness fails.
    Lasting(PathBuf),
    /// In a hidden folder of this store. They are removed unless they are kept.
    Temporary(PathBuf),
}

/// A place that runs tests.
pub struct Lab {
    engine: Engine,
}

enum Engine {
    Simulator(Simulator),
    Clusters(Box<Clusters>),
}

impl Lab {
    /// Creates a lab on this machine that runs `jobs` tests at a time, or else as many as the machine carries.
    pub fn new(world: impl Into<World>, jobs: Option<usize>, folders: Folders) -> Lab {
        let engine = match world.into().backend() {
            BackendKind::Simulation => Engine::Simulator(Simulator::new(jobs.unwrap_or_else(all_cores))),
            BackendKind::Programs => Engine::Simulator(Simulator::of_programs(jobs.unwrap_or_else(all_cores), folders)),
            BackendKind::Processes => Engine::Clusters(Box::new(Clusters::new(jobs, folders))),
            BackendKind::Hosts => unreachable!("commands refuse to run many tests on hosts"),
        };
        Lab { engine }
    }

    /// Creates the simulator, which needs no store.
    pub fn simulator(jobs: Option<usize>) -> Lab {
        Lab::new(BackendKind::Simulation, jobs, Folders::Temporary(PathBuf::new()))
    }

    /// Creates clusters of real processes whose run folders stay in `store`.
    pub fn clusters(jobs: usize, store: &Path) -> Lab {
        Lab::new(BackendKind::Processes, Some(jobs), Folders::Lasting(store.to_owned()))
    }

    /// Creates another lab with the same settings.
    pub fn another(&self) -> Lab {
        let engine = match &self.engine {
            Engine::Simulator(simulator) => Engine::Simulator(simulator.another()),
            Engine::Clusters(clusters) => Engine::Clusters(Box::new(clusters.another())),
        };
        Lab { engine }
    }

    /// Creates the clusters on which a failure of simulated programs can be tried. No other lab has such a counterpart.
    pub fn real_counterpart(&self) -> Option<Lab> {
        let Engine::Simulator(simulator) = &self.engine else { return None };
        Some(Lab::new(BackendKind::Processes, None, simulator.folders()?))
    }

    /// Returns the access to runs that can branch. Only those that repeat exactly can.
    pub fn branching(&self) -> Option<Branching> {
        self.world().repeats_exactly().then(|| Branching(self.another()))
    }

    /// Lets its runs write to standard error as a single run does. They are silent otherwise, since there are so many.
    pub fn with_log(mut self) -> Lab {
        match &mut self.engine {
            Engine::Simulator(simulator) => simulator.has_log = true,
            Engine::Clusters(clusters) => clusters.has_log = true,
        }
        self
    }

    pub fn world(&self) -> World {
        match &self.engine {
            Engine::Simulator(simulator) => simulator.backend().into(),
            Engine::Clusters(_) => BackendKind::Processes.into(),
        }
    }

    /// Notes that the caller has installed a system. The lab installs any other before its first run.
    pub fn note_installed(&mut self, system: &System) {
        if let Engine::Clusters(clusters) = &mut self.engine {
            clusters.installations.note(system);
        }
    }

    /// Returns the most runs that were under way at a time.
    pub fn width(&self) -> usize {
        match &self.engine {
            Engine::Simulator(simulator) => simulator.jobs,
            Engine::Clusters(clusters) => clusters.widest,
        }
    }

    /// Runs the tests of a campaign, as long as they can be expected to end within the budget. Ctrl-C ends it early.
    ///
    /// # Errors
    /// That of the campaign, or the lab itself cannot work.
    pub fn run(&mut self, campaign: &mut impl Campaign, budget: Budget) -> Result<(), Failure> {
        self.world().backend().check_machine()?;

        match &mut self.engine {
            Engine::Simulator(simulator) => simulator.run(campaign, budget),
            Engine::Clusters(clusters) => clusters.run(campaign, budget),
        }
    }

    /// Runs tests that do not depend on each other, and passes the essence of each to `absorb` until that breaks off.
    ///
    /// # Errors
    /// That of `absorb`, or the lab itself cannot work.
    pub fn run_each<T: Send>(
        &mut self,
        tests: impl IntoIterator<Item: Into<Job>>,
        budget: Budget,
        examine: impl Fn(Trial) -> Result<T, Failure> + Sync,
        absorb: impl FnMut(Job, Result<T, Failure>) -> Result<ControlFlow<()>, Failure>,
    ) -> Result<(), Failure> {
        self.run(&mut Sequence::new(tests.into_iter().map(Into::into), &examine, absorb, None), budget)
    }

    /// Runs such tests until `stop`. Unlike a break, that does not discard the runs that are under way: they are cut
    /// short, and absorbed if they have a verdict on what has happened so far.
    ///
    /// # Errors
    /// That of `absorb`, or the lab itself cannot work.
    pub fn run_each_until<T: Send>(
        &mut self,
        stop: &Stop,
        jobs: impl Iterator<Item = Job>,
        examine: impl Fn(Trial) -> Result<T, Failure> + Sync,
        mut absorb: impl FnMut(Job, Result<T, Failure>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let absorb = |job, outcome| absorb(job, outcome).map(ControlFlow::Continue);
        self.run(&mut Sequence::new(jobs, &examine, absorb, Some(stop.clone())), Budget::UNLIMITED)
    }

    /// Runs tests that do not depend on each other, and returns the essence of each that has ended in time.
    ///
    /// # Errors
    /// That of the first test that could not be run or examined.
    pub fn collect<T: Send>(
        &mut self,
        tests: impl IntoIterator<Item: Into<Job>>,
        budget: Budget,
        examine: impl Fn(Trial) -> Result<T, Failure> + Sync,
    ) -> Result<Vec<T>, Failure> {
        let mut essences = Vec::new();
        self.run_each(tests, budget, examine, |_, outcome| {
            essences.push(outcome?);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(essences)
    }

    /// Runs one test. A simulated one is run even after Ctrl-C.
    ///
    /// # Errors
    /// It cannot be run, or was interrupted before it had a verdict.
    pub fn run_one(&mut self, test: impl Into<Job>) -> Result<Trial, Failure> {
        if let Engine::Simulator(simulator) = &self.engine {
            return simulator.run_one(&test.into(), &Stop::never());
        }

        let trial = self.run_one_until(&Stop::never(), test.into())?;
        Ok(trial.ok_or_else(|| anyhow!("the run was interrupted before it had a verdict"))?)
    }

    /// Runs one test, which `stop` or Ctrl-C cuts short. Returns `None` if that came before it had a verdict.
    ///
    /// # Errors
    /// It cannot be run.
    pub fn run_one_until(&mut self, stop: &Stop, job: Job) -> Result<Option<Trial>, Failure> {
        let mut trial = None;
        self.run_each_until(stop, std::iter::once(job), Ok, |_, outcome| {
            trial = Some(outcome?);
            Ok(())
        })?;
        Ok(trial)
    }
}
