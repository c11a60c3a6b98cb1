//! Random faults: a sequence of steps that depends on a seed only.
//!
//! Most steps begin in a healthy system: one fault or two, then recovery. A fault at a failpoint is drawn together with
//! one that makes nodes reach it: the leader is hit, and so is the node that reaches the failpoint in the election or
//! recovery that follows. Now and then comes an [episode](super::episodes) of short faults that overlap.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use grudge_cluster::cluster::FileStop;
use grudge_cluster::fault::targets::{KnownRoles, Targets};
use grudge_cluster::fault::{Fault, FaultKind, KillFault};
use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_system::LeaderDiscovery;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::episodes::{Outline, UnmeasuredEpisodes};
use super::fault_set::points;
use super::{FailpointStop, FaultSelector, Step, TimeRange, Trigger};

/// The pause between two steps, in milliseconds: long enough for clients to see a healthy system again.
const GAP: Range<u64> = TimeRange::USUAL_GAP.milliseconds();
/// Duration of a fault, in milliseconds.
const HOLD: Range<u64> = TimeRange::USUAL_HOLD.milliseconds();
/// Time from the first fault of a step to the second, in milliseconds.
const DELAY: Range<u64> = 200..2_000;
/// The time for which a kill outlasts the limit for its detection, so that views are read meanwhile.
const DETECTION_MARGIN: Duration = Duration::from_millis(1_500);

/// The number of faults of the list that come before each episode.
const DRAWS_PER_EPISODE: u32 = 3;

/// Share of the steps with a second fault of another kind.
const SECOND_FAULT_SHARE: f64 = 0.3;
/// Time for which a failpoint is armed after the fault that should make a node reach it, in milliseconds.
const ARM_WINDOW: Range<u64> = 4_000..8_000;
/// Share of the failpoints at which a node is hit on its second visit.
const SECOND_VISIT_SHARE: f64 = 0.2;

/// The number of the file operation at which a node is hit.
const CALLS: Range<u64> = 1..4;

/// Returns true if nodes reach this failpoint after every loss of a leader, or under any load. The others are reached
/// only if leases expire or a node was away for long; faults there must be named.
fn is_common(point: Failpoint) -> bool {
    !matches!(
        point,
        Failpoint::LeaseOver | Failpoint::RaftSnapshotInstalled | Failpoint::ZabSnapInstalled | Failpoint::ZabTruncated
    )
}

/// Returns true for kills that wait for no trigger.
fn is_kill(selector: &FaultSelector) -> bool {
    selector.kind() == FaultKind::Kill && matches!(selector, FaultSelector::Any(_) | FaultSelector::On(_))
}

/// An endless sequence of random steps.
pub struct FaultGenerator {
    faults: Vec<FaultSelector>,
    roles: KnownRoles,
    /// The failpoints for `kill@point`.
    points: Vec<Failpoint>,
    /// The pause between two steps and the duration of a fault, in milliseconds.
    gap: Range<u64>,
    hold: Range<u64>,
    is_hold_given: bool,
    /// The least duration of a kill, if the workload checks that it is detected.
    detection: Option<Duration>,
    has_drawn: bool,
    episodes: Option<UnmeasuredEpisodes>,
    /// The number of faults of the list that were drawn since the last episode.
    since_episode: u32,
    /// The rest of this round: each fault is drawn once before one is drawn again.
    round: Vec<FaultSelector>,
    /// Steps that were drawn together with one that was returned.
    drawn: VecDeque<Step>,
    rng: ChaCha8Rng,
}

