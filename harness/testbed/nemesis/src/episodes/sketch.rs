//! An episode that is being drawn, and the choices that all patterns share.

use std::time::Duration;

use grudge_cluster::fault::{Fault, FaultKind, PartitionFault, PartitionShape, Targets};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::cues::Occasion;
use super::{Approach, Palette, Tempo, Weight, forms, is_procedure, log_uniform};
use crate::{FaultSelector, Step, Trigger};

/// The kinds of faults that take a node out of its cluster, each in its own way.
const OUTAGES: [(FaultKind, Weight); 7] = [
    (FaultKind::Kill, Weight { fast: 4, slow: 4 }),
    (FaultKind::Power, Weight { fast: 3, slow: 2 }),
    (FaultKind::Stop, Weight { fast: 1, slow: 2 }),
    // It goes on serving its clients.
    (FaultKind::Partition, Weight { fast: 8, slow: 5 }),
    // Afterwards it acts on all that has expired meanwhile.
    (FaultKind::Pause, Weight { fast: 2, slow: 6 }),
    // Its messages are not lost, but come when they are out of date.
    (FaultKind::Packets, Weight { fast: 3, slow: 2 }),
    // Only those of its threads stand still that write.
    (FaultKind::Disk, Weight { fast: 1, slow: 2 }),
];

/// The time for which a node stays down if only its start matters.
pub(super) const SHORT_DOWNTIME: Duration = Duration::from_millis(100);

/// So many successful operations include some writes.
const ENOUGH_OPERATIONS: u64 = 10;

/// The trigger of a step, with its time limit.
pub(super) struct Wait {
    when: Trigger,
    gap: Option<Duration>,
    within: Option<Duration>,
}

impl Wait {
    pub(super) const AT_ONCE: Wait = Wait { when: Trigger::Previous(Duration::ZERO), gap: None, within: None };

    /// Returns true if it fires at a node, which the target `here` means.
    pub(super) fn has_node(&self) -> bool {
        self.when.fires_at_node()
    }

    /// Keeps the calm of a timed opening, and then waits so long for a trigger.
    fn and_then(self, when: Trigger, patience: Duration) -> Wait {
        let gap = if let Trigger::Calm(gap) = self.when { Some(gap) } else { None };
        Wait { when, gap, within: Some(patience) }
    }
}

impl From<Trigger> for Wait {
    fn from(when: Trigger) -> Wait {
        Wait { when, gap: None, within: None }
    }
}

/// The steps of an episode so far.
pub(super) struct Sketch<'a> {
    pub(super) palette: Palette<'a>,
    pub(super) rng: &'a mut ChaCha8Rng,
    pub(super) steps: Vec<Step>,
}

