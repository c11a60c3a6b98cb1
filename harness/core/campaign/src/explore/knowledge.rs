//! What a search has learned of its system from all runs. Its [sources](super::sources) draw their tests by that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::history::Kind;
use grudge_testbed::cluster::Observation;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::{Cue, Cues, Occasion};
use grudge_testbed::nemesis::episodes::{Palette, TimeScale};
use grudge_testbed::spec::TestSpec;

use super::Mechanism;
use super::actions::{FailedAction, KnownActions};
use super::corpus::Corpus;
use super::failover::Failover;
use super::functions::Functions;
use super::measurements::{MeasurementLog, Measurements};
use super::occasions::Sample;
use super::recording::Essence;
use super::sites::ReachedSites;
use super::snapshots::SnapshotIntervals;
use super::space::{LeftOut, SearchSpace};

/// So many runs have to show no function before no more are looked for.
const RUNS_WITHOUT_FUNCTIONS: u64 = 2;

pub(super) struct Knowledge {
    pub(super) space: SearchSpace,
    pub(super) log: MeasurementLog,
    pub(super) failover: Failover,
    snapshots: SnapshotIntervals,
    actions: KnownActions,
    pub(super) cues: Cues,
    /// The cues that the clients of each workload have given.
    operations: BTreeMap<String, Vec<Cue>>,
    /// The kinds of which a single fault has been enough for a failure. Most runs with one would end in the same way.
    pub(super) fatal_kinds: BTreeSet<FaultKind>,
    pub(super) corpus: Corpus,
    pub(super) sites: ReachedSites,
    pub(super) functions: Functions,
    without: Vec<Mechanism>,
    /// The time limit of the search.
    budget: Duration,
}

impl Knowledge {
    /// Begins with what earlier searches have learned.
    pub(super) fn new(space: SearchSpace, corpus: Corpus, without: &[Mechanism], budget: Duration) -> Knowledge {
        let mut cues = Cues::default();
        let can_see_connections = space.world.can_observe(Observation::Connection, &space.base().system);
        if space.fewest_nodes() > 1
            && can_see_connections
            && !space.sees_messages()
            && !without.contains(&Mechanism::Cues)
        {
            // No run records connections, but a node that comes back has to make them.
            cues.learn(Occasion::Restart, [&Cue::Observed(Observation::Connection)]);
        }

        let mut log = MeasurementLog::default();
        log.add(corpus.measurements(&space).unwrap_or_default());

        Knowledge {
            failover: Failover::default(),
            snapshots: SnapshotIntervals::default(),
            actions: KnownActions::default(),
            operations: BTreeMap::new(),
            fatal_kinds: BTreeSet::new(),
            sites: ReachedSites::default(),
            functions: Functions::default(),
            without: without.to_vec(),
            space,
            log,
            cues,
            corpus,
            budget,
        }
    }

    pub(super) fn uses(&self, mechanism: Mechanism) -> bool {
        !self.without.contains(&mechanism)
    }

    /// Returns the reason why a search of programs knows no function, unless the user has switched that off.
    pub(super) fn missing_functions(&self) -> Option<LeftOut> {
        if !self.uses(Mechanism::Feedback) || !self.functions.is_empty() {
            return None;
        }

        let why = self.space.world.why_no_functions()?;
        Some(LeftOut { what: vec!["functions".to_owned()], why: why.to_owned() })
    }

    /// Returns false once the programs have turned out to be interpreters, or to fail with breakpoints.
    pub(super) fn records_functions(&self) -> bool {
        let is_early = self.sites.latest_point().runs < RUNS_WITHOUT_FUNCTIONS;
        self.uses(Mechanism::Feedback) && (is_early || !self.functions.is_empty())
    }

    pub(super) fn scale(&self) -> TimeScale {
        self.log.medians().scale(self.space.base())
    }

    /// Returns all that the episodes of a test can be drawn from.
    pub(super) fn palette(&self, spec: &TestSpec) -> Palette<'_> {
        // The parameters of a test may change how often it takes snapshots.
        let usual = self.scale();
        let scale = TimeScale { snapshot_every: self.snapshots.of(spec).or(usual.snapshot_every), ..usual };