impl FaultGenerator {
    /// Draws from these faults, for replicas of a protocol (none: an external system without failpoints). The same seed
    /// and faults give the same steps.
    pub fn new(
        seed: u64,
        faults: &[FaultSelector],
        protocol: Option<ReplicaKind>,
        leaders: LeaderDiscovery,
    ) -> FaultGenerator {
        let points: Vec<Failpoint> =
            protocol.map(points).into_iter().flatten().filter(|point| is_common(*point)).collect();

        let possible =
            |selector: &&FaultSelector| !points.is_empty() || !matches!(selector, FaultSelector::AtFailpoint(..));
        let faults = faults.iter().filter(possible).cloned().collect();

        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(super::PLAN_STREAM);

        let roles = KnownRoles { leader: leaders == LeaderDiscovery::Known, lock_holder: false, nodes: usize::MAX };
        FaultGenerator {
            faults,
            roles,
            points,
            gap: GAP,
            hold: HOLD,
            is_hold_given: false,
            detection: None,
            has_drawn: false,
            episodes: None,
            since_episode: 0,
            round: Vec::new(),
            drawn: VecDeque::new(),
            rng,
        }
    }

    /// Sets whether clients take locks. Only then is the holder of one drawn as a target.
    pub fn with_locks(self, takes_locks: bool) -> FaultGenerator {
        FaultGenerator { roles: KnownRoles { lock_holder: takes_locks, ..self.roles }, ..self }
    }

    /// Sets the size of the cluster. Only targets that fit it are drawn.
    pub fn with_nodes(self, nodes: usize) -> FaultGenerator {
        FaultGenerator { roles: KnownRoles { nodes, ..self.roles }, ..self }
    }

    /// Sets the pause between two steps and the duration of a fault, where they are given.
    pub fn with_times(self, gap: Option<TimeRange>, hold: Option<TimeRange>) -> FaultGenerator {
        let gap = gap.map_or(GAP, TimeRange::milliseconds);
        let is_hold_given = hold.is_some();
        FaultGenerator { gap, hold: hold.map_or(HOLD, TimeRange::milliseconds), is_hold_given, ..self }
    }

    /// Sets the time in which nodes must detect a death. Then the first fault is a kill, and every kill comes alone and
    /// outlasts that time, unless the duration of faults is given.
    pub fn with_detection(self, time: Option<Duration>) -> FaultGenerator {
        FaultGenerator { detection: time.map(|time| time + DETECTION_MARGIN), ..self }
    }

    /// Lets episodes come between the other faults.
    pub fn with_episodes(self, seed: u64, outline: Outline) -> FaultGenerator {
        FaultGenerator { episodes: UnmeasuredEpisodes::new(seed, &self.faults, outline), ..self }
    }

    /// Draws the pause before the trigger of a step on a file is set.
    pub(super) fn draw_gap(&mut self) -> Duration {
        self.milliseconds(self.gap.clone())
    }

    /// Returns true if there are no faults to draw from.
    pub(crate) fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    /// Draws the next steps that belong together.
    fn draw(&mut self) {
        let gap = self.milliseconds(self.gap.clone());

        // The short faults of an episode keep neither to a duration that the user has set, nor to a detector's.
        let is_episode_due = self.since_episode == DRAWS_PER_EPISODE && !self.is_hold_given && self.detection.is_none();
        if let Some(episodes) = self.episodes.as_mut().filter(|_| is_episode_due) {
            self.since_episode = 0;
            return self.drawn.extend(episodes.draw(self.roles, gap));
        }

        self.since_episode = DRAWS_PER_EPISODE.min(self.since_episode + 1);
        if self.round.is_empty() {
            self.round.clone_from(&self.faults);
        }

        // Drawing without replacement makes even a short run see every kind of fault.
        let is_first = !std::mem::replace(&mut self.has_drawn, true);
        let first_kill = self.round.iter().position(is_kill).filter(|_| is_first && self.detection.is_some());
        let drawn = first_kill.unwrap_or_else(|| self.rng.random_range(0..self.round.len()));
        let selector = self.round.swap_remove(drawn);

        if let Some(detection) = self.detection.filter(|_| is_kill(&selector)) {
            // A kill of all nodes would leave none to notice it.
            let is_open = is_first && matches!(selector, FaultSelector::Any(_));
            let kill = if is_open { Fault::Kill(KillFault(Targets::One)) } else { self.fault(&selector) };
            let hold = self.milliseconds(self.hold.clone());
            return self.push(
                Trigger::Calm(gap),
                None,
                kill,
                if self.hold == HOLD { hold.max(detection) } else { hold },
            );
        }

        match selector {
            FaultSelector::AtFailpoint(kind, point) => self.draw_at_failpoint(gap, kind, point),
            FaultSelector::AtCall(kind, call) => self.draw_at_call(kind, call),
            FaultSelector::Any(_) | FaultSelector::On(_) => self.draw_while_healthy(gap, &selector),
        }
    }

