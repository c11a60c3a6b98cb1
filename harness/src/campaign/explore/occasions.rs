//! The cues that a run has shown on each occasion, from which the search learns where to set triggers.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::timeline::{Happening, What};
use crate::fault::FaultKind;
use crate::nemesis::episodes::TimeScale;
use crate::nemesis::episodes::cues::{Cue, Occasion};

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

    // Roles that the nodes took before the run are reported at its beginning.
    let first_fault = timeline.iter().find(|happening| matches!(happening.what, What::FaultBegan(_)));
    let calm = Duration::from_millis(150)..first_fault.map_or(Duration::MAX, |fault| fault.at);
    let mut samples = vec![sample(Occasion::Calm, calm, None)];

    let window = 2 * (scale.election + scale.restart);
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
        samples.push(sample(occasion, at..at + window, (occasion != Occasion::Loss).then_some(node)));
    }
    samples
}
