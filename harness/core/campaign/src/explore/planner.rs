//! Draws the next test of a search: a new one, or a variation of a test of the corpus.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum;
use grudge_checkers::history::Kind;
use grudge_testbed::cluster::Observation;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::{Cue, Cues, Occasion};
use grudge_testbed::nemesis::episodes::{self, Drill, Palette, Tempo, TimeScale};
use grudge_testbed::nemesis::{FaultSelector, FaultSet, Step, TimeRange, Trigger};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::actions::{FailedAction, KnownActions};
use super::chance::{Chance, draw_seed};
use super::corpus::{Corpus, Entry};
use super::drawn_test::DrawnTest;
use super::feedback::{Feedback, Lead};
use super::functions::Functions;
use super::measurements::MeasurementLog;
use super::occasions::Sample;
use super::recording::Essence;
use super::recovery::Recovery;
use super::scouts::{self, Scouts};
use super::snapshots::SnapshotIntervals;
use super::space::{LeftOut, SearchSpace};
use super::tour::{StationId, Tour, Visit};
use super::tour_point::TourFaults;
use super::workload_choice::WorkloadChoice;
use crate::suite::shard::Shard;

/// A crash can lose only what was done just before it, and the next write of a key hides that. At this rate, some twenty
/// operations fall into the time for which a call is held.
const MIN_RATE_AT_CRASH_POINTS: f64 = 70.0;
/// Every second test is for the tour until all its points have had their turn, or every third in a search of front
/// ends. After that, so many others come in between.
const TESTS_BETWEEN_LATER_LEGS: u32 = 7;
/// A script is longer than its run by one in so many parts, since cues may come sooner than estimated.
const SPARE_SCRIPT_PART: u32 = 4;
/// No episode is added to a script of so many steps, however long its run is and however short they are.
const MAX_STEPS: usize = 1_000;

/// Tests that are variations. Most are new, since a variation only goes on from a moment that is known.
const VARIATION: Chance = Chance::new(1, 4);
/// Tests that follow a lead, as long as there is one to a rare site.
const LEAD: Chance = Chance::new(1, 4);
/// Episodes of such a test that repeat the one of its lead. The others bring the cluster into new states.
const EPISODE_OF_LEAD: Chance = Chance::new(1, 2);
/// So many runs have to show no function before no more are looked for. The first ones have no breakpoints.
const RUNS_WITHOUT_FUNCTIONS: u64 = 3;
/// New tests that have the faults of `grudge test`, so that the search misses nothing that those find soon.
const USUAL_FAULTS: Chance = Chance::new(1, 12);

/// Runs that have a fault of which the patterns of episodes are made. Few episodes can do without these.
const BASIC_FAULT: Chance = Chance::new(3, 4);
/// Runs that have one of the other faults. Leaving most of them out lets the rest meet more often.
const FURTHER_FAULT: Chance = Chance::new(1, 4);

/// Runs of a main workload whose faults follow each other fast. They test replication, and so its recoveries.
const FAST_WITH_MAIN_WORKLOAD: Chance = Chance::new(5, 6);
/// The same for the other workloads. They mostly test what is built on replication, such as sessions and leases.
const FAST_WITH_OTHER_WORKLOAD: Chance = Chance::new(1, 6);
/// The same for the only workload of a search, which has to serve both purposes.
const FAST_WITH_ONLY_WORKLOAD: Chance = Chance::new(2, 6);

/// A part of the search that can be switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mechanism {
    /// Other workloads, nodes, rates, keys, sizes and parameters than the usual ones
    Settings,
    /// Short faults that overlap, in place of faults of 2 to 5 seconds
    Episodes,
    /// Faults at things that nodes do
    Cues,
    /// The cues that only the built-in replicas have: failpoints and messages
    Failpoints,
    /// Variations of the episodes that have led to a rare moment
    Variations,
    /// A crash at every call on files in turn
    CrashPoints,
    /// The loss, delay and repetition of every type of messages in turn
    Messages,
    /// More runs for what the code has seldom reached, and faults at the cues that have had none
    Feedback,
    /// The runs of a built-in replica as a program, between those of its state machine
    FrontEnds,
}