    fn draw_while_healthy(&mut self, gap: Duration, selector: &FaultSelector) {
        let first = self.fault(selector);

        // The second fault is of another kind, since two of one kind often conflict.
        let others = self.faults.iter().filter(|other| other.kind() != selector.kind());
        let others: Vec<FaultSelector> = others
            .filter(|other| !matches!(other, FaultSelector::AtFailpoint(..) | FaultSelector::AtCall(..)))
            .cloned()
            .collect();

        let second = if !others.is_empty() && self.rng.random_bool(SECOND_FAULT_SHARE) {
            let other = &others[self.rng.random_range(0..others.len())];
            Some((self.milliseconds(DELAY), self.fault(other)))
        } else {
            None
        };

        let hold = self.milliseconds(self.hold.clone());

        // A time that the user has set is that of the whole step, so the second fault joins in its first half.
        let (second, hold) = match second {
            Some((delay, second)) if self.hold != HOLD => {
                let delay = delay.min(hold / 2);
                (Some((delay, second)), hold.saturating_sub(delay))
            }
            second => (second, hold),
        };

        // Both faults of a step end together.

        let first_hold = second.as_ref().map_or(hold, |(delay, _)| *delay + hold);
        self.push(Trigger::Calm(gap), None, first, first_hold);

        if let Some((delay, second)) = second {
            self.push(Trigger::Previous(delay), None, second, hold);
        }
    }

    fn draw_at_failpoint(&mut self, gap: Duration, kind: FaultKind, point: Option<Failpoint>) {
        let at_failpoints = |kind: &FaultKind| kind.about().at_failpoints;
        let mut kinds: Vec<FaultKind> = self.faults.iter().map(FaultSelector::kind).filter(at_failpoints).collect();
        kinds.sort_unstable();
        kinds.dedup();

        let point = point.unwrap_or_else(|| self.points[self.rng.random_range(0..self.points.len())]);

        // Hitting the leader forces an election and a recovery, in which the common failpoints lie.
        let provoking = kinds[self.rng.random_range(0..kinds.len())];
        let provoking = match is_common(point) && self.roles.leader {
            true => provoking.on_leader(&mut self.rng),
            false => self.fault(&FaultSelector::Any(provoking)),
        };

        let hold = self.milliseconds(self.hold.clone());
        self.push(Trigger::Calm(gap), None, provoking, hold);

        let nth = if self.rng.random_bool(SECOND_VISIT_SHARE) { 2 } else { 1 };
        let within = self.milliseconds(ARM_WINDOW);
        let fault = kind.at_trigger(&mut self.rng).expect("only faults of nodes can be injected at failpoints");
        let hold = self.milliseconds(self.hold.clone());
        self.push(Trigger::Point(FailpointStop { point, node: None, nth }), Some(within), fault, hold);
    }

    /// Draws a fault just before or after a call on any file.
    fn draw_at_call(&mut self, kind: FaultKind, call: FileCall) {
        let moment = if self.rng.random() { Moment::Before } else { Moment::After };
        let nth = self.rng.random_range(CALLS);
        let stop = FileStop { event: FileEvent { moment, call, file: FilePattern::any() }, node: None, nth };

        let within = self.milliseconds(ARM_WINDOW);
        let fault = kind.at_trigger(&mut self.rng).expect("only faults of nodes can be injected at calls");
        let hold = self.milliseconds(self.hold.clone());
        self.push(Trigger::File(stop), Some(within), fault, hold);
    }

    fn push(&mut self, when: Trigger, within: Option<Duration>, fault: Fault, hold: Duration) {
        self.drawn.push_back(Step { within, ..Step::new(when, fault, hold) });
    }

