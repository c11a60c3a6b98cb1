//! The search for defects that nobody has described.
//!
//! 1. It [measures](measure) the system, for the units in which faults are drawn.
//! 2. The [planner] draws tests from the [space] of workloads, settings and [episodes](grudge_testbed::nemesis::episodes).
//! 3. The [search] runs them. From the [timeline] of each run it learns the [occasions] on which nodes do what, and
//!    whether its [behaviour] is new. The ways to its moments join the [corpus], and the planner varies them.
//! 4. Runs that fail in a new way are [discoveries](discovery), which are grouped into [defects], shrunk and explained.
//!
//! Nothing here knows a particular system or bug.

mod announcer;
mod behaviour;
mod chance;
mod corpus;
mod coverage;
mod defects;
mod discovery;
mod drawn_test;
mod log_template;
mod measure;
mod occasions;
mod planner;
mod recording;
mod recovery;
mod report;
mod search;
mod space;
mod summary;
mod timeline;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::{interrupt, program};
use grudge_testbed::fault::BackendKind;
use grudge_testbed::store;
use jiff::Timestamp;

use super::symptom::Symptom;
use crate::lab::{Budget, Folders, Lab};
use corpus::Corpus;
use measure::{MeasuringRun, Survey};
pub(crate) use planner::Mechanism;
use planner::Planner;
pub(crate) use report::SearchReport;
use search::Search;
pub(crate) use space::LeftOut;
pub(crate) use space::SearchRequest;
use space::SearchSpace;

/// A costly run takes at most one in so many parts of the budget, so that even a short search has several in a row.
const LONGEST_RUN_PART: u32 = 4;
/// One in so many parts of the budget is for shrinking once there is a finding. The rest may bring further defects.
const SHRINKING_PART: u32 = 3;

/// The settings of a search.
pub(crate) struct Exploration<'a> {
    pub(crate) backend: BackendKind,
    pub(crate) budget: Duration,
    /// The most tests to draw.
    pub(crate) runs: Option<u64>,
    /// The number of runs at a time; as many as the machine carries if absent.
    pub(crate) jobs: Option<usize>,
    pub(crate) until_failure: bool,
    /// The time for shrinking and explaining; a part of the budget if absent.
    pub(crate) shrink: Option<Duration>,
    pub(crate) without: &'a [Mechanism],
    /// Set to neither read nor write the corpus of the store.
    pub(crate) fresh: bool,
    pub(crate) store: &'a Path,
    pub(crate) on_progress: &'a dyn Fn(Progress<'_>),
}

/// News of a search.
pub(crate) enum Progress<'a> {
    Searching { runs: u64, features: usize, findings: usize },
    Found { symptom: &'a Symptom, workload: &'a str },
    Shrinking { symptom: &'a Symptom },
}

impl Exploration<'_> {
    /// Searches, and writes the report to a new folder of the store. Ctrl-C ends it early.
    pub(crate) fn run(&self, request: SearchRequest) -> Result<SearchReport, Failure> {
        let started = Timestamp::now();
        let mut space = SearchSpace::new(request, self.backend)?;
        if space.abilities().runs_programs {
            space.system.install()?;
            space.system.installed()?;
        }

        let began = Instant::now();
        let budget = Budget::of(self.budget);
        let family = self.store.join(self.name(&space));
        let folder = store::create_timestamped(&family, started)?;
        let without = self.switched_off(&space);
        let corpus_file = if self.fresh { None } else { Some(Corpus::path(&family, &space, &without)?) };
        let corpus = corpus_file.as_deref().map(Corpus::read).transpose()?.unwrap_or_default();

        let mut lab = Lab::new(self.backend, self.jobs, Folders::Temporary(family.clone()));
        let survey = Survey::take(&space, &mut lab, &folder, self.on_progress)?;
        let measurements = survey.measurements();
        let missed_election = survey.missed_election();
        let Survey { lacking, runs, announcer, .. } = survey;
        let lacks_named_fault = lacking.iter().any(|kind| space.is_named(*kind));
        space.remove_faults(
            &lacking,
            &format!("this machine cannot inject them; `{} doctor` says why", program::name()),
        );
        space.require_faults()?;

        let scale = measurements.scale(space.base());
        let seed = space.base().seed;
        let planner = Planner::new(space, scale, corpus, &without, self.budget / LONGEST_RUN_PART);
        let mut search = Search::new(self, announcer, planner, &folder, corpus_file, began);
        search.coverage.measuring_runs = runs.len() as u64;
        for MeasuringRun { recording, ended } in runs {
            let essence = recording.into_essence(scale, &search.planner.cues);
            search.learn(essence, ended)?;
        }

        search.run(&mut lab, budget)?;
        search.save_corpus()?;
        let searched = began.elapsed();
        let Search { planner, coverage, discoveries, .. } = search;

        // With a finding near its end, the search takes longer than its budget.
        let time = self.shrink.unwrap_or(budget.left().max(self.time_for_shrinking()));
        let defects = defects::of(discoveries, self, &mut lab, &folder, Budget::of(time))?;

        let mut report = SearchReport {
            system: planner.space.base().system.to_string(),
            simulated: lab.abilities().repeats_exactly,
            started,
            seed,
            seconds: searched.as_secs_f64(),
            side_by_side: lab.width(),
            without,
            interrupted: interrupt::requested(),
            measurements,
            missed_election,
            outlook: coverage.outlook(&planner),
            coverage,
            defects,
            folder: store::relative(&folder),
            doubt: None,
        };
        report.doubt = report.find_doubt(lacks_named_fault);
        report.save(&folder)?;
        Ok(report)
    }

    /// Returns the mechanisms that are not used, in their order.
    fn switched_off(&self, space: &SearchSpace) -> Vec<Mechanism> {
        let mut all: BTreeSet<Mechanism> = self.without.iter().copied().collect();

        // Episodes choose their own times.
        if space.has_given_fault_times() {
            all.insert(Mechanism::Episodes);
        }
        all.into_iter().collect()
    }

    /// Returns the part of the budget that is kept for shrinking, once there is a finding.
    fn time_for_shrinking(&self) -> Duration {
        self.shrink.unwrap_or(self.budget / SHRINKING_PART)
    }

    /// Returns the name of the folder with all searches of a system, and their corpus. Releases share it.
    fn name(&self, space: &SearchSpace) -> String {
        format!("explore-{}{}", space.backend.folder_prefix(), space.system.name)
    }
}
