//! Most stores count the versions of each key by itself, so a violation must not rest on comparing those of two keys.

use crate::history::{Event, ReadError, Tape};
use crate::verdict::Verdict;

/// The reason of a verdict that depends on where the versions come from.
pub(super) const DOUBT: &str = "the values show no violation, and the versions show one only if all keys share one \
                                counter of versions; `--one-version-counter` says that they do";

/// Returns true if a counterexample has versions of several keys.
pub(super) fn compares_keys(verdict: &Verdict) -> bool {
    let Verdict::Invalid { witness } = verdict else { return false };
    let mut keys = witness.events.iter().filter(|event| event.version.is_some()).map(|event| &event.key);
    keys.next().is_some_and(|first| keys.any(|key| key != first))
}

/// A history without its versions.
pub(super) struct Unversioned<'t>(pub(super) &'t dyn Tape);

impl Tape for Unversioned<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.0.play(&mut |event| each(&Event { version: None, ..event.clone() }))
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        self.0.pick(positions)
    }
}