/// Returns true if a part of the tour is on, and all that it is made of.
fn has_in_tour(part: Mechanism, without: &[Mechanism]) -> bool {
    [Mechanism::Episodes, Mechanism::Cues, part].iter().all(|it| !without.contains(it))
}

/// Returns true for a test of a failure detector. That is judged by long kills that come alone, which only the usual
/// faults provide.
fn detects_failures(spec: &TestSpec) -> bool {
    spec.workload_info().is_some_and(|info| info.detection_time(spec.nodes).is_some())
}

/// A test, with the points of the tour that it is meant for.
pub(super) struct Plan {
    pub(super) spec: TestSpec,
    pub(super) visits: Vec<Visit>,
}

/// The source of a search's tests.
pub(super) struct Planner {
    pub(super) space: SearchSpace,
    pub(super) log: MeasurementLog,
    snapshots: SnapshotIntervals,
    actions: KnownActions,
    pub(super) cues: Cues,
    /// The cues that the clients of each workload have given.
    operations: BTreeMap<String, Vec<Cue>>,
    pub(super) corpus: Corpus,
    pub(super) feedback: Feedback,
    pub(super) functions: Functions,
    without: Vec<Mechanism>,
    pub(super) tour: Tour,
    /// The number of tests since the last one of the tour.
    since_tour: u32,
    /// The time limit of the search.
    budget: Duration,
    /// The tests that come before all others, the first one last: those that failed in earlier searches, the first scouts,
    /// and rehearsals.
    prepared: Vec<TestSpec>,
    scouts: Scouts,
    workloads: WorkloadChoice,
    /// The number of tests of the tour so far.
    legs: u64,
    rng: ChaCha8Rng,
}

impl Planner {
    /// Creates a planner for a search with this time limit.
    pub(super) fn new(
        space: SearchSpace,
        log: MeasurementLog,
        corpus: Corpus,
        without: &[Mechanism],
        budget: Duration,
        shard: Shard,
    ) -> Planner {
        let mut cues = Cues::default();
        let has_connections = space.fewest_nodes() > 1 && space.world.can_observe(Observation::Connection);
        if has_connections && !without.contains(&Mechanism::Cues) {
            // No run records connections, but a node that comes back has to make them.
            cues.learn(Occasion::Restart, [&Cue::Observed(Observation::Connection)]);
        }

        let crashes = if has_in_tour(Mechanism::CrashPoints, without) { space.crashes_at_calls() } else { Vec::new() };
        let effects = if has_in_tour(Mechanism::Messages, without) { space.message_effects() } else { Vec::new() };
        let has_quorums =
            space.system.roles.are_nodes_equal() && space.fewest_nodes() >= 3 && space.fewest_nodes() % 2 == 1;
        let errors = if crashes.is_empty() { Vec::new() } else { space.errors_at_calls() };

        let mut rng = ChaCha8Rng::seed_from_u64(space.base().seed);
        let mut prepared = Vec::new();
        let mut scouts = Scouts::default();
        if !crashes.is_empty() {
            let scale = log.medians().scale(space.base());
            let rehearsals = scouts::rehearsals(&space).into_iter();
            prepared.extend(rehearsals.filter_map(|drill| scouts::of_drill(drill, &space, scale, &mut rng)));
            prepared.reverse();

            if !without.contains(&Mechanism::Settings) {
                scouts = Scouts::new(&space, scale, &mut rng);
                prepared.extend(scouts.take_first());
            }
        }

        let failures = corpus.failures.iter().rev().filter(|test| test.fits(&space));
        prepared.extend(failures.map(|test| test.to_spec(&space)));

        Planner {
            workloads: WorkloadChoice::new(&space, shard, &mut rng),
            prepared,
            scouts,
            legs: 0,
            snapshots: SnapshotIntervals::default(),
            actions: KnownActions::default(),
            operations: BTreeMap::new(),
            feedback: Feedback::default(),
            functions: Functions::default(),
            tour: Tour::new(TourFaults { crashes, errors, has_quorums, effects }, shard, corpus.tour.clone()),
            since_tour: TESTS_BETWEEN_LATER_LEGS,
            budget,
            rng,
            without: without.to_vec(),
            space,
            log,
            cues,
            corpus,
        }
    }

