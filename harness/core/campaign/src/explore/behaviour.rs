//! The behaviour of a run, as a set of features. A run with a feature that no other had has shown something new.
//!
//! Features say what happened in which state and order, but not when or at which node, so that there are few enough to
//! be seen again. This follows the abstract timelines of Mallory (Meng, Pîrlea, Roychoudhury and Sergey, "Greybox
//! Fuzzing of Distributed Systems", 2023), from what can be seen without instrumenting a program.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::time::Duration;

use grudge_checkers::history::{History, Kind, Process};
use grudge_testbed::cluster::{Observation, ObservedRole};
use grudge_testbed::fault::FaultKind;
use grudge_testbed::finding::first_words;
use grudge_testbed::nemesis::episodes::cues::{Cue, Cues};
use serde::{Deserialize, Serialize};

use super::sites::Sites;
use super::timeline::{Happening, What};

/// A node that has applied so many entries fewer than another is behind, and not just about to apply them.
const BEHIND: u64 = 2;

/// The length of the sequences of messages that are sites. Longer ones would differ in every run.
const MESSAGES_IN_SEQUENCE: usize = 3;

/// The hash of a feature, or of a [site](super::sites).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct Feature(u32);

/// A telling cue, with the state of the cluster that it was first seen in.
pub(super) struct Moment {
    pub(super) feature: Feature,
    pub(super) cue: Cue,
    /// The time of the run.
    pub(super) at: Duration,
    /// The number of times that any node had shown the cue before.
    pub(super) earlier: usize,
}

/// What a run has shown.
#[derive(Default)]
pub(super) struct Behaviour {
    pub(super) features: BTreeSet<Feature>,
    pub(super) sites: Sites,
    /// The names of the operations that have succeeded.
    pub(super) succeeded: BTreeSet<String>,
    /// The features from which another run can go on.
    pub(super) moments: Vec<Moment>,
    /// The times at which each telling cue was shown.
    pub(super) times: BTreeMap<Cue, Vec<Duration>>,
}

/// The state of a node, as far as features tell states apart.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct NodeState {
    role: Option<ObservedRole>,
    is_down: bool,
    /// Set if it is paused or cut off.
    is_away: bool,
    is_behind: bool,
    has_old_epoch: bool,
    /// Set if it has followed no other node since it led. Its log may have entries that no other has.
    has_led: bool,
}

/// All that is known of a node at a point of the timeline.
#[derive(Clone, Default)]
struct NodeView<'a> {
    role: Option<ObservedRole>,
    faults: Vec<FaultKind>,
    applied: u64,
    epoch: u64,
    has_led: bool,
    /// The different cues since the cluster last changed, the latest last.
    cues: Vec<&'a Cue>,
    /// The last messages that it has sent or received, without repetitions in a row.
    messages: [Option<&'a Cue>; MESSAGES_IN_SEQUENCE],
}

impl Feature {
    pub(super) fn of(parts: impl Hash) -> Feature {
        let mut hasher = crc32fast::Hasher::new();
        parts.hash(&mut hasher);
        Feature(hasher.finalize())
    }
}

impl Behaviour {
    /// Returns what a history shows: each outcome of an operation, with the kind of the latest fault.
    pub(super) fn of_history(workload: &str, history: &History) -> Behaviour {
        let mut outcomes = Behaviour::default();
        let mut fault = "";
        let mut seen = Vec::new();

        for event in history.events.iter().filter(|event| event.kind != Kind::Invoke) {
            if event.process == Process::Nemesis {
                fault = event.f.strip_prefix("start-").filter(|_| event.kind == Kind::Ok).unwrap_or(fault);
                seen.clear();
            } else if !seen.contains(&(event.kind, &event.f, &event.error)) {
                seen.push((event.kind, &event.f, &event.error));

                let outcome = (event.kind == Kind::Info, event.error.as_deref().map(first_words));
                outcomes.features.insert(Feature::of(("outcome", workload, &event.f, &outcome, fault)));

                // An error comes from the same code, whichever operation meets it.
                outcomes.sites.add(outcome);

                if event.kind == Kind::Ok {
                    outcomes.sites.add(&event.f);
                    outcomes.succeeded.insert(event.f.to_string());
                }
            }
        }
        outcomes
    }

    fn add(&mut self, parts: impl Hash) {
        self.features.insert(Feature::of(parts));
    }

