//! What is known about the offsets of clocks.

use super::offsets::{Offsets, Stamp};

/// The claim that one operation had not ended when another began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NotBefore {
    pub(super) end: Stamp,
    pub(super) start: Stamp,
}

impl NotBefore {
    pub(super) fn written_slack(&self) -> i64 {
        self.end.time.saturating_sub(self.start.time)
    }

    /// Returns the time by which it holds, which is negative if it does not.
    #[inline]
    pub(super) fn slack(&self, offsets: &Offsets) -> i64 {
        self.written_slack() + offsets.at(self.end) - offsets.at(self.start)
    }
}

/// A claim, with what it contributes if it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Term {
    pub(super) claim: NotBefore,
    pub(super) amount: i64,
}

/// Claims of which enough have to hold.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Constraint {
    pub(super) terms: Vec<Term>,
    need: i64,
    /// The mean amount of its terms.
    unit: i64,
}

impl Constraint {
    /// Returns none if it cannot be met.
    pub(super) fn at_least(need: i64, terms: Vec<Term>) -> Option<Constraint> {
        let total = terms.iter().try_fold(0_i64, |total, term| total.checked_add(term.amount))?;
        let unit = total.checked_div(terms.len() as i64)?.max(1);
        (1..=total).contains(&need).then_some(Constraint { terms, need, unit })
    }

    /// Demands one of the claims. Of those about the same two clocks only the easiest is kept.
    pub(super) fn one_of(mut claims: Vec<NotBefore>) -> Option<Constraint> {
        claims.sort_by_key(|claim| (claim.end.clock, claim.start.clock, -claim.written_slack()));
        claims.dedup_by_key(|claim| (claim.end.clock, claim.start.clock));
        Constraint::at_least(1, claims.into_iter().map(|claim| Term { claim, amount: 1 }).collect())
    }

    /// Returns how far it is from being met if its terms contribute this sum: about the number of missing claims.
    #[inline]
    pub(super) fn shortfall_of(&self, sum: i64) -> f64 {
        if sum >= self.need { 0.0 } else { 0.5 + 0.5 * (self.need - sum) as f64 / self.unit as f64 }
    }

    pub(super) fn shortfall(&self, offsets: &Offsets) -> f64 {
        let holding = self.terms.iter().filter(|term| term.claim.slack(offsets) >= 0);
        self.shortfall_of(holding.map(|term| term.amount).sum())
    }

    /// Returns about when its operations ran.
    pub(super) fn time(&self) -> i64 {
        self.terms.iter().map(|term| term.claim.start.time).max().unwrap_or(0)
    }
}