    fn milliseconds(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.rng.random_range(range))
    }

    fn fault(&mut self, selector: &FaultSelector) -> Fault {
        match selector {
            FaultSelector::Any(kind) | FaultSelector::AtFailpoint(kind, _) | FaultSelector::AtCall(kind, _) => {
                kind.draw(self.roles, &mut self.rng)
            }
            FaultSelector::On(fault) => fault.redraw(&mut self.rng),
        }
    }
}

impl Iterator for FaultGenerator {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        if self.drawn.is_empty() && !self.faults.is_empty() {
            self.draw();
        }
        self.drawn.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use grudge_cluster::fault::{
        BackendKind, ClientFault, ClientTargets, ClientTrouble, ClockChange, ClockFault, PartitionFault, PartitionShape,
    };
    use jiff::SignedDuration;

    use super::*;

    fn generator(seed: u64, faults: &[FaultSelector]) -> FaultGenerator {
        FaultGenerator::new(seed, faults, Some(ReplicaKind::Zab), LeaderDiscovery::Known)
    }

    #[test]
    fn one_seed_gives_one_plan_and_another_seed_another() {
        let all = FaultSelector::all(BackendKind::Simulation, Some(ReplicaKind::Zab));
        let steps = |seed| generator(seed, &all).take(40).collect::<Vec<Step>>();
        assert_eq!(steps(1), steps(1));
        assert_ne!(steps(1), steps(2));
    }

    #[test]
    fn plans_draw_each_wanted_kind_once() {
        let steps: Vec<Step> =
            generator(3, &[FaultKind::Pause, FaultKind::Kill].map(FaultSelector::Any)).take(200).collect();
        for pair in steps.windows(2) {
            assert!(["pause", "kill"].contains(&pair[0].fault.kind().name()), "{}", pair[0]);
            if matches!(pair[1].when, Trigger::Previous(_)) {
                assert_ne!(pair[0].fault.kind().name(), pair[1].fault.kind().name());
            }
        }

        assert_eq!(generator(3, &[]).next(), None);
    }

    #[test]
    fn every_kind_comes_up_once_a_round_and_the_leader_soon() {
        for seed in 0..20 {
            let faults: Vec<FaultSelector> = FaultKind::all(BackendKind::Simulation).map(FaultSelector::Any).collect();
            let steps: Vec<Step> = generator(seed, &faults).take(25 * faults.len()).collect();
            let first: Vec<&Step> = steps.iter().filter(|step| matches!(step.when, Trigger::Calm(_))).collect();
            for round in first.chunks_exact(faults.len()) {
                let kinds: BTreeSet<&str> = round.iter().map(|step| step.fault.kind().name()).collect();
                assert_eq!(kinds.len(), faults.len(), "seed {seed}: {kinds:?}");
            }

            let leader = Fault::from(PartitionFault(PartitionShape::Leader));
            assert!(steps.iter().any(|step| step.fault == leader), "seed {seed}: the leader was never cut off");
        }
    }

    /// Returns the shortest of many kills in a cluster of three.
    fn shortest_kill(hold: Option<TimeRange>) -> Duration {
        let outline = Outline { nodes: 3, is_built_in: true, ttl: Duration::from_secs(4) };
        let steps = generator(1, &[FaultSelector::Any(FaultKind::Kill)]).with_episodes(1, outline);
        steps.with_times(None, hold).take(100).filter_map(|step| step.hold).min().expect("there are steps")
    }

    #[test]
    fn some_nodes_restart_within_an_election() {
        assert!(shortest_kill(None) < Duration::from_millis(150));
    }

    #[test]
    fn no_episode_undercuts_a_given_duration() {
        assert!(shortest_kill(Some("3s..4s".parse().expect("a range"))) >= Duration::from_secs(3));
        assert!(shortest_kill(Some(TimeRange::USUAL_HOLD)) >= Duration::from_secs(2));
    }

    #[test]
    fn every_drawn_step_is_valid() {
        let nodes = ["n1".to_owned()];
        for (seed, backend) in (0..50).zip([BackendKind::Simulation, BackendKind::Processes].into_iter().cycle()) {
            for step in generator(seed, &FaultSelector::all(backend, Some(ReplicaKind::Zab))).take(200) {
                assert_eq!(step.check(backend, Some(ReplicaKind::Zab), &nodes), Ok(()), "seed {seed}");
            }
        }
    }

