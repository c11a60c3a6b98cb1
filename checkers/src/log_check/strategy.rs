//! The ways to a verdict on a log, and the order in which they are tried.
//!
//! Each strategy is sound by itself, so the first one that proves something decides. The order of the table and the
//! shares of the time only make a difference to how soon that happens.

use std::fmt;
use std::time::{Duration, Instant};

use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_linearizability::graph::Bounds;
use serde::Serialize;

use super::inquiry::Inquiry;
use super::outcome::Outcome;

/// The least time of a [glance](Share::Glance).
const MIN_GLANCE: Duration = Duration::from_millis(20);

/// The name of a way to a verdict on a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(into = "&'static str")]
#[non_exhaustive]
pub enum StrategyName {
    /// One sequence of events has exactly the known order, so the checker reads that.
    Intervals,
    /// The checker reads the times as they are written, which order more than is known.
    WrittenTimes,
    /// The checker reads times that are widened by the skew, which order less than is known.
    WidenedTimes,
    /// The checker reads each clock of a client as a session of its own.
    OwnClocks,
    /// The checker reads all that is known to come before and after the operations of one client at a time.
    Views,
    /// The known order is added to the dependencies of transactions, which then must have no forbidden cycle.
    Cycles,
    /// Two clients are sought of which each certainly got a lock before the other gave it up.
    Beliefs,
    /// Offsets of the clocks are sought under which the checker says `valid`.
    Offsets,
    /// Offsets are sought under which registers are even linearizable.
    Linearized,
    /// A legal order of registers is built by following their values.
    GuidedSearch,
    /// All orders that keep the known one are tried.
    ExhaustiveSearch,
    /// The values that were read and the bound on the drift pin the clocks, so that more of the order is known.
    PinnedClocks,
}

