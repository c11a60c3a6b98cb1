//! Cues: things that nodes were seen to do, at which a fault can begin or end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use grudge_cluster::cluster::{FailpointStop, FileStop, NodeCondition, Observation};
use grudge_console::names::value_name;
use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_nodes_core::replica::failpoint::Failpoint;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::Tempo;
use crate::Trigger;

/// The most cues that are kept. A log whose lines all differ must not fill the memory.
const MAX_CUES: usize = 2_000;
/// A cue at which no fault has begun weighs so many times more.
const URGENCY_WITHOUT_HIT: u64 = 4;

/// Something that a node does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cue {
    Point(Failpoint),
    Observed(Observation),
    /// A call on the files of a pattern.
    File(FileCall, String),
}

/// A circumstance in which cues are seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Occasion {
    /// No fault has been in force for a while.
    Calm,
    /// A fault has just begun.
    Loss,
    /// The node has just been started again.
    Restart,
    /// The node has just been resumed or reconnected.
    Rejoin,
    /// An operator's action has just begun.
    Action,
}

/// How often each cue was seen on each occasion.
#[derive(Clone, Debug, Default)]
pub struct Cues {
    occasions: BTreeMap<Occasion, u64>,
    seen: BTreeMap<Cue, BTreeMap<Occasion, u64>>,
    /// The cues at which a fault has begun.
    hit: BTreeSet<Cue>,
}

impl Cues {
    /// Counts an occasion, and the different cues that were seen on it.
    pub fn learn<'a>(&mut self, occasion: Occasion, cues: impl IntoIterator<Item = &'a Cue>) {
        *self.occasions.entry(occasion).or_default() += 1;
        for cue in cues {
            if !self.seen.contains_key(cue) && self.seen.len() < MAX_CUES && cue.can_be_trigger() {
                self.seen.insert(cue.clone(), BTreeMap::new());
            }
            if let Some(counts) = self.seen.get_mut(cue) {
                *counts.entry(occasion).or_default() += 1;
            }
        }
    }

    /// Notes that faults have begun at these cues. The others are then drawn more often.
    pub fn note_hits(&mut self, cues: impl IntoIterator<Item = Cue>) {
        self.hit.extend(cues);
    }

    /// Returns all cues that were seen.
    pub fn all(&self) -> impl Iterator<Item = &Cue> {
        self.seen.keys()
    }

    /// Returns true if the cue was seen.
    pub fn has(&self, cue: &Cue) -> bool {
        self.seen.contains_key(cue)
    }

    /// Returns true for a cue that was seen, and that marks a special moment of a run.
    pub fn is_telling(&self, cue: &Cue) -> bool {
        // A routine message or line says little about the moment, but any write may be one that a recovery relies on.
        self.has(cue) && (!self.is_routine(cue) || cue.source() == Source::File)
    }

    /// Returns the types of the messages that a healthy cluster seldom sends, such as those of an election.
    pub(super) fn rare_messages(&self) -> Vec<&str> {
        let rare = self.all().filter(|cue| !self.is_routine(cue));
        rare.filter_map(|cue| if let Cue::Observed(Observation::Sent(kind)) = cue { Some(kind.as_str()) } else { None })
            .collect()
    }

    /// Draws a trigger that is likely to fire on an occasion, at that node or at any. `operations` are those of the
    /// test's workload.
    pub(super) fn draw(
        &self,
        operations: &[Cue],
        occasion: Occasion,
        node: Option<String>,
        tempo: Tempo,
        rng: &mut ChaCha8Rng,
    ) -> Option<Trigger> {
        // Each source gets the same share, or the hundreds of lines in a log would crowd out the few file operations.
        let mut sources: BTreeMap<Source, Vec<(&Cue, u64)>> = BTreeMap::new();
        for (cue, _) in self.seen.iter().filter(|(_, counts)| counts.contains_key(&occasion)) {
            sources.entry(cue.source()).or_default().push((cue, self.weight(cue, occasion, tempo)));
        }

        // Clients are seldom answered while a cluster recovers. A rare operation gets as many faults as a common one.
        if occasion == Occasion::Calm && !operations.is_empty() {
            sources.insert(Source::Operation, operations.iter().map(|cue| (cue, 1)).collect());
        }

        let sources: Vec<_> = sources.into_iter().collect();
        let (_, cues) = sources.choose_weighted(rng, |(source, _)| source.weight()).ok()?;
        let (cue, _) = cues.choose_weighted(rng, |(cue, weight)| weight * self.urgency(cue)).ok()?;

        // A recovery takes several steps that look alike from outside, such as writes to one file.
        let nth = match self.is_routine(cue) {
            true => rng.random_range(1..=6),
            false => 1 + u64::from(rng.random_ratio(1, 8)),
        };
        cue.trigger(node, nth, rng)
    }

    fn urgency(&self, cue: &Cue) -> u64 {
        if self.hit.contains(cue) { 1 } else { URGENCY_WITHOUT_HIT }
    }

    /// Weighs a cue by the share of the occasions that have shown it.
    fn weight(&self, cue: &Cue, occasion: Occasion, tempo: Tempo) -> u64 {
        let share = self.seen[cue][&occasion] * 10_000 / self.occasions[&occasion] + 1;

        // The root favours rare cues. They are often waited for in vain, which would break off a fast chain of faults.
        let weight = if tempo == Tempo::Slow { share.isqrt() } else { share };
        if self.is_telling(cue) { 10 * weight } else { weight }
    }

    /// Returns true for a cue that a healthy cluster often shows.
    fn is_routine(&self, cue: &Cue) -> bool {
        let in_calms = self.seen.get(cue).and_then(|counts| counts.get(&Occasion::Calm));
        in_calms.is_some_and(|count| 10 * count > self.occasions[&Occasion::Calm])
    }
}

