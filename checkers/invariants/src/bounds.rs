//! Bounds of a sum while changes are pending.

/// A change that takes effect between two positions of the history.
#[derive(Clone, Copy)]
pub(crate) struct SumChange {
    pub(crate) amount: i128,
    /// The position of its call.
    pub(crate) start: usize,
    /// The position by which it has taken effect; [`usize::MAX`] if its outcome is unknown.
    pub(crate) end: usize,
}

/// The changes of a sum, added up by their calls and by their returns. Negative and positive changes are kept apart.
pub(crate) struct SumBounds {
    negative: SignedSums,
    positive: SignedSums,
}

/// The sums of the changes of one sign.
struct SignedSums {
    called: PrefixSums,
    acknowledged: PrefixSums,
}

/// Positions, each with the sum of all changes up to it.
type PrefixSums = Vec<(usize, i128)>;

impl SumBounds {
    pub(crate) fn new(changes: impl Iterator<Item = SumChange> + Clone) -> SumBounds {
        let sums = |part: fn(i128) -> i128| SignedSums {
            called: prefix_sums(changes.clone().map(|change| (change.start, part(change.amount)))),
            acknowledged: prefix_sums(changes.clone().map(|change| (change.end, part(change.amount)))),
        };

        SumBounds { negative: sums(|amount| amount.min(0)), positive: sums(|amount| amount.max(0)) }
    }

    /// Returns the least and the greatest sum at any moment between these two positions.
    pub(crate) fn between(&self, start: usize, end: usize) -> (i128, i128) {
        // The least sum has all negative changes that were called and the positive ones that were acknowledged; the greatest
        // sum has the opposite.
        let low = before(&self.negative.called, end) + before(&self.positive.acknowledged, start);
        let high = before(&self.positive.called, end) + before(&self.negative.acknowledged, start);
        (low, high)
    }
}

fn prefix_sums(amounts: impl Iterator<Item = (usize, i128)>) -> PrefixSums {
    let mut sums: PrefixSums = amounts.collect();
    sums.sort_unstable();

    let mut sum = 0;
    for (_, amount) in &mut sums {
        sum += *amount;
        *amount = sum;
    }

    sums
}

/// Returns the sum of all changes before this position.
fn before(sums: &PrefixSums, position: usize) -> i128 {
    let count = sums.partition_point(|(at, _)| *at < position);
    count.checked_sub(1).map_or(0, |last| sums[last].1)
}