    fn uses(&self, mechanism: Mechanism) -> bool {
        !self.without.contains(&mechanism)
    }

    /// Returns the reason why the search has no crash points, unless its world or its user rules them out.
    pub(super) fn missing_crash_points(&self) -> Option<LeftOut> {
        if !self.space.world.can_record_files() || !has_in_tour(Mechanism::CrashPoints, &self.without) {
            return None;
        }

        let why = if self.space.crashes_at_calls().is_empty() {
            "they need the fault `kill` or `power` without a target"
        } else if !self.tour.has_calls() {
            "no call on files was seen twice; on real processes, seeing them needs FUSE"
        } else {
            return None;
        };
        Some(LeftOut { what: vec!["crash points".to_owned()], why: why.to_owned() })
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
        let is_early = self.feedback.latest_point().runs < RUNS_WITHOUT_FUNCTIONS;
        self.uses(Mechanism::Feedback) && (is_early || !self.functions.is_empty())
    }

    pub(super) fn scale(&self) -> TimeScale {
        self.log.medians().scale(self.space.base())
    }

    /// Returns the scale of a test, whose parameters may change how often it takes snapshots.
    fn scale_of(&self, spec: &TestSpec) -> TimeScale {
        let usual = self.scale();
        TimeScale { snapshot_every: self.snapshots.of(spec).or(usual.snapshot_every), ..usual }
    }

    /// Corrects the system's times by those of a run.
    pub(super) fn correct_times(&mut self, recoveries: &[Recovery]) {
        if !self.space.effort.refines_measurements {
            return;
        }

        let deposition = self.space.deposition();
        for recovery in recoveries {
            self.log.add(recovery.measurements(deposition.as_ref()));
        }
    }