/// A row of the table.
struct Strategy {
    name: StrategyName,
    /// Tells whether it is sound for a log, and worth trying at this point.
    applies: fn(&Inquiry<'_>) -> bool,
    can_prove: Provable,
    share: Share,
}

/// The verdicts of a strategy that count.
#[derive(Clone, Copy)]
enum Provable {
    Valid,
    Invalid,
    /// Whatever it returns is final.
    Either,
}

/// The time that a strategy gets, unless no other one is left.
#[derive(Clone, Copy)]
enum Share {
    /// About as long as those before it have taken. It has a second row, for the case that this is not enough.
    Glance,
    /// This percentage of the time that is left.
    Percent(u8),
}

/// The strategies, the cheapest first. One that has come to its end is not run again by a later row.
#[rustfmt::skip]
const TABLE: &[Strategy] = {
    use Provable::{Either, Invalid, Valid};
    use Share::{Glance, Percent};
    use StrategyName::*;

    const fn row(name: StrategyName, can_prove: Provable, share: Share, applies: fn(&Inquiry<'_>) -> bool) -> Strategy {
        Strategy { name, applies, can_prove, share }
    }

    &[
        // The search for a sequential order follows the times, and may not end if those are off.
        row(Linearized,       Valid,   Percent(30),  |it| it.trial.searches_sequential_order()),
        row(Intervals,        Either,  Percent(100), |it| it.has_intervals),
        row(GuidedSearch,     Either,  Percent(50),  |it| it.has_graph() && !it.has_to_guess_sources),
        row(WrittenTimes,     Either,  Percent(33),  |it| !it.has_intervals && it.has_graph()),
        row(WrittenTimes,     Either,  Percent(75),  |it| !it.has_intervals && !it.has_graph()),
        row(Beliefs,          Invalid, Percent(50),  |it| it.profile.has_spans() && !it.is_undecided_anyway()),
        // With so little order, a search for a linearization may not end. It gets its full time only after the clocks.
        row(WidenedTimes,     Invalid, Percent(50),  |it| it.goes_by_times() && (it.is_tiny() || !it.has_graph())),
        row(WidenedTimes,     Invalid, Glance,       |it| it.goes_by_times()),
        row(WidenedTimes,     Invalid, Percent(10),  |it| it.goes_by_sessions()),
        row(OwnClocks,        Invalid, Percent(20),  |it| it.goes_by_sessions() && it.trial.log.has_roaming_client()),
        row(Cycles,           Invalid, Percent(50),  |it| it.promise_of_cycles().is_some()),
        // Each view is a pass over the whole log, which a long and correct one should not have to wait for.
        row(Views,            Invalid, Percent(50),  |it| it.allows_views() && it.is_short()),
        row(Views,            Invalid, Glance,       |it| it.allows_views()),
        // Clocks that merely put a read before the last write remove the evidence, and do not show that nodes agree.
        row(Linearized,       Valid,   Percent(30),  |it| it.may_need_offsets() && it.profile.is_of_last_reads),
        row(Offsets,          Either,  Percent(60),  |it| it.may_need_offsets() && !it.profile.is_of_last_reads),
        row(GuidedSearch,     Either,  Percent(50),  |it| it.has_graph() && it.has_to_guess_sources),
        row(WidenedTimes,     Invalid, Percent(33),  |it| it.goes_by_times() && it.has_graph()),
        row(Views,            Invalid, Percent(100), |it| it.allows_views()),
        row(ExhaustiveSearch, Either,  Percent(100), |it| it.has_graph()),
    ]
};

/// Tries the strategies until one decides.
pub(super) fn decide(mut inquiry: Inquiry<'_>, bounds: Bounds) -> Outcome {
    let began = Instant::now();
    let mut finished = Vec::new();
    let mut unfinished = Vec::new();

    for (place, strategy) in TABLE.iter().enumerate() {
        let is_due = |it: &Strategy| {
            inquiry.trial.only.is_none_or(|only| only == it.name)
                && !finished.contains(&it.name)
                && (it.applies)(&inquiry)
        };
        if !is_due(strategy) {
            continue;
        }

        let own_bounds = match strategy.share {
            _ if !TABLE[place + 1..].iter().any(is_due) => bounds,
            Share::Glance => bounds.half().within(MIN_GLANCE + began.elapsed()),
            Share::Percent(percent) => bounds.share(f64::from(percent) / 100.0),
        };
        let outcome = inquiry.run(strategy.name, own_bounds).filter(|outcome| strategy.can_prove.includes(outcome));

        unfinished.retain(|name| *name != strategy.name);
        if own_bounds.is_over() { &mut unfinished } else { &mut finished }.push(strategy.name);

        match outcome {
            Some(outcome) if outcome.is_unknown() => return with_limit(outcome, &unfinished),
            Some(outcome) => return Outcome { strategy: Some(strategy.name), ..outcome },
            None => {}
        }
    }

    with_limit(inquiry.into_doubt(), &unfinished)
}

/// Adds to the reason of an undecided outcome which strategies have run out of time.
fn with_limit(mut outcome: Outcome, unfinished: &[StrategyName]) -> Outcome {
    if let (Verdict::Unknown { reason }, [_, ..]) = (&mut outcome.judgement.verdict, unfinished) {
        let names = Vec::from_iter(unfinished.iter().map(|name| format!("`{name}`"))).join(" and ");
        *reason += &format!("; the time limit has stopped {names}, so a higher `--budget` may decide it");
    }
    outcome
}

impl Provable {
    fn includes(self, outcome: &Outcome) -> bool {
        match self {
            Provable::Valid => outcome.is_valid(),
            Provable::Invalid => outcome.is_invalid(),
            Provable::Either => true,
        }
    }
}

impl From<StrategyName> for &'static str {
    fn from(name: StrategyName) -> &'static str {
        match name {
            StrategyName::Intervals => "intervals",
            StrategyName::WrittenTimes => "written-times",
            StrategyName::WidenedTimes => "widened-times",
            StrategyName::OwnClocks => "own-clocks",
            StrategyName::Views => "views",
            StrategyName::Cycles => "cycles",
            StrategyName::Beliefs => "beliefs",
            StrategyName::Offsets => "offsets",
            StrategyName::Linearized => "linearized",
            StrategyName::GuidedSearch => "guided-search",
            StrategyName::ExhaustiveSearch => "exhaustive-search",
            StrategyName::PinnedClocks => "pinned-clocks",
        }
    }
}

impl fmt::Display for StrategyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad((*self).into())
    }
}