/// The means by which a cue is seen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Failpoint,
    Message,
    File,
    Log,
    Role,
    Connection,
    Operation,
}

impl Source {
    /// Returns its share of the triggers. Those that stop a node at the exact place get more.
    fn weight(self) -> u32 {
        match self {
            Source::Failpoint | Source::Message | Source::File => 6,
            Source::Log | Source::Operation => 4,
            Source::Role => 2,
            Source::Connection => 1,
        }
    }
}

impl Cue {
    /// Returns the cue that a trigger waits for, if it does.
    pub fn of(trigger: &Trigger) -> Option<Cue> {
        match trigger {
            Trigger::Point(stop) => Some(Cue::Point(stop.point)),
            Trigger::Observed(condition) => Some(Cue::Observed(condition.what.clone())),
            Trigger::File(stop) => Some(Cue::File(stop.event.call, stop.event.file.to_string())),
            _ => None,
        }
    }

    /// Returns false for a call on a file whose name makes no pattern.
    fn can_be_trigger(&self) -> bool {
        match self {
            Cue::File(_, pattern) => FilePattern::try_from(pattern.clone()).is_ok(),
            Cue::Point(_) | Cue::Observed(_) => true,
        }
    }

    fn source(&self) -> Source {
        match self {
            Cue::Point(_) => Source::Failpoint,
            Cue::File(..) => Source::File,
            Cue::Observed(Observation::Sent(_) | Observation::Received(_)) => Source::Message,
            Cue::Observed(Observation::Log(_)) => Source::Log,
            Cue::Observed(Observation::Role(_)) => Source::Role,
            Cue::Observed(Observation::Connection) => Source::Connection,
            Cue::Observed(Observation::Operation(..)) => Source::Operation,
        }
    }

    pub(super) fn trigger(&self, node: Option<String>, nth: u64, rng: &mut ChaCha8Rng) -> Option<Trigger> {
        Some(match self.clone() {
            Cue::Point(point) => Trigger::Point(FailpointStop { point, node, nth }),
            Cue::Observed(what) => Trigger::Observed(NodeCondition { what, node, nth }),
            Cue::File(call, pattern) => {
                let moment = if rng.random() { Moment::Before } else { Moment::After };
                let file = FilePattern::try_from(pattern).ok()?;
                Trigger::File(FileStop { event: FileEvent { moment, call, file }, node, nth })
            }
        })
    }
}

impl fmt::Display for Cue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cue::Point(point) => write!(f, "reaches {}", value_name(point)),
            Cue::Observed(observation) => observation.fmt(f),
            Cue::File(call, pattern) => write!(f, "calls {} on `{pattern}`", value_name(call)),
        }
    }
}