    /// Learns what the nodes of a run have done.
    pub(super) fn learn(&mut self, essence: &mut Essence) {
        self.learn_cues(&essence.samples);
        self.learn_operations(essence);
        self.learn_sites(essence);
        self.learn_actions(essence);
        self.learn_workers(essence);
        self.snapshots.add(&essence.spec, essence.snapshot_every);

        // One node decides a quorum soonest in the smallest cluster. Some messages are sent only in a larger one.
        let settings = DrawnTest::settings_of(&essence.spec);
        let smallest = settings.clone().with_nodes(self.space.fewest_nodes());

        for mut seen in std::mem::take(&mut essence.sightings) {
            if seen.place.is_call() {
                // Its steps may name nodes that the smallest cluster lacks.
                if settings != smallest {
                    seen.approach = None;
                }

                // The earlier steps lead to the same state again only if their run repeats.
                if seen.approach.is_none() || !self.space.world.repeats_exactly() {
                    seen.prelude = None;
                }
                self.tour.learn(seen, &smallest);
            } else if !detects_failures(&essence.spec) {
                self.tour.learn(seen, &settings);
            }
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

        if self.space.remove_action(name, &format!("it has not worked within the system's `patience`: {error}"))
            && self.tour.has_calls()
        {
            // It may have kept the other actions from being rehearsed.
            self.prepared.extend(scouts::of_drill(Drill::Maintenance, &self.space, self.scale(), &mut self.rng));
        }
    }

    /// Repeats the drill of depositions with fewer workers if they have kept every fault from being injected. They may
    /// have taken all connections of the nodes, and left none for the request that finds the leader.
    fn learn_workers(&mut self, essence: &Essence) {
        let faults = &essence.schedule.faults;
        let has_missed_all = !faults.is_empty() && faults.iter().all(|fault| fault.done.is_none());

        if has_missed_all && essence.halt.is_none() && self.space.give_up_many_workers(&essence.spec) {
            self.prepared.extend(scouts::of_drill(Drill::Depositions, &self.space, self.scale(), &mut self.rng));
        }
    }

    fn learn_sites(&mut self, essence: &mut Essence) {
        self.functions.add(std::mem::take(&mut essence.functions));

        // The leads of a failing test would mostly fail again, and crowd out the search for other defects.
        if essence.symptoms.is_empty() {
            self.feedback.absorb(&essence.behaviour.sites, &essence.spec, &essence.schedule);
        }

        if self.uses(Mechanism::Feedback) {
            let injected = essence.schedule.faults.iter().filter(|fault| fault.done.is_some());
            self.cues.note_hits(injected.filter_map(|fault| Cue::of(&fault.when)));
        }
    }

    /// Adds the measurements, and how far the tour has got, to the corpus, for the next search.
    pub(super) fn update_corpus(&mut self) {
        self.corpus.tour.extend(self.tour.attempts());
        if self.space.effort.refines_measurements {
            self.corpus.keep_measurements(&self.space, self.log.medians());
        }
    }

    /// Learns on which occasions the nodes of a run have shown which cues.
    fn learn_cues(&mut self, samples: &[Sample]) {
        let is_inside =
            |cue: &Cue| matches!(cue, Cue::Point(_) | Cue::Observed(Observation::Sent(_) | Observation::Received(_)));
        let uses_cues = self.uses(Mechanism::Cues);
        let uses_inside = self.uses(Mechanism::Failpoints);

        // A replica that is built on Raft reports its failpoints, but cannot be stopped there.
        let replica = self.space.system.replica;
        let is_foreign = |cue: &Cue| matches!(cue, Cue::Point(point) if Some(point.protocol()) != replica);
        let is_usable = |cue: &&Cue| (uses_inside || !is_inside(cue)) && !is_foreign(cue);

        for Sample { occasion, cues } in samples.iter().filter(|_| uses_cues) {
            self.cues.learn(*occasion, cues.iter().filter(is_usable));
        }
    }

    pub(super) fn next(&mut self) -> Plan {
        if let Some(spec) = self.prepared.pop() {
            return Plan { spec, visits: Vec::new() };
        }

        let pause = match self.tour.has_open_points() {
            true => 1 + u32::from(self.space.is_of_front_ends()),
            false => TESTS_BETWEEN_LATER_LEGS,
        };
        if self.since_tour >= pause
            && let Some(plan) = self.leg_of_tour()
        {
            self.since_tour = 0;
            return plan;
        }

        self.since_tour = self.since_tour.saturating_add(1);
        let spec = self.scouts.next(&self.space, self.scale(), &mut self.rng).or_else(|| self.follow_lead());
        Plan { spec: spec.unwrap_or_else(|| self.fresh_or_variation()), visits: Vec::new() }
    }

    /// Draws a test for the most urgent points of the tour, with the settings under which their places were seen.
    fn leg_of_tour(&mut self) -> Option<Plan> {
        let (settings, mut stations) = self.tour.next_leg()?;
        if let Some(plan) = self.leg_after_prelude(stations[0]) {
            return Some(plan);
        }
        stations.retain(|station| self.tour.prelude(*station).is_none());

        let record_files = self.tour.has_calls() || self.space.base().record_files;
        let mut spec = TestSpec { seed: self.next_seed(), record_files, ..settings.to_spec(&self.space) };

        // A workload that shows each loss makes no garbage, and so no calls that remove any.
        self.legs += 1;
        if self.tour.has_calls() && self.legs.is_multiple_of(2) {
            spec = self.space.showing_each_loss(spec);
        }

        let length = self.length(&spec);
        let palette = self.space.palette(&spec, self.scale_of(&spec), &self.cues);
        let mut visits = Vec::new();

        for station in stations {
            let mut episode = self.tour.episode(station, palette, &mut self.rng);
            if visits.is_empty() {
                // A node that has stored nothing yet can lose nothing.
                if let Trigger::Calm(wait) = &mut episode[0].when {
                    *wait = Duration::from_secs(palette.scale.recovery().as_secs() + 1).max(*wait);
                }
            } else if palette.length(&spec.script) + palette.length(&episode) > length {
                break;
            }

            visits.push(self.tour.set_out(station, spec.script.len()..spec.script.len() + episode.len()));
            spec.script.extend(episode);
        }

        if self.tour.has_calls() && !self.space.is_fixed() {
            spec.rate = spec.rate.map(|rate| rate.max(MIN_RATE_AT_CRASH_POINTS));
        }

        let estimate = palette.length(&spec.script);
        Some(Plan { spec: self.space.fitted_to_script(spec, estimate), visits })
    }

    /// Draws the test for a point that only the repetition of an earlier run is sure to reach, if it is such a point.
    fn leg_after_prelude(&mut self, station: StationId) -> Option<Plan> {
        let mut spec = self.tour.prelude(station)?.clone();
        let palette = self.space.palette(&spec, self.scale_of(&spec), &self.cues);

        let first = spec.script.len();
        spec.script.extend(self.tour.episode(station, palette, &mut self.rng));
        let visits = vec![self.tour.set_out(station, first..spec.script.len())];

        let estimate = palette.length(&spec.script);
        Some(Plan { spec: self.space.fitted_to_script(spec, estimate), visits })
    }

    /// Returns the length of a run with episodes.
    fn length(&self, spec: &TestSpec) -> Duration {
        if let Some(given) = self.space.given_time() {
            return given;
        }
        self.space.effort.usual_length(self.scale().recovery()).min(self.longest(spec))
    }

    /// Returns the limit for the length of any run.
    fn longest(&self, spec: &TestSpec) -> Duration {
        if let Some(given) = self.space.given_time() {
            return given;
        }
        self.space.effort.longest(spec.rate, self.scale().recovery(), self.budget)
    }

    /// Draws a test with the settings of a lead, in which its episode recurs among new ones.
    fn follow_lead(&mut self) -> Option<TestSpec> {
        let has_leads = self.space.effort.follows_leads && self.uses(Mechanism::Feedback);
        if !has_leads || !self.uses(Mechanism::Episodes) || !LEAD.draw(&mut self.rng) {
            return None;
        }

        let space = &self.space;
        let fits = |lead: &Lead| lead.settings.fits(space) && space.allows_script(&lead.episode);

        let Lead { settings, episode, .. } = self.feedback.choose(fits)?;
        let spec = self.test_with(&settings);
        if detects_failures(&spec) {
            return None;
        }

        Some(self.fill(spec, |palette, rng| match !episode.is_empty() && EPISODE_OF_LEAD.draw(rng) {
            true => episode.clone(),
            false => palette.episode(rng),
        }))
    }

    /// Returns a test with these settings and a new seed, which is ready for episodes.
    fn test_with(&mut self, settings: &DrawnTest) -> TestSpec {
        let spec = TestSpec { seed: self.next_seed(), ..settings.to_spec(&self.space) };
        TestSpec { time: SignedDuration::try_from(self.length(&spec)).unwrap_or_default(), ..spec }
    }

    fn fresh_or_variation(&mut self) -> TestSpec {
        if !self.uses(Mechanism::Variations) || !VARIATION.draw(&mut self.rng) {
            return self.fresh();
        }

        let fits = |Entry { test, approach, .. }: &Entry| {
            let mut cues = approach.steps.iter().flat_map(Step::triggers).filter_map(Cue::of);
            let is_known = |cue: Cue| self.cues.has(&cue) || matches!(cue, Cue::Observed(Observation::Operation(..)));
            let can_wait = self.cues.has(&approach.cue) && cues.all(is_known);
            approach.is_whole() && can_wait && self.space.allows_script(&approach.steps) && test.fits(&self.space)
        };
        match self.corpus.choose(fits, &mut self.rng) {
            Some(entry) => self.variation(&entry),
            None => self.fresh(),
        }
    }

    fn fresh(&mut self) -> TestSpec {
        // Half of the tests with the usual faults have the usual settings, too.
        let is_usual = USUAL_FAULTS.draw(&mut self.rng);
        let is_plain = !self.uses(Mechanism::Settings) || (is_usual && self.rng.random());

        let mut spec = self.space.plain_test();
        if !is_plain {
            let has_crash_points = self.tour.has_calls() && self.tour.has_open_points();
            let workload = self.workloads.next(&self.space, has_crash_points, &mut self.corpus.turns, &mut self.rng);
            spec = self.space.draw_settings(workload, self.scale(), &mut self.rng);
        }
        spec.seed = self.next_seed();

        if is_usual || detects_failures(&spec) || !self.uses(Mechanism::Episodes) {
            let longest = SignedDuration::try_from(self.longest(&spec)).unwrap_or(spec.time);
            return self.with_usual_faults(TestSpec { time: spec.time.min(longest), ..spec });
        }

        spec.time = SignedDuration::try_from(self.length(&spec)).unwrap_or(spec.time);
        self.fill(spec, |palette, rng| palette.episode(rng))
    }

    /// Gives a test the random faults of `grudge test`.
    fn with_usual_faults(&self, spec: TestSpec) -> TestSpec {
        let all = self.space.world.faults(&FaultSet::All, &self.space.base().system).into_iter();
        let at_moments = all.filter(|selector| match selector {
            FaultSelector::AtFailpoint(kind, _) => {
                self.uses(Mechanism::Failpoints) && self.space.faults.contains(&FaultSelector::Any(*kind))
            }
            _ => false,
        });
        let faults = self.space.faults.iter().cloned().chain(at_moments).collect();

        // The usual faults have episodes, too, unless their duration is given.
        let mut fault_hold = spec.fault_hold;
        if !self.uses(Mechanism::Episodes) {
            fault_hold.get_or_insert(TimeRange::USUAL_HOLD);
        }
        TestSpec { faults, fault_hold, ..spec }
    }

    /// Repeats the episode that has led to a moment, each time with other faults from there on.
    fn variation(&mut self, entry: &Entry) -> TestSpec {
        let spec = self.test_with(&entry.test);
        self.fill(spec, |palette, rng| palette.sequel(&entry.approach, rng))
    }

    /// Gives a test episodes until they outlast the run.
    fn fill(&mut self, spec: TestSpec, draw: impl Fn(Palette<'_>, &mut ChaCha8Rng) -> Vec<Step>) -> TestSpec {
        let faults = self.swarm();
        let tempo = self.tempo(&spec);
        let operations = self.operations.get(&spec.workload).map_or(&[][..], Vec::as_slice);
        let palette = Palette {
            faults: &faults,
            tempo,
            operations,
            ..self.space.palette(&spec, self.scale_of(&spec), &self.cues)
        };

        let time = spec.time.unsigned_abs();
        let mut script = Vec::new();
        while palette.length(&script) < time + time / SPARE_SCRIPT_PART && script.len() < MAX_STEPS {
            script.extend(draw(palette, &mut self.rng));
        }

        let has_disks = self.space.has(FaultKind::Disk) || self.space.has(FaultKind::Power);
        let waits_for_files = self.cues.all().any(|cue| matches!(cue, Cue::File(..)));
        let record_files = spec.record_files || self.space.world.can_record_files() && (has_disks || waits_for_files);
        TestSpec { script, record_files, ..spec }
    }

    /// Draws the faults of one run. Leaving some out lets the others meet more often: Groce et al., "Swarm Testing",
    /// 2012.
    fn swarm(&mut self) -> Vec<FaultSelector> {
        let mut faults = Vec::new();
        for selector in &self.space.faults {
            let chance = if episodes::is_basic(selector.kind()) { BASIC_FAULT } else { FURTHER_FAULT };
            if chance.draw(&mut self.rng) {
                faults.push(selector.clone());
            }
        }

        if faults.is_empty() { self.space.faults.clone() } else { faults }
    }

    /// Draws the tempo of one run.
    fn tempo(&mut self, spec: &TestSpec) -> Tempo {
        let fast = if self.space.workloads.len() == 1 {
            FAST_WITH_ONLY_WORKLOAD
        } else if self.space.main_workloads().contains(&spec.workload) {
            FAST_WITH_MAIN_WORKLOAD
        } else {
            FAST_WITH_OTHER_WORKLOAD
        };
        if fast.draw(&mut self.rng) { Tempo::Fast } else { Tempo::Slow }
    }

    pub(super) fn next_seed(&mut self) -> u64 {
        draw_seed(&mut self.rng)
    }
}
