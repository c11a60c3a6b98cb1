//! What a search has covered, and what it has never reached.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use grudge_lab::HaltCause;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::value_name;
use grudge_testbed::finding::first_words;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::nemesis::points;
use grudge_testbed::system::ParameterValue;
use serde::{Deserialize, Serialize};

use super::functions::ProgramReport;
use super::knowledge::Knowledge;
use super::recording::Essence;
use super::sites::CurvePoint;
use super::space::LeftOut;
use crate::symptom::brief;

/// The number of the last runs from which the chance of something new is estimated. Earlier ones would
/// overstate it, since nearly every run is new at the beginning.
const RECENT_RUNS: usize = 100;
/// The most kinds of inconclusive runs of which the first is kept.
const MAX_KEPT_DOUBTS: usize = 8;

/// The counts of a search.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Coverage {
    pub(super) runs: u64,
    /// Those of them that were meant to have no fault.
    pub(super) measuring_runs: u64,
    /// Those of the others that had a fault, and were checked to their end or have failed.
    pub(super) runs_with_faults: u64,
    /// Operations that have succeeded.
    pub(super) operations: u64,
    /// The sum of the runs' main phases.
    pub(super) cluster_seconds: f64,
    /// The runs that were checked to their end or have failed, by workload.
    pub(super) workloads: BTreeMap<String, u64>,
    /// The same runs, by their number of nodes.
    pub(super) nodes: BTreeMap<usize, u64>,
    /// The same runs, by the values of parameters that they had.
    pub(super) parameters: BTreeMap<String, u64>,
    /// The faults that were in force, by kind.
    pub(super) faults: BTreeMap<String, u64>,
    /// The faults that began at each cue.
    pub(super) cues: BTreeMap<String, u64>,
    /// Runs that have proven nothing, by the beginning of their reason.
    pub(super) inconclusive: BTreeMap<String, Setback>,
    /// Runs that have tested less than they seem to, by the topic of the warning.
    pub(super) warnings: BTreeMap<String, Setback>,
    /// The runs in which a node has become leader.
    pub(super) runs_with_failover: u64,
    /// Tests that could not be run, in the same way.
    pub(super) errors: BTreeMap<String, Setback>,
    /// Runs that did not recover, in a test that does not count that.
    pub(super) not_recovered: BTreeMap<String, Setback>,
    /// Set if a node has given up in a run that cannot tell why.
    #[serde(skip)]
    pub(super) has_excused_run: bool,
    /// The requests of a whole API that have succeeded.
    #[serde(skip)]
    pub(super) requests: BTreeSet<String>,
    #[serde(skip)]
    reached: BTreeSet<Cue>,
    /// For each of the last runs, whether it has shown a new feature.
    #[serde(skip)]
    recent: VecDeque<bool>,
}

/// Runs that went wrong in one way.
#[derive(Serialize, Deserialize)]
pub(super) struct Setback {
    pub(super) runs: u64,
    /// The reason of the first.
    pub(super) example: String,
    /// The folder of the first, if it was kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) run: Option<String>,
}

/// What is left for further searches.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Outlook {
    pub(super) left_out: Vec<LeftOut>,
    pub(super) workloads_not_checked: Vec<String>,
    /// The requests of the system's API that no client has sent with success, if a workload draws from all of them.
    pub(super) requests_not_sent: Vec<String>,
    pub(super) faults_not_injected: Vec<String>,
    pub(super) failpoints_not_reached: Vec<String>,
    /// Cues that nodes have shown, but at which no fault began.
    pub(super) cues_not_hit: Vec<String>,
    /// The number of sites that the runs without a finding have reached, over these runs.
    pub(super) curve: Vec<CurvePoint>,
    pub(super) programs: Vec<ProgramReport>,
    /// The runs of all searches with this corpus.
    pub(super) corpus_runs: u64,
    pub(super) corpus_tests: usize,
    pub(super) features: usize,
    /// An estimate of the features that further runs could show, at least.
    pub(super) unseen_features: u64,
    /// The number of the last runs that were looked at, and of those with a new feature.
    pub(super) recent_runs: usize,
    pub(super) recent_runs_with_news: usize,
    /// Set if the chosen sources have no further tests, so that more time would add nothing.
    pub(super) is_exhausted: bool,
}

impl Coverage {
    pub(super) fn add(&mut self, essence: &Essence, is_new: bool) {
        self.runs += 1;
        self.operations += essence.acknowledged;
        self.cluster_seconds += essence.length.as_secs_f64();

        self.recent.push_front(is_new);
        self.recent.truncate(RECENT_RUNS);
        for cue in essence.samples.iter().flat_map(|sample| &sample.cues).filter(|cue| matches!(cue, Cue::Point(_))) {
            self.reached.insert(cue.clone());
        }

        self.runs_with_failover += u64::from(essence.leader_changes > 0);
        for warning in &essence.warnings {
            let first = || Setback::like(warning.sentence.clone());
            self.warnings.entry(warning.topic.clone()).or_insert_with(first).runs += 1;
        }
        if let Some(outage) = &essence.excused_outage {
            Setback::count(&mut self.not_recovered, outage);
        }

        self.has_excused_run |= essence.halt.as_ref().is_some_and(|halt| halt.cause == HaltCause::Handicap);

        // Faults count only in a run that could have shown their effect.
        if let Some(doubt) = &essence.doubt {
            return Setback::count(&mut self.inconclusive, doubt);
        }

        *self.workloads.entry(essence.spec.workload.clone()).or_default() += 1;
        if essence.spec.workload_info().is_some_and(|info| info.whole_api().is_some()) {
            self.requests.extend(essence.behaviour.succeeded.iter().cloned());
        }
        *self.nodes.entry(essence.spec.nodes).or_default() += 1;
        for (name, value) in &essence.spec.parameters {
            *self.parameters.entry(assignment(name, value)).or_default() += 1;
        }

        for fault in essence.schedule.faults.iter().filter(|fault| fault.done.is_some()) {
            *self.faults.entry(fault.drawn.kind().to_string()).or_default() += 1;
            if let Some(cue) = Cue::of(&fault.when) {
                *self.cues.entry(cue.to_string()).or_default() += 1;
            }
        }
    }

