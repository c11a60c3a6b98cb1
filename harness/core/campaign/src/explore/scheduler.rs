//! Shares the time of a search among its [sources](super::sources), and keeps the account of each.
//!
//! This is stride scheduling (Waldspurger and Weihl, 1995): each source has a clock that advances by the cost of its runs
//! divided by its share, and the one whose clock is furthest behind draws the next test. A source whose last runs have
//! reached new [sites](super::sites) gets up to twice its share.
//!
//! The cost of a run is the one that its [world declares](grudge_lab::Trial::work), so that a search in simulation is the
//! same on every machine.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::sources::{Claim, SourceName};

/// So many of the last runs of a source tell whether it still reaches anything new.
const RECENT_RUNS: usize = 4;
/// The cost of a run that has failed counts so many times. One defect must not take the budget, and a failure is run again.
const WEIGHT_OF_FAILURE: u32 = 3;

#[derive(Default)]
pub(super) struct Scheduler {
    accounts: BTreeMap<SourceName, Account>,
    /// The clock of the source that has last had its turn.
    now: Duration,
    /// The cost of the last run, which stands in for that of a source without any.
    last_cost: Duration,
}

#[derive(Default)]
struct Account {
    clock: Duration,
    cost: Duration,
    /// For each of its last runs, whether it has reached a new site.
    recent: VecDeque<bool>,
    tally: SourceTally,
}

/// What a source has done, as the report has it.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct SourceTally {
    pub(super) runs: u64,
    /// The time of this machine that they have taken.
    pub(super) seconds: f64,
    /// Those that have reached a new site.
    pub(super) runs_with_news: u64,
    /// Those that have failed in a new way.
    pub(super) findings: u64,
}

/// The turn of a source. It is paid for in advance by an estimate, since further tests are drawn before its run has ended.
pub(super) struct Turn {
    pub(super) source: SourceName,
    weight: u32,
    estimate: Duration,
}

/// The run of a turn.
#[derive(Default)]
pub(super) struct Bill {
    pub(super) cost: Duration,
    pub(super) took: Duration,
    pub(super) has_failed: bool,
    pub(super) has_news: bool,
    pub(super) has_finding: bool,
}

impl Scheduler {
    /// Gives the next turn to one of the sources with these claims; of equals to the first.
    pub(super) fn choose(&mut self, claims: &[(SourceName, Claim)], rewards_news: bool) -> Option<Turn> {
        // A source cannot save up the time in which it has had nothing to offer.
        for (source, _) in claims {
            let account = self.accounts.entry(*source).or_default();
            account.clock = account.clock.max(self.now);
        }

        let urgency = |(source, claim): &&(SourceName, Claim)| (*claim != Claim::First, self.accounts[source].clock);
        let &(source, claim) = claims.iter().min_by_key(urgency)?;
        let account = self.accounts.get_mut(&source).expect("it has just been opened");

        let Claim::Share(share) = claim else {
            return Some(Turn { source, weight: u32::MAX, estimate: Duration::ZERO });
        };
        self.now = account.clock;

        let news = account.recent.iter().filter(|has_news| **has_news && rewards_news).count();
        let weight = share * (RECENT_RUNS + news) as u32;
        let estimate = account.cost.checked_div(account.tally.runs as u32).unwrap_or(self.last_cost);

        // Even a run that costs nothing uses up its turn.
        account.clock += estimate / weight + Duration::from_nanos(1);
        Some(Turn { source, weight, estimate })
    }

    /// Takes back a turn for which its source has had no test.
    pub(super) fn cancel(&mut self, turn: &Turn) {
        let account = self.accounts.entry(turn.source).or_default();
        account.clock = account.clock.saturating_sub(turn.estimate / turn.weight);
    }

    /// Replaces the estimate of a turn by what its run has cost.
    pub(super) fn settle(&mut self, Turn { source, weight, estimate }: Turn, bill: &Bill) {
        let account = self.accounts.entry(source).or_default();
        let cost = if bill.has_failed { bill.cost * WEIGHT_OF_FAILURE } else { bill.cost };

        account.clock = (account.clock + cost / weight).saturating_sub(estimate / weight);
        account.cost += bill.cost;
        account.recent.push_front(bill.has_news);
        account.recent.truncate(RECENT_RUNS);

        account.tally.runs += 1;
        account.tally.seconds += bill.took.as_secs_f64();
        account.tally.runs_with_news += u64::from(bill.has_news);
        account.tally.findings += u64::from(bill.has_finding);
        self.last_cost = bill.cost;
    }

    /// Returns the tallies of the sources that have had a run, by their names.
    pub(super) fn tallies(&self) -> BTreeMap<String, SourceTally> {
        let used = self.accounts.iter().filter(|(_, account)| account.tally.runs > 0);
        used.map(|(source, account)| (source.to_string(), account.tally)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLAIMS: [(SourceName, Claim); 2] =
        [(SourceName::Outages, Claim::Share(1)), (SourceName::Storms, Claim::Share(1))];

    /// Returns how many of 600 turns the outages get, if their runs have this bill and each storm costs a second.
    fn turns_of_outages(claims: &[(SourceName, Claim)], outage: &Bill) -> u64 {
        let storm = Bill { cost: Duration::from_secs(1), ..Bill::default() };
        let mut scheduler = Scheduler::default();

        for _ in 0..600 {
            let turn = scheduler.choose(claims, true).expect("there are claims");
            let bill = if turn.source == SourceName::Outages { outage } else { &storm };
            scheduler.settle(turn, bill);
        }
        scheduler.tallies()["outages"].runs
    }

    fn costing(millis: u64) -> Bill {
        Bill { cost: Duration::from_millis(millis), ..Bill::default() }
    }

    #[test]
    fn equal_shares_are_equal_times_and_not_equal_numbers_of_runs() {
        assert!(turns_of_outages(&CLAIMS, &costing(200)).abs_diff(500) < 3);
    }

    #[test]
    fn a_source_that_keeps_reaching_new_sites_gets_twice_its_share() {
        assert!(turns_of_outages(&CLAIMS, &Bill { has_news: true, ..costing(1_000) }).abs_diff(400) < 3);
    }

    #[test]
    fn a_source_whose_runs_all_fail_does_not_take_the_budget() {
        assert!(turns_of_outages(&CLAIMS, &Bill { has_failed: true, ..costing(1_000) }).abs_diff(150) < 3);
    }

    #[test]
    fn a_source_that_comes_late_does_not_catch_up_on_the_time_before() {
        let mut scheduler = Scheduler::default();
        let mut next = |claims: &[(SourceName, Claim)]| {
            let turn = scheduler.choose(claims, true).expect("there are claims");
            let source = turn.source;
            scheduler.settle(turn, &costing(1_000));
            source
        };

        for _ in 0..100 {
            next(&CLAIMS[..1]);
        }
        assert!((0..3).any(|_| next(&CLAIMS) == SourceName::Outages));
    }
}
