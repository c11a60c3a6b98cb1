//! The number of operations from one snapshot to the next, for which a laggard has to stay away.

use std::collections::BTreeMap;

use grudge_linux::disk::FileCall;
use grudge_testbed::console::names::value_name;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::spec::TestSpec;

use super::recording::Recording;
use super::timeline::What;

/// Parts of the names that systems give to the files of their snapshots.
const SNAPSHOT_NAMES: [&str; 5] = ["snap", "dump", "checkpoint", "ckpt", ".rdb"];
/// So many runs with the same parameters give a steady median.
const MAX_SAMPLES: usize = 15;

/// The intervals that runs have shown, in ascending order, by their parameters.
#[derive(Default)]
pub(super) struct SnapshotIntervals(BTreeMap<Vec<String>, Vec<u64>>);

impl SnapshotIntervals {
    pub(super) fn add(&mut self, spec: &TestSpec, interval: Option<u64>) {
        let samples = self.0.entry(parameters(spec)).or_default();
        if samples.len() < MAX_SAMPLES {
            samples.extend(interval);
            samples.sort_unstable();
        }
    }

    /// Returns the median of the runs with the parameters of a test.
    pub(super) fn of(&self, spec: &TestSpec) -> Option<u64> {
        let samples = self.0.get(&parameters(spec))?;
        samples.get(samples.len() / 2).copied()
    }
}

fn parameters(spec: &TestSpec) -> Vec<String> {
    spec.parameters.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

/// Returns the operations between two snapshots of a node: it says so, or it writes a file that is named like one.
pub(super) fn interval(run: &Recording) -> Option<u64> {
    let mut counts: BTreeMap<&Cue, u64> = BTreeMap::new();
    for happening in run.timeline.iter().filter(|happening| happening.node == 0) {
        if let What::Cue(cue @ (Cue::Point(_) | Cue::File(..))) = &happening.what {
            *counts.entry(cue).or_default() += 1;
        }
    }

    counts.retain(|cue, _| match cue {
        Cue::Point(point) => value_name(point).ends_with("snapshot-taken"),
        Cue::File(call, file) => is_snapshot_call(*call, file),
        Cue::Observed(_) => false,
    });
    Some(run.acknowledged / counts.into_values().max()?).filter(|interval| *interval > 0)
}

/// Returns true if a call puts a snapshot in place. Many systems also replace their metadata, or all data, by a rename.
fn is_snapshot_call(call: FileCall, file: &str) -> bool {
    let file = file.to_lowercase();
    matches!(call, FileCall::Rename | FileCall::Create) && SNAPSHOT_NAMES.iter().any(|name| file.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_is_named_like_a_snapshot_is_one() {
        let files = ["data/dump.tmp", "data/version-2/snapshot.*", "data/journal.meta", "data/state.json.gz.tmp"];
        assert_eq!(files.map(|file| is_snapshot_call(FileCall::Rename, file)), [true, true, false, false]);
    }
}