    /// Returns the account of the runs with this doubt, if its first has just been added and is worth keeping.
    pub(super) fn new_doubt(&mut self, doubt: &str) -> Option<&mut Setback> {
        let has_room = self.inconclusive.len() <= MAX_KEPT_DOUBTS;
        self.inconclusive.get_mut(&first_words(doubt)).filter(|setback| has_room && setback.runs == 1)
    }

    /// Returns the number of runs whose tests the search has drawn.
    pub(super) fn drawn_runs(&self) -> u64 {
        self.runs - self.measuring_runs
    }

    pub(super) fn add_error(&mut self, failure: &Failure) {
        Setback::count(&mut self.errors, &failure.to_string());
    }

    /// Returns the runs that have proven nothing, by the way in which they have ended.
    pub(super) fn setbacks(&self) -> [(&'static str, &BTreeMap<String, Setback>); 3] {
        [
            ("did not recover, which this test does not count", &self.not_recovered),
            ("inconclusive", &self.inconclusive),
            ("could not be run", &self.errors),
        ]
    }

    pub(super) fn failed_starts(&self) -> u64 {
        self.errors.values().map(|setback| setback.runs).sum()
    }

    /// Returns what is left, given what the search knows and what its sources have left out.
    pub(super) fn outlook(&self, known: &Knowledge, left_out: Vec<LeftOut>) -> Outlook {
        let Knowledge { space, cues, corpus, .. } = known;
        let kinds = space.kinds().into_iter().map(|kind| kind.to_string());
        let failpoints = space.system.replica.map(points).unwrap_or_default().into_iter();
        let not_reached = failpoints.filter(|point| !self.reached.contains(&Cue::Point(*point)));
        let requests = space.api_workload().and_then(|info| info.whole_api()).unwrap_or_default().into_iter();

        Outlook {
            left_out: space.left_out.iter().cloned().chain(left_out).chain(known.missing_functions()).collect(),
            workloads_not_checked: space
                .workloads
                .iter()
                .filter(|it| !self.workloads.contains_key(*it))
                .cloned()
                .collect(),
            requests_not_sent: requests.filter(|name| !self.requests.contains(*name)).map(str::to_owned).collect(),
            faults_not_injected: kinds.filter(|kind| !self.faults.contains_key(kind)).collect(),
            failpoints_not_reached: not_reached.map(|point| value_name(&point)).collect(),
            cues_not_hit: cues.all().map(Cue::to_string).filter(|cue| !self.cues.contains_key(cue)).collect(),
            curve: known.sites.curve(),
            programs: known.functions.report(),
            corpus_runs: corpus.runs,
            corpus_tests: corpus.tests(),
            features: corpus.features(),
            unseen_features: corpus.unseen_features(),
            recent_runs: self.recent.len(),
            recent_runs_with_news: self.recent.iter().filter(|is_new| **is_new).count(),
            is_exhausted: false,
        }
    }
}

impl Outlook {
    /// Returns the lists of what was never reached that are not empty, each with its title.
    pub(super) fn gaps(&self) -> Vec<(&'static str, &[String])> {
        let gaps = [
            ("workloads never checked", &self.workloads_not_checked),
            ("requests that no client has sent with success", &self.requests_not_sent),
            ("faults never injected", &self.faults_not_injected),
            ("failpoints never reached", &self.failpoints_not_reached),
            ("cues at which no fault was injected", &self.cues_not_hit),
        ];
        gaps.into_iter().filter(|(_, all)| !all.is_empty()).map(|(title, all)| (title, all.as_slice())).collect()
    }

    /// Returns true if the later half of the runs has added more than a tenth to the sites, and there are more tests.
    pub(super) fn is_still_growing(&self) -> bool {
        let Some(last) = self.curve.last().filter(|_| !self.is_exhausted) else { return false };
        let halfway = self.curve.iter().rfind(|point| 2 * point.runs <= last.runs);
        halfway.is_some_and(|halfway| last.sites > halfway.sites + halfway.sites / 10)
    }
}

impl Setback {
    fn like(example: String) -> Setback {
        Setback { runs: 0, example, run: None }
    }

    fn count(all: &mut BTreeMap<String, Setback>, reason: &str) {
        let example = || brief(reason);
        all.entry(first_words(reason)).or_insert_with(|| Setback::like(example())).runs += 1;
    }
}

/// Spells a parameter with its value as reports do, such as `snapshot-count=5`.
pub(super) fn assignment(name: &str, value: &ParameterValue) -> String {
    format!("{name}={value}")
}