impl<'a> Sketch<'a> {
    pub(super) fn new(palette: Palette<'a>, rng: &'a mut ChaCha8Rng) -> Sketch<'a> {
        Sketch { palette, rng, steps: Vec::new() }
    }

    pub(super) fn into_steps(self) -> Vec<Step> {
        self.steps
    }

    pub(super) fn push(&mut self, wait: Wait, fault: Fault, hold: Duration) {
        let anyway = matches!(wait.when, Trigger::Acknowledged { .. });
        self.steps.push(Step { gap: wait.gap, within: wait.within, anyway, ..Step::new(wait.when, fault, hold) });
    }

    /// Returns true in so many of a hundred cases.
    pub(super) fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    /// Draws a time between so many hundredths of a unit, in whole milliseconds.
    pub(super) fn time(&mut self, unit: Duration, low: u64, high: u64) -> Duration {
        let unit = u64::try_from(unit.as_millis()).unwrap_or(u64::MAX).max(1);
        Duration::from_millis(log_uniform(self.rng, unit * low / 100, unit * high / 100))
    }

    /// Draws a time between so many hundredths of an election.
    pub(super) fn elections(&mut self, low: u64, high: u64) -> Duration {
        self.time(self.palette.scale.election, low, high)
    }

    pub(super) fn recovery(&self) -> Duration {
        self.palette.scale.recovery()
    }

    /// Draws the duration of a fault that is over before the others replace a leader.
    pub(super) fn brief(&mut self) -> Duration {
        self.elections(3, 60)
    }

    /// Draws the duration of a fault during which the others recover and go on.
    pub(super) fn long(&mut self) -> Duration {
        self.time(self.recovery(), 130, 500)
    }

    /// Draws the duration of any fault.
    pub(super) fn hold(&mut self) -> Duration {
        match self.rng.random_range(0..100) {
            0..30 => self.brief(),
            30..55 => self.elections(80, 200),
            _ => self.long(),
        }
    }

    /// Draws the trigger of a step that opens an episode, or follows the slowness that does.
    ///
    /// A node that is not busy is idle at most times, so many episodes open in the middle of some work.
    pub(super) fn opening(&mut self) -> Wait {
        match self.chance(40) {
            true => self.opening_at(Occasion::Calm, 3 * self.recovery()),
            false => self.timed_opening(),
        }
    }

    /// Draws an opening that waits so long for a cue of an occasion, if there is one.
    pub(super) fn opening_at(&mut self, occasion: Occasion, patience: Duration) -> Wait {
        let timed = self.timed_opening();
        match self.cue(occasion, None) {
            Some(when) => timed.and_then(when, patience),
            None => timed,
        }
    }

    /// Draws an opening that waits so long for a trigger.
    pub(super) fn opening_with(&mut self, when: Trigger, patience: Duration) -> Wait {
        self.timed_opening().and_then(when, patience)
    }

    pub(super) fn timed_opening(&mut self) -> Wait {
        match self.steps.is_empty() {
            true if self.palette.tempo == Tempo::Fast => Trigger::Calm(self.time(self.recovery(), 50, 130)).into(),
            true => Trigger::Calm(self.time(self.recovery(), 80, 200)).into(),
            false => Trigger::Previous(self.elections(30, 150)).into(),
        }
    }

    /// Draws a trigger for a moment of an occasion that begins after `delay`, at that node or at any.
    pub(super) fn moment(&mut self, occasion: Occasion, node: Option<&str>, delay: Duration) -> Wait {
        let cue = self.chance(85).then(|| self.cue(occasion, node));
        let Some(when) = cue.flatten() else {
            let unit = if occasion == Occasion::Restart { self.recovery() } else { self.palette.scale.election };
            return Trigger::Previous(delay + self.time(unit, 5, 200)).into();
        };
        self.wait_for(when, delay)
    }

    /// Waits for a trigger that is due during an election or a recovery that begins after `delay`.
    pub(super) fn wait_for(&self, when: Trigger, delay: Duration) -> Wait {
        Wait { when, gap: None, within: Some(delay + self.palette.scale.election + self.recovery()) }
    }

    /// Draws a trigger for the moment to which an approach leads.
    pub(super) fn end_of(&mut self, approach: &Approach) -> Wait {
        match approach.cue.trigger(None, approach.nth, self.rng) {
            Some(when) => Wait { when, gap: None, within: Some(approach.wait + self.recovery()) },
            None => Trigger::Previous(approach.wait).into(),
        }
    }

    fn cue(&mut self, occasion: Occasion, node: Option<&str>) -> Option<Trigger> {
        self.palette.cues.draw(self.palette.operations, occasion, node.map(str::to_owned), self.palette.tempo, self.rng)
    }

    /// Draws a trigger for the moment at which a few more operations have succeeded.
    pub(super) fn progress(&mut self) -> Wait {
        let when = Trigger::Acknowledged { nth: log_uniform(self.rng, 2, 16), then: Duration::ZERO };
        Wait { when, gap: None, within: Some(2 * self.recovery()) }
    }

    /// Draws a trigger for a moment at which the nodes that the last step has hit come back.
    pub(super) fn comeback(&mut self, node: Option<&str>) -> Wait {
        let last = self.steps.last().expect("an episode opens with a fault");
        let hold = last.hold.unwrap_or_default();
        self.moment(occasion_after(&last.fault), node, hold)
    }

    /// Now and then lets the last fault end at something that nodes do meanwhile, if that comes before its time.
    pub(super) fn maybe_end_at_cue(&mut self) {
        if !self.chance(20) {
            return;
        }

        // Only one node can be held at a time, and the next step may want that.
        let cue = self.cue(Occasion::Loss, None).filter(|cue| !cue.holds_node());
        let election = self.palette.roles.leader.then(|| Trigger::Leader { nth: 1, then: self.brief() });

        let last = self.steps.last_mut().expect("an episode opens with a fault");
        last.until = cue.or(election);
        last.anyway |= last.until.is_some();
    }

    /// Lets the last fault end once the clients have got some work done without its nodes, if that comes before its time.
    pub(super) fn end_after_progress(&mut self) {
        let last = self.steps.last_mut().expect("an episode opens with a fault");
        last.until = Some(Trigger::Acknowledged { nth: ENOUGH_OPERATIONS, then: Duration::ZERO });
        last.anyway = true;
    }

    /// Lets the fault of an earlier step end so long after the last one begins, if that comes before its time.
    pub(super) fn end_with_last_step(&mut self, index: usize, then: Duration) {
        let nth = (self.steps.len() - 1 - index) as u64;
        self.steps[index].until = Some(Trigger::Next { nth, then });
        self.steps[index].anyway = true;
    }

    /// Keeps a node down while all others restart. They can then bring it up to date only from their files.
    pub(super) fn leave_behind(&mut self, node: &str, crash: FaultKind) {
        let recovery = self.recovery();
        let absence = self.fault_on(crash, &named(node));
        self.push(Trigger::Calm(recovery).into(), absence, 2 * recovery);

        let restart = self.fault_on(crash, &Targets::All);
        self.push(Trigger::Previous(recovery * 3 / 2).into(), restart, SHORT_DOWNTIME);
    }

    /// Draws the name of a node.
    pub(super) fn node(&mut self) -> String {
        format!("n{}", self.rng.random_range(1..=self.palette.nodes))
    }

    /// Draws one of these targets by its weight. A random node stands in for a leader that cannot be known.
    pub(super) fn targets(&mut self, choices: &[(Targets, u32)]) -> Targets {
        let (targets, _) = choices.choose_weighted(self.rng, |(_, weight)| *weight).expect("there are choices");
        match targets {
            Targets::Leader if !self.palette.roles.leader => Targets::One,
            Targets::Followers if !self.palette.roles.leader => Targets::Majority,
            other => other.clone(),
        }
    }

    /// Returns true if faults of this kind may hit any targets.
    pub(super) fn has(&self, kind: FaultKind) -> bool {
        self.palette.faults.contains(&FaultSelector::Any(kind))
    }

    /// Draws a kind of fault that can take these nodes out of the cluster, if the palette has one.
    pub(super) fn outage_kind(&mut self, targets: &Targets) -> Option<FaultKind> {
        let can_cut = self.palette.nodes > 1 && isolation(targets).is_some();
        let can_delay = self.palette.nodes > 1 && targets.is_single();
        self.outage_among(|kind| match kind {
            FaultKind::Partition => can_cut,
            FaultKind::Packets => can_delay,
            _ => true,
        })
    }

    /// Draws a kind of outage that fits, if the palette has one.
    pub(super) fn outage_among(&mut self, fits: impl Fn(FaultKind) -> bool) -> Option<FaultKind> {
        let kinds: Vec<_> = OUTAGES.into_iter().filter(|(kind, _)| self.has(*kind) && fits(*kind)).collect();
        let tempo = self.palette.tempo;
        kinds.choose_weighted(self.rng, |(_, weight)| weight.at(tempo)).ok().map(|(kind, _)| *kind)
    }

    /// Draws a fault that takes these nodes out of the cluster; any other if the palette has no such fault.
    pub(super) fn outage(&mut self, targets: &Targets) -> Fault {
        match self.outage_kind(targets) {
            Some(kind) => self.fault_on(kind, targets),
            None => self.any_fault(),
        }
    }

    /// Draws a fault that ends the processes of these nodes; another outage if the palette has no such fault.
    pub(super) fn crash(&mut self, targets: &Targets) -> Fault {
        match self.outage_among(FaultKind::is_crash) {
            Some(kind) => self.fault_on(kind, targets),
            None => self.outage(targets),
        }
    }

    /// Draws a fault of a kind on these nodes.
    pub(super) fn fault_on(&mut self, kind: FaultKind, targets: &Targets) -> Fault {
        let fault = match kind {
            FaultKind::Partition => isolation(targets).map(|shape| PartitionFault(shape).into()),
            FaultKind::Packets => Some(forms::late_packets(self, targets.clone())),
            FaultKind::Disk => Some(forms::stalled_disk(targets.clone())),
            _ => kind.on(&targets.to_string(), self.rng).ok(),
        };
        fault.unwrap_or_else(|| self.any_fault())
    }

    /// Returns the faults of the palette that an operator performs on purpose.
    pub(super) fn procedures(&self) -> Vec<&'a FaultSelector> {
        self.palette.faults.iter().filter(|selector| is_procedure(selector.kind())).collect()
    }

    /// Draws any fault of the palette, in any of its forms.
    pub(super) fn any_fault(&mut self) -> Fault {
        let selector = self.palette.faults.choose(self.rng).expect("a palette has faults");
        self.fault_of(selector)
    }

    pub(super) fn fault_of(&mut self, selector: &FaultSelector) -> Fault {
        match selector {
            FaultSelector::On(fault) => fault.redraw(self.rng),
            selector => {
                let usual = selector.kind().draw(self.palette.roles, self.rng);
                forms::any_form(self, usual)
            }
        }
    }
}

/// Returns true for the kinds of faults that can take a node out of its cluster.
pub(super) fn is_outage(kind: FaultKind) -> bool {
    OUTAGES.iter().any(|(outage, _)| *outage == kind)
}

/// Returns the targets of one named node.
pub(super) fn named(node: &str) -> Targets {
    Targets::Nodes(vec![node.to_owned()])
}

/// Returns the occasion that the end of a fault is for its nodes.
pub(super) fn occasion_after(fault: &Fault) -> Occasion {
    if fault.kind().about().keeps_down { Occasion::Restart } else { Occasion::Rejoin }
}

/// Returns the partition that cuts these nodes off, if there is one.
fn isolation(targets: &Targets) -> Option<PartitionShape> {
    match targets {
        Targets::One => Some(PartitionShape::One),
        Targets::Leader => Some(PartitionShape::Leader),
        Targets::Minority => Some(PartitionShape::Minority),
        Targets::AtTrigger => Some(PartitionShape::AtTrigger),
        Targets::Nodes(names) if names.len() == 1 => Some(PartitionShape::Node(names[0].clone())),
        _ => None,
    }
}
