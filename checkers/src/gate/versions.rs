//! Most stores count the versions of each key by itself, so a violation must not rest on comparing those of two keys.

use super::{Assumption, Assumptions, Profile};
use crate::history::{Event, ReadError, Tape};
use crate::verdict::Verdict;

/// The advice that follows a [`doubt`] about a file.
pub(super) const WITHOUT_VERSIONS: &str =
    ". If each key has its own counter, go by the values alone: put `version = \"\"` under [columns] of a mapping";

/// Returns the reason of a verdict that depends on where the versions come from. `setting` is the way to say that.
pub(super) fn doubt(setting: &str) -> String {
    format!(
        "the values show no violation, and the versions show one only if all keys share one counter of versions; \
         {setting} says that they do"
    )
}

/// Returns true if a counterexample compares the versions of several keys, and nobody has said that it may.
pub(super) fn is_in_doubt(verdict: &Verdict, profile: &Profile, assumptions: &Assumptions) -> bool {
    if assumptions.has_one_version_counter || !profile.assumptions.contains(&Assumption::OneVersionCounter) {
        return false;
    }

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
