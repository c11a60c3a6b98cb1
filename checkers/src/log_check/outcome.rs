//! The result of one check of a log.

use grudge_checkers_core::diagnosis::AnomalyName;
use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::order::OpId;
use grudge_checkers_linearizability::verify::Proof;

use super::clocks::Offsets;
use super::strategy::StrategyName;

/// The operations on which a verdict rests.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// Those of the counterexample, in the order of their calls.
    pub(super) shown: Vec<OpId>,
    /// The relays and hubs through which those are ordered.
    pub(super) relays: Vec<OpId>,
    /// The legal orders that were found: one of all operations, or one for each key.
    pub(super) orders: Vec<Vec<OpId>>,
}

pub(super) struct Outcome {
    pub(super) judgement: Judgement,
    pub(super) name: Option<AnomalyName>,
    pub(super) evidence: Evidence,
    /// The operations of a violation that was withdrawn, since it may rest on an order that is not known.
    pub(super) withdrawn: Option<Vec<OpId>>,
    /// The strategy that has proven its verdict.
    pub(super) strategy: Option<StrategyName>,
    pub(super) proof: Option<Result<Proof, String>>,
    pub(super) lacks_values: bool,
    /// The offsets of the clocks under which it is valid, if it rests on those.
    pub(super) offsets: Option<Offsets>,
    /// False if the log was not fit to be checked.
    pub(super) is_searched: bool,
}

impl Outcome {
    pub(super) fn of(judgement: Judgement) -> Outcome {
        Outcome {
            judgement,
            name: None,
            evidence: Evidence::default(),
            withdrawn: None,
            strategy: None,
            proof: None,
            lacks_values: false,
            offsets: None,
            is_searched: false,
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.judgement.verdict == Verdict::Valid
    }

    pub(super) fn is_unknown(&self) -> bool {
        matches!(self.judgement.verdict, Verdict::Unknown { .. })
    }

    pub(super) fn is_withdrawn(&self) -> bool {
        self.withdrawn.is_some()
    }

    pub(super) fn is_invalid(&self) -> bool {
        matches!(self.judgement.verdict, Verdict::Invalid { .. })
    }
}

impl Evidence {
    /// Returns the operations and relays of the counterexample, in increasing order.
    pub(super) fn sorted(&self) -> Vec<OpId> {
        let mut ops = [&self.shown[..], &self.relays].concat();
        ops.sort_unstable();
        ops
    }
}