        let operations = self.operations.get(&spec.workload).map_or(&[][..], Vec::as_slice);
        Palette { operations, ..self.space.palette(spec, scale, &self.cues) }
    }

    /// Returns the length of a run with several episodes.
    pub(super) fn length(&self, spec: &TestSpec) -> Duration {
        let usual = || self.space.effort.usual_length(self.scale().recovery()).min(self.longest(spec));
        self.space.given_time().unwrap_or_else(usual)
    }

    /// Returns the limit for the length of any run.
    pub(super) fn longest(&self, spec: &TestSpec) -> Duration {
        let affordable = || self.space.effort.longest(spec.rate, self.scale().recovery(), self.budget);
        self.space.given_time().unwrap_or_else(affordable)
    }

    /// Returns the limit for the length of a run that hardly has any operations.
    pub(super) fn longest_idle(&self) -> Duration {
        self.space.given_time().unwrap_or_else(|| self.space.effort.longest_idle(self.budget))
    }

    /// Learns what the nodes of a run have done. Returns true if it has reached a new site.
    pub(super) fn learn(&mut self, essence: &mut Essence) -> bool {
        self.learn_times(essence);
        self.learn_cues(&essence.samples);
        self.learn_operations(essence);
        self.learn_actions(essence);
        self.learn_workers(essence);
        self.learn_fatal_kind(essence);
        self.learn_sites(essence)
    }

    fn learn_times(&mut self, essence: &Essence) {
        let deposition = self.space.deposition();
        for recovery in &essence.recoveries {
            self.log.add(recovery.measurements(deposition.as_ref()));
        }

        // Without a leader that says so, an election that is not seen means nothing.
        if !self.space.has_leader_by_traffic {
            self.failover.learn(essence, deposition.as_ref(), &self.space.system);
        }

        self.snapshots.add(&essence.spec, essence.snapshot_every);
        self.log.add(Measurements { snapshot_every: self.snapshots.of(self.space.base()), ..Measurements::default() });
    }

    /// Learns on which occasions the nodes of a run have shown which cues.
    fn learn_cues(&mut self, samples: &[Sample]) {
        if !self.uses(Mechanism::Cues) {
            return;
        }

        let uses_inside = self.uses(Mechanism::Failpoints);
        let is_usable = |cue: &&Cue| match cue {
            // A replica that is built on Raft reports its failpoints, but cannot be stopped there.
            Cue::Point(point) => uses_inside && Some(point.protocol()) == self.space.system.replica,
            Cue::Observed(Observation::Sent(_) | Observation::Received(_)) => uses_inside,
            Cue::Observed(Observation::Role(_)) => self.space.can_ask_for_leader() || !self.space.system.is_maelstrom(),
            Cue::Observed(_) | Cue::File(..) => true,
        };

        for Sample { occasion, cues } in samples {
            self.cues.learn(*occasion, cues.iter().filter(is_usable));
        }
    }

    /// Makes cues of the invocation and the success of each operation that a run has had.
    fn learn_operations(&mut self, essence: &Essence) {
        if !self.uses(Mechanism::Cues) {
            return;
        }

        let known = self.operations.entry(essence.spec.workload.clone()).or_default();
        for name in &essence.behaviour.succeeded {
            known
                .extend([Kind::Invoke, Kind::Ok].map(|kind| Cue::Observed(Observation::Operation(kind, name.clone()))));
        }
        known.sort();
        known.dedup();
    }

    fn learn_actions(&mut self, essence: &Essence) {
        self.actions.note_successes(&essence.schedule);

        // No action works on a cluster that is broken.
        let failed = essence.failed_action.as_ref().filter(|_| essence.symptoms.is_empty());
        let Some(FailedAction { name, error }) = failed.filter(|it| self.actions.note_failure(it)) else { return };

        tracing::warn!("the action `{name}` has failed without any other fault: {error}");
        self.space.remove_action(name, &format!("it has not worked within the system's `patience`: {error}"));
    }

    /// Gives later tests fewer workers if these have kept every fault from being injected. They may have taken all
    /// connections of the nodes, and left none for the request that finds the leader.
    fn learn_workers(&mut self, essence: &Essence) {
        let faults = &essence.schedule.faults;
        if !faults.is_empty() && faults.iter().all(|fault| fault.done.is_none()) && essence.halt.is_none() {
            self.space.give_up_many_workers(&essence.spec);
        }
    }

    fn learn_fatal_kind(&mut self, essence: &Essence) {
        if let [only] = &essence.spec.script[..]
            && !essence.symptoms.is_empty()
        {
            self.fatal_kinds.insert(only.fault.kind());
        }
    }

    fn learn_sites(&mut self, essence: &mut Essence) -> bool {
        self.functions.add(std::mem::take(&mut essence.functions));

        if self.uses(Mechanism::Feedback) {
            let injected = essence.schedule.faults.iter().filter(|fault| fault.done.is_some());
            self.cues.note_hits(injected.filter_map(|fault| Cue::of(&fault.when)));
        }

        // What follows a failure is new mostly because of that.
        essence.symptoms.is_empty() && self.sites.absorb(&essence.behaviour.sites)
    }
}
