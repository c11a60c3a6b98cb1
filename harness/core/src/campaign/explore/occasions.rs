//! The cues that a run has shown on each occasion, from which the search learns where to set triggers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use grudge_linux::disk::FileCall;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::episodes::cues::{Cue, Occasion};

use super::timeline::{Happening, What};

/// Roles that the nodes took before the run are reported at its beginning, so its calm begins only at this time.
const CALM_BEGINS: Duration = Duration::from_millis(150);
/// An occasion lasts for so many recoveries, each an election and a restart, since one may take longer than measured.
const RECOVERIES_PER_OCCASION: u32 = 2;

/// An occasion with the different cues that were seen on it.
pub(super) struct Sample {
    pub(super) occasion: Occasion,
    pub(super) cues: Vec<Cue>,
}

/// A call on files, as one run has shown it.
pub(super) struct SeenCall {
    pub(super) call: FileCall,
    /// The pattern of its files.
    pub(super) file: String,
    /// The occasion that most surely leads to it.
    pub(super) occasion: Occasion,
    /// The number of times that it was seen at all nodes together. Calls in quick succession count once.
    pub(super) count: u32,
    /// The mean time between two of these at one node that makes it.
    pub(super) interval: Duration,
}

/// Returns the different calls on files in a run of this length, without those that only its first start has made.
pub(super) fn calls(timeline: &[Happening], samples: &[Sample], length: Duration) -> Vec<SeenCall> {
    let mut counts: BTreeMap<(FileCall, &str), BTreeMap<usize, u32>> = BTreeMap::new();
    for happening in timeline.iter().filter(|happening| happening.at >= CALM_BEGINS) {
        if let What::Cue(Cue::File(call, file)) = &happening.what {
            *counts.entry((*call, file)).or_default().entry(happening.node).or_default() += 1;
        }
    }

    let mut calls = Vec::new();
    for ((call, file), by_node) in counts {
        let occasion = likeliest_occasion(&Cue::File(call, file.to_owned()), samples);
        let count = by_node.values().sum();
        calls.push(SeenCall {
            call,
            file: file.to_owned(),
            occasion,
            count,
            interval: length * by_node.len() as u32 / count,
        });
    }
    calls
}

/// Returns the kind of occasion of which the largest share has shown a cue. What a healthy node does needs none.
fn likeliest_occasion(cue: &Cue, samples: &[Sample]) -> Occasion {
    let percent = |occasion: Occasion| {
        let all = || samples.iter().filter(|sample| sample.occasion == occasion);
        100 * all().filter(|sample| sample.cues.contains(cue)).count() / all().count().max(1)
    };

    // Of equal shares the last wins. The time after a loss often includes the return of its node.
    let occasions = [Occasion::Loss, Occasion::Action, Occasion::Rejoin, Occasion::Restart, Occasion::Calm];
    occasions.into_iter().max_by_key(|occasion| percent(*occasion)).expect("there are occasions")
}

/// Returns a sample for the time before the first fault, and for the beginning and the end of each fault.
pub(super) fn samples(timeline: &[Happening], scale: TimeScale) -> Vec<Sample> {
    let sample = |occasion, times: Range<Duration>, node: Option<usize>| {
        let first = timeline.partition_point(|happening| happening.at < times.start);
        let during = timeline[first..].iter().take_while(|happening| happening.at < times.end);
        let cues = during.filter_map(|happening| match &happening.what {
            What::Cue(cue) if node.is_none_or(|node| node == happening.node) => Some(cue),
            _ => None,
        });

        let mut distinct = BTreeSet::new();
        distinct.extend(cues);
        Sample { occasion, cues: distinct.into_iter().cloned().collect() }
    };

    let first_fault = timeline.iter().find(|happening| matches!(happening.what, What::FaultBegan(_)));
    let calm = CALM_BEGINS..first_fault.map_or(Duration::MAX, |fault| fault.at);
    let mut samples = vec![sample(Occasion::Calm, calm, None)];

    let window = RECOVERIES_PER_OCCASION * scale.recovery();
    let mut last_begin = None;
    for &Happening { at, node, ref what } in timeline {
        let occasion = match what {
            // A fault of several nodes is one occasion.
            What::FaultBegan(_) if last_begin.replace(at) == Some(at) => continue,
            What::FaultBegan(FaultKind::Action) => Occasion::Action,
            What::FaultBegan(_) => Occasion::Loss,
            What::FaultEnded(kind) if kind.about().keeps_down => Occasion::Restart,
            What::FaultEnded(FaultKind::Pause | FaultKind::Partition) => Occasion::Rejoin,
            _ => continue,
        };

        // It is the other nodes that react to a loss.
        let only_node = if occasion == Occasion::Loss { None } else { Some(node) };
        samples.push(sample(occasion, at..at + window, only_node));
    }
    samples
}
