//! The behaviour of a run, as a set of features. A run with a feature that no other had has shown something new.
//!
//! Features say what happened in which state and order, but not when or at which node, so that there are few enough to
//! be seen again. This follows the abstract timelines of Mallory (Meng, Pîrlea, Roychoudhury and Sergey, "Greybox
//! Fuzzing of Distributed Systems", 2023), from what can be seen without instrumenting a program.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::time::Duration;

use grudge_checkers::history::{History, Kind, Process};
use serde::{Deserialize, Serialize};

use super::timeline::{Happening, What};
use crate::cluster::{Observation, ObservedRole};
use crate::fault::FaultKind;
use crate::nemesis::episodes::cues::Cue;
use crate::report::first_words;

/// A node that has applied so many entries fewer than another is behind, and not just about to apply them.
const BEHIND: u64 = 8;

/// The hash of a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Feature(u32);

/// The first occurrence of a feature in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sighting {
    pub(super) at: Duration,
    /// The node's index, from 0.
    pub(super) node: usize,
}

/// The features of a run.
#[derive(Default)]
pub(super) struct Behaviour(pub(super) BTreeMap<Feature, Sighting>);

/// The state of a node, as far as features tell states apart.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct NodeState {
    role: Option<ObservedRole>,
    is_down: bool,
    /// Set if it is paused or cut off.
    is_away: bool,
    is_behind: bool,
    has_old_epoch: bool,
}

/// All that is known of a node at a point of the timeline.
#[derive(Clone, Default)]
struct NodeView<'a> {
    role: Option<ObservedRole>,
    faults: Vec<FaultKind>,
    applied: u64,
    epoch: u64,
    /// The different cues since the cluster last changed, the latest last.
    cues: Vec<&'a Cue>,
}

impl Behaviour {
    /// Returns the behaviour of a run of a workload.
    pub(super) fn of(timeline: &[Happening], nodes: usize, workload: &str, history: &History) -> Behaviour {
        let mut behaviour = Behaviour::default();
        behaviour.add_timeline(timeline, nodes);
        behaviour.add_outcomes(workload, history);
        behaviour
    }

    fn add(&mut self, feature: impl Hash, sighting: Sighting) {
        let mut hasher = crc32fast::Hasher::new();
        feature.hash(&mut hasher);
        self.0.entry(Feature(hasher.finalize())).or_insert(sighting);
    }

    /// Adds the states of the cluster, each cue and fault with the state of its node, and pairs of cues.
    fn add_timeline(&mut self, timeline: &[Happening], nodes: usize) {
        let mut views = vec![NodeView::default(); nodes];
        let mut last: Option<(usize, &Cue)> = None;

        for &Happening { at, node, ref what } in timeline.iter().filter(|happening| happening.node < nodes) {
            let sighting = Sighting { at, node };
            match what {
                What::Applied(position) => views[node].applied = *position,
                What::Epoch(epoch) => views[node].epoch = *epoch,
                What::Cue(Cue::Observed(Observation::Role(role))) => views[node].role = Some(*role),

                What::Cue(cue) if views[node].cues.contains(&cue) => {}
                What::Cue(cue) => {
                    views[node].cues.push(cue);
                    self.add(("cue", cue, state(&views, node)), sighting);

                    if let Some((other, before)) = last.replace((node, cue)) {
                        self.add(("pair", before, cue, other == node), sighting);
                    }
                }

                What::FaultBegan(kind) => {
                    self.add(("hit", kind, views[node].cues.last()), sighting);
                    views[node].faults.push(*kind);
                    views[node].role.take_if(|_| kind.about().keeps_down);
                }
                What::FaultEnded(kind) => {
                    let faults = &mut views[node].faults;
                    faults.iter().position(|other| other == kind).map(|index| faults.swap_remove(index));
                }
            }

            if matches!(
                what,
                What::FaultBegan(_) | What::FaultEnded(_) | What::Cue(Cue::Observed(Observation::Role(_)))
            ) {
                views.iter_mut().for_each(|view| view.cues.clear());

                let mut states: Vec<NodeState> = (0..nodes).map(|node| state(&views, node)).collect();
                states.sort_unstable();
                states.dedup();
                self.add(("states", states), sighting);
            }
        }
    }

    /// Adds each outcome of an operation with the kind of the latest fault.
    fn add_outcomes(&mut self, workload: &str, history: &History) {
        let mut fault = "";
        let mut seen = Vec::new();

        for event in history.events.iter().filter(|event| event.kind != Kind::Invoke) {
            if event.process == Process::Nemesis {
                fault = event.f.strip_prefix("start-").filter(|_| event.kind == Kind::Ok).unwrap_or(fault);
                seen.clear();
            } else if !seen.contains(&(&event.f, &event.error)) {
                seen.push((&event.f, &event.error));

                let outcome = (event.kind == Kind::Info, event.error.as_deref().map(first_words));
                let sighting = Sighting { at: Duration::from_nanos(event.time), node: 0 };
                self.add(("outcome", workload, &event.f, outcome, fault), sighting);
            }
        }
    }
}

fn state(views: &[NodeView<'_>], node: usize) -> NodeState {
    let view = &views[node];
    NodeState {
        role: view.role,
        is_down: view.faults.iter().any(|kind| kind.about().keeps_down),
        is_away: view.faults.iter().any(|kind| matches!(kind, FaultKind::Pause | FaultKind::Partition)),
        is_behind: views.iter().any(|other| other.applied.saturating_sub(view.applied) > BEHIND),
        has_old_epoch: views.iter().any(|other| other.epoch > view.epoch),
    }
}
