//! The cues that a run has shown on each occasion, from which the search learns where to set triggers.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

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

    let window = RECOVERIES_PER_OCCASION * (scale.election + scale.restart);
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