    /// Adds the states of the cluster, each cue and fault with the state of its node, and pairs of cues. `cues` says
    /// which are telling.
    pub(super) fn add_timeline(&mut self, timeline: &[Happening], nodes: usize, cues: &Cues) {
        let telling: Vec<&Cue> = cues.all().filter(|cue| cues.is_telling(cue)).collect();
        let mut views = vec![NodeView::default(); nodes];
        let mut last: Option<(usize, &Cue)> = None;

        for &Happening { at, node, ref what } in timeline.iter().filter(|happening| happening.node < nodes) {
            views[node].update(what);
            let is_change = matches!(
                what,
                What::FaultBegan(_) | What::FaultEnded(_) | What::Cue(Cue::Observed(Observation::Role(_)))
            );

            match what {
                What::FaultBegan(kind) => self.add(("hit", kind, views[node].cues.last())),
                What::Cue(cue) => {
                    // Nodes without roles and logs show only by their messages in which order things have happened.
                    if let Some(sequence) = views[node].add_message(cue)
                        && sequence.iter().flatten().any(|cue| telling.binary_search(cue).is_ok())
                    {
                        self.sites.add(sequence);
                    }

                    let is_first = !views[node].cues.contains(&cue);
                    if telling.binary_search(&cue).is_ok() {
                        let earlier = self.count(cue, at);
                        if is_first {
                            let feature = Feature::of(("moment", cue, (state(&views, node), states(&views))));
                            self.add_moment(Moment { feature, cue: cue.clone(), at, earlier });
                        }
                    }

                    if is_first {
                        views[node].cues.push(cue);

                        let own = state(&views, node);
                        self.add(("cue", cue, own));
                        self.sites.add((cue, own.role, own.is_behind, own.has_old_epoch));

                        if let Some((other, before)) = last.replace((node, cue)) {
                            self.add(("pair", before, cue, other == node));
                        }
                    }
                }
                _ => {}
            }

            if is_change {
                for view in &mut views {
                    view.cues.clear();
                }
                self.add(("states", states(&views)));
            }
        }
    }

    /// Notes the time of a telling cue, and returns how often it was shown before.
    fn count(&mut self, cue: &Cue, at: Duration) -> usize {
        let times = self.times.entry(cue.clone()).or_default();
        times.push(at);
        times.len() - 1
    }

    /// Adds a moment, unless this run has had it before.
    fn add_moment(&mut self, moment: Moment) {
        if self.features.insert(moment.feature) {
            self.moments.push(moment);
        }
    }
}

impl<'a> NodeView<'a> {
    /// Returns the last messages, if this cue is one of another type than the message before it.
    fn add_message(&mut self, cue: &'a Cue) -> Option<[Option<&'a Cue>; MESSAGES_IN_SEQUENCE]> {
        let is_message = matches!(cue, Cue::Observed(Observation::Sent(_) | Observation::Received(_)));
        if !is_message || self.messages[0] == Some(cue) {
            return None;
        }

        self.messages.rotate_right(1);
        self.messages[0] = Some(cue);
        Some(self.messages)
    }

    fn update(&mut self, what: &What) {
        match what {
            What::Applied(position) => self.applied = *position,
            What::Epoch(epoch) => self.epoch = *epoch,
            What::Cue(Cue::Observed(Observation::Role(role))) => {
                self.role = Some(*role);
                self.has_led = *role == ObservedRole::Leader || (self.has_led && *role == ObservedRole::Looking);
            }
            What::Cue(_) => {}
            What::FaultBegan(kind) => {
                self.faults.push(*kind);
                if kind.about().keeps_down {
                    self.role = None;
                }
            }
            What::FaultEnded(kind) => {
                if let Some(index) = self.faults.iter().position(|other| other == kind) {
                    self.faults.swap_remove(index);
                }
            }
        }
    }
}

/// Returns the different states that nodes are in.
fn states(views: &[NodeView<'_>]) -> BTreeSet<NodeState> {
    (0..views.len()).map(|node| state(views, node)).collect()
}

fn state(views: &[NodeView<'_>], node: usize) -> NodeState {
    let view = &views[node];
    NodeState {
        role: view.role,
        is_down: view.faults.iter().any(|kind| kind.about().keeps_down),
        is_away: view.faults.iter().any(|kind| matches!(kind, FaultKind::Pause | FaultKind::Partition)),
        is_behind: views.iter().any(|other| other.applied.saturating_sub(view.applied) > BEHIND),
        has_old_epoch: views.iter().any(|other| other.epoch > view.epoch),
        has_led: view.has_led,
    }
}