    #[test]
    fn no_fault_of_the_leader_is_drawn_if_the_leader_is_unknown() {
        let faults = FaultSelector::all(BackendKind::Processes, None);
        let steps: Vec<Step> = FaultGenerator::new(2, &faults, None, LeaderDiscovery::Unknown).take(300).collect();
        assert!(steps.iter().all(|step| !step.needs_leader()), "{steps:?}");
        let kinds: BTreeSet<&str> = steps.iter().map(|step| step.fault.kind().name()).collect();
        assert_eq!(kinds.len(), faults.len(), "{kinds:?}");
    }

    #[test]
    fn no_holder_is_drawn_if_clients_take_no_locks() {
        let steps: Vec<Step> = generator(2, &[FaultSelector::Any(FaultKind::Client)]).take(100).collect();
        assert!(steps.iter().all(|step| step.fault.targets() != "holder"), "{steps:?}");
    }

    #[test]
    fn a_fault_at_a_failpoint_follows_one_that_provokes_it() {
        let faults = ["kill@point", "partition", "disk"].map(|text| text.parse::<FaultSelector>().expect(text));
        let steps: Vec<Step> = generator(7, &faults).take(100).collect();
        let at_points = |pair: &&[Step]| matches!(pair[1].when, Trigger::Point(_));
        let pairs: Vec<&[Step]> = steps.windows(2).filter(at_points).collect();
        assert!(pairs.len() > 10, "{} of 100 steps", pairs.len());

        for pair in pairs {
            assert!(["kill", "partition"].contains(&pair[0].fault.kind().name()), "{}: then {}", pair[0], pair[1]);
            assert!(matches!(pair[0].when, Trigger::Calm(_)) && pair[1].fault.is_at_trigger());
        }

        let foreign = FaultGenerator::new(7, &faults, None, LeaderDiscovery::Known).take(100).collect::<Vec<Step>>();
        assert!(foreign.iter().all(|step| !step.fault.is_at_trigger()), "external systems have no failpoints");
    }

    #[test]
    fn faults_reach_clients_and_the_lock_owner() {
        let steps = generator(1, &[FaultSelector::Any(FaultKind::Client)]).with_locks(true);
        let drawn: Vec<Fault> = steps.take(100).map(|step| step.fault).collect();
        for trouble in [ClientTrouble::Pause, ClientTrouble::Die, ClientTrouble::Cut] {
            for targets in [ClientTargets::Holder, ClientTargets::One, ClientTargets::All] {
                assert!(drawn.contains(&ClientFault { targets, trouble }.into()), "{drawn:?}");
            }
        }

        let holders = generator(1, &["client:holder".parse().expect("it is a fault")]).take(20);
        assert!(holders.into_iter().all(|step| step.to_string().contains("client holder")));
    }

    #[test]
    fn clocks_jump_beyond_every_lease_forwards_and_backwards() {
        let jumps: Vec<SignedDuration> = generator(1, &[FaultSelector::Any(FaultKind::Clock)])
            .take(100)
            .filter_map(|step| match step.fault {
                Fault::Clock(ClockFault { change: ClockChange::Jump(by), .. }) => Some(by),
                _ => None,
            })
            .collect();

        let hour = SignedDuration::from_hours(1);
        assert!(jumps.iter().any(|by| *by >= hour) && jumps.iter().any(|by| *by <= -hour), "{jumps:?}");
        assert!(jumps.iter().any(|by| by.abs() < SignedDuration::from_secs(5)), "{jumps:?}");
    }

    #[test]
    fn a_fault_that_is_named_is_the_only_one_of_its_kind() {
        let leader = Fault::from(PartitionFault(PartitionShape::Leader));
        for step in generator(5, &[FaultSelector::On(leader.clone()), FaultSelector::Any(FaultKind::Pause)]).take(200) {
            assert!(step.fault == leader || step.fault.kind().name() == "pause", "{step}");
        }
    }
}
