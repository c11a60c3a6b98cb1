//! Runs that go on from a snapshot of an earlier run, instead of starting their cluster again.
//!
//! A *trunk* is a world that is kept for the snapshots that it has taken at some branch points. A test can go on from one of
//! them if it has the same [past](TestSpec::past) there, and its run is then a *branch*. That is only a shortcut: the test
//! has the same digest when it runs from its beginning, and it does so wherever no snapshot can be had.

mod doctor;
pub(crate) mod protocol;
mod trunk;

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{fs, io};

use anyhow::Context;
pub use doctor::examine;
use grudge_linux::mutex::lock;
use grudge_linux::simulation::BranchPoint;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::spec::{Past, TestSpec};
use grudge_testbed::store::{self, RunFolder};
use grudge_testbed::system::System;
use protocol::Growth;
use trunk::{Outcome, Trunk};

use super::order::Report;
use super::{check_exit, take_report};
use crate::sim::{Snapshots, Study};

/// The memory that the snapshots of one trunk may take, and those of all idle trunks for each run at a time.
pub const MAX_BYTES: usize = 1 << 30;

/// The trunks that are kept for each run at a time.
const MAX_IDLE: usize = 4;

/// The trunks of one lab. Any number of threads may use them, and each trunk has one run at a time.
pub struct Trunks {
    /// The store in which they have their folders.
    store: PathBuf,
    /// The number of runs at a time.
    jobs: usize,
    /// The one that was used last is last.
    idle: Mutex<Vec<Trunk>>,
    /// What has come of the snapshots of some starts, oldest first.
    experiences: Mutex<Vec<(Past, Experience)>>,
    /// The reason for the last snapshot that was refused, or has failed.
    last_obstacle: Mutex<Option<String>>,
}

#[derive(PartialEq)]
enum Experience {
    /// A branch has had the digest of its plain run.
    Faithful,
    /// A snapshot has failed, so the tests with that start take no more.
    Barren,
}

/// A run that has taken place in a trunk.
pub(super) struct TrunkRun {
    pub report: Report,
    /// Set if it has gone on from a snapshot. The first run of a trunk is a plain one if it has found none.
    pub is_branch: bool,
}

impl Trunks {
    pub fn new(store: PathBuf, jobs: usize) -> Trunks {
        Trunks { store, jobs, idle: Mutex::default(), experiences: Mutex::default(), last_obstacle: Mutex::default() }
    }

    /// Returns true if a branch with the start of this test is known to have been right.
    pub(super) fn is_faithful(&self, spec: &TestSpec) -> bool {
        self.has_had(spec, Experience::Faithful)
    }

    fn has_had(&self, spec: &TestSpec, experience: Experience) -> bool {
        lock(&self.experiences).contains(&(start_of(spec), experience))
    }

    fn note(&self, spec: &TestSpec, experience: Experience) {
        lock(&self.experiences).push((start_of(spec), experience));
    }

    /// Notes whether a branch has had the digest of its plain run.
    pub(super) fn note_comparison(&self, spec: &TestSpec, is_same: bool) {
        if !is_same {
            self.note_obstacle(spec, "a branch has differed from its plain run".to_owned());
        }
        self.note(spec, if is_same { Experience::Faithful } else { Experience::Barren });
    }

    fn note_obstacle(&self, spec: &TestSpec, why: String) {
        tracing::info!("no snapshot of {}: {why}", spec.name());
        *lock(&self.last_obstacle) = Some(why);
    }

