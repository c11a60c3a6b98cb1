//! Compares the steps of a completion with those of its call, without keeping either.

use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;
use serde_json::Value;

/// The keys that a transaction reads and writes, in any order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outline {
    steps: usize,
    hash: u64,
}

impl Outline {
    pub(super) fn of(transaction: &Value) -> Outline {
        let steps = transaction.as_array().map_or(&[][..], Vec::as_slice);
        let hash = |step: &Value| {
            let is_read = matches!(step[0].as_str(), Some("r" | "read"));
            let hash = FxBuildHasher.hash_one((is_read, &step[1]));

            // This hash is nearly linear, so keys with the same sum would otherwise collide.
            hash.wrapping_mul(hash.rotate_left(32) | 1)
        };
        Outline { steps: steps.len(), hash: steps.iter().map(hash).fold(0, u64::wrapping_add) }
    }

    /// Returns true if a completion may answer this call. A client may add steps while its transaction runs.
    pub(super) fn is_answered_by(self, completion: &Value) -> bool {
        let answer = Outline::of(completion);
        answer == self || answer.steps > self.steps
    }
}