    /// Runs a test from the latest snapshot that fits, and copies its files into its folder, without the data of its nodes.
    /// Returns none if it has to run from its beginning instead.
    pub(super) fn run(
        &self,
        stop: &Stop,
        spec: &TestSpec,
        system: &System,
        study: Study,
        folder: &RunFolder,
    ) -> Result<Option<TrunkRun>, Failure> {
        if study.snapshots == Snapshots::None || self.has_had(spec, Experience::Barren) {
            return Ok(None);
        }

        let on_refusal = |why| self.note_obstacle(spec, why);
        let run = self
            .begin(spec, system, study)
            .and_then(|mut trunk| Ok((trunk.finish_run(spec, stop, on_refusal)?, trunk)));
        let (outcome, trunk) = match run {
            Ok(run) => run,
            Err(why) => {
                self.note_obstacle(spec, format!("{why:#}"));
                self.note(spec, Experience::Barren);
                return Ok(None);
            }
        };

        if let Outcome::Whole(output) = &outcome {
            self.note(spec, Experience::Barren);
            check_exit(output, folder.path())?;
        }

        let advice = || format!("cannot write in {}: {}", folder.path().display(), store::ADVICE);
        let mut report = take_report(trunk.folder().path())?;
        report.record.lacks_data = true;

        // Such a run has to begin again, in a world that lets time pass there.
        if report.computation.is_some() && study.patience.is_none() {
            return Ok(None);
        }

        copy_run(trunk.folder(), folder).with_context(advice)?;

        let is_branch = matches!(outcome, Outcome::Branch);
        if is_branch && !stop.requested() && !interrupt::requested() {
            self.keep(trunk);
        }
        Ok(Some(TrunkRun { report, is_branch }))
    }

    /// Begins the run on the idle trunk that shares most with it, or else on a new one.
    fn begin(&self, spec: &TestSpec, system: &System, study: Study) -> anyhow::Result<Trunk> {
        let growth = Growth { points: points_of(spec, study), max_bytes: MAX_BYTES };

        let mut idle = lock(&self.idle);
        let shares = idle.iter().map(|trunk| trunk.shared_snapshots(spec, study)).enumerate();
        let best = shares.filter(|(_, shared)| *shared > 0).max_by_key(|(_, shared)| *shared);
        let found = best.map(|(index, _)| idle.remove(index));
        drop(idle);

        let Some(mut trunk) = found else { return Trunk::plant(spec, system, study, growth, &self.store) };
        tracing::debug!(
            "{} goes on from snapshot {} of a trunk with {} MiB",
            spec.name(),
            trunk.shared_snapshots(spec, study),
            trunk.bytes() >> 20
        );
        trunk.branch(spec, study, growth)?;
        Ok(trunk)
    }

    /// Makes room for a trunk by ending those that have been idle for longest.
    fn keep(&self, trunk: Trunk) {
        let mut idle = lock(&self.idle);
        idle.push(trunk);

        let mut ended = Vec::new();
        while idle.len() > MAX_IDLE * self.jobs || idle.iter().map(Trunk::bytes).sum::<usize>() > MAX_BYTES * self.jobs
        {
            ended.push(idle.remove(0));
        }

        // No other thread has to wait for their end.
        drop(idle);
    }
}

fn start_of(spec: &TestSpec) -> Past {
    spec.past(BranchPoint::Start).expect("every test has a start")
}

/// Returns the points at which a run of a test takes snapshots, unless it begins behind them.
fn points_of(spec: &TestSpec, study: Study) -> Vec<BranchPoint> {
    let mut points = vec![BranchPoint::Start];
    if let Some(branch) = study.branch {
        points.push(BranchPoint::Departure(branch.at));
    } else if let Snapshots::AtStep(step) = study.snapshots {
        points.push(BranchPoint::Step(step));
    }

    points.retain(|point| spec.past(*point).is_some());
    points
}

/// Copies what a run has recorded. The folders that its nodes have made stay behind, and so do the mounts of its harness.
fn copy_run(from: &RunFolder, to: &RunFolder) -> io::Result<()> {
    const DEPTH_OF_LOGS: usize = 2;
    copy_files(from.path(), to.path(), DEPTH_OF_LOGS)
}

fn copy_files(from: &Path, to: &Path, depth: usize) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let copy = to.join(entry.file_name());

        if kind.is_file() {
            fs::copy(entry.path(), copy)?;
        } else if kind.is_dir() && depth > 0 {
            fs::create_dir_all(&copy)?;
            copy_files(&entry.path(), &copy, depth - 1)?;
        }
    }
    Ok(())
}
