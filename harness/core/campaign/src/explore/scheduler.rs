//! Shares the time of a search among its [sources](super::sources), and keeps the account of each.
//!
//! This is weighted fair queueing (Demers, Keshav and Shenker, 1989): each source has a clock that advances by the cost of
//! its runs divided by its share, and the one whose clock would be earliest after its next run draws that. So a source with
//! a small share does not get even its first run until the others have had theirs. A source whose last runs have reached
//! new [sites](super::sites) gets up to twice its share.
//!
//! The cost of a run is the one that its [world declares](grudge_lab::Trial::work), so that a search in simulation is the
//! same on every machine.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::sources::{Claim, SourceName};

/// So many of the last runs of a source tell whether it still reaches anything new.
const RECENT_RUNS: usize = 4;
/// The cost of a run that has failed in a known way counts so many times, since one defect must not take the budget.
const WEIGHT_OF_FAILURE: u32 = 3;

#[derive(Default)]
pub(super) struct Scheduler {
    accounts: BTreeMap<SourceName, Account>,
    /// The sources that have asked for the last turn.
    waiting: Vec<SourceName>,
    /// The latest time on its own clock at which a source has begun a turn.
    now: Duration,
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
    /// Those that have failed. The reports of earlier releases lack this.
    pub(super) failures: Option<u64>,
    /// Those that have failed in a new way.
    pub(super) findings: u64,
}

/// The turn of a source. It is paid for in advance by an estimate, since further tests are drawn before its run has ended.
#[derive(Clone, Copy)]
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

impl Account {
    fn mean_bill(&self) -> Option<Duration> {
        self.cost.checked_div(self.tally.runs as u32)
    }
}

impl Scheduler {
    /// Gives the next turn to one of the sources with these claims; of equals to the first.
    pub(super) fn choose(&mut self, claims: &[(SourceName, Claim)], rewards_news: bool) -> Option<Turn> {
        // A source cannot save up the time in which it has had nothing to offer.
        for (source, _) in claims.iter().filter(|(source, _)| !self.waiting.contains(source)) {
            let account = self.accounts.entry(*source).or_default();
            account.clock = account.clock.max(self.now);
        }
        self.waiting = claims.iter().map(|(source, _)| *source).collect();

        let mut turns = Vec::new();
        for &(source, claim) in claims {
            match claim {
                Claim::First => return Some(Turn { source, weight: u32::MAX, estimate: Duration::ZERO }),
                Claim::Share(share) => turns.push(self.turn_of(source, share, rewards_news)),
            }
        }

        let end_of = |turn: &Turn| self.accounts[&turn.source].clock + turn.estimate / turn.weight;
        let turn = turns.into_iter().min_by_key(end_of)?;
        let account = self.accounts.entry(turn.source).or_default();
        self.now = self.now.max(account.clock);

        // Even a run that costs nothing uses up its turn.
        account.clock += turn.estimate / turn.weight + Duration::from_nanos(1);
        Some(turn)
    }

    /// Gives a source a further turn at once, which it pays for like any other.
    pub(super) fn prolong(&mut self, last: &Turn) -> Turn {
        self.accounts.entry(last.source).or_default().clock += last.estimate / last.weight;
        *last
    }

    fn turn_of(&self, source: SourceName, share: u32, rewards_news: bool) -> Turn {
        let account = &self.accounts[&source];
        let news = account.recent.iter().filter(|has_news| **has_news && rewards_news).count();

        // A source without a run may be as costly as any other. A lower guess would let it take a short search.
        let dearest = || self.accounts.values().filter_map(Account::mean_bill).max().unwrap_or_default();
        Turn {
            source,
            weight: share * (RECENT_RUNS + news) as u32,
            estimate: account.mean_bill().unwrap_or_else(dearest),
        }
    }

    /// Takes back a turn for which its source has had no test.
    pub(super) fn cancel(&mut self, turn: &Turn) {
        let account = self.accounts.entry(turn.source).or_default();
        account.clock = account.clock.saturating_sub(turn.estimate / turn.weight);
    }

    /// Replaces the estimate of a turn by what its run has cost.
    pub(super) fn settle(&mut self, Turn { source, weight, estimate }: Turn, bill: &Bill) {
        let account = self.accounts.entry(source).or_default();
        let cost = if bill.has_failed && !bill.has_finding { bill.cost * WEIGHT_OF_FAILURE } else { bill.cost };

        account.clock = (account.clock + cost / weight).saturating_sub(estimate / weight);
        account.cost += bill.cost;
        account.recent.push_front(bill.has_news);
        account.recent.truncate(RECENT_RUNS);

        account.tally.runs += 1;
        account.tally.seconds += bill.took.as_secs_f64();
        account.tally.runs_with_news += u64::from(bill.has_news);
        *account.tally.failures.get_or_insert(0) += u64::from(bill.has_failed);
        account.tally.findings += u64::from(bill.has_finding);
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
    fn a_small_share_waits_for_its_first_turn_but_gets_it() {
        let claims = [(SourceName::Outages, Claim::Share(8)), (SourceName::Storms, Claim::Share(1))];
        let mut scheduler = Scheduler::default();

        let first_storm = (0..20).position(|_| {
            let turn = scheduler.choose(&claims, true).expect("there are claims");
            let source = turn.source;
            scheduler.settle(turn, &costing(1_000));
            source == SourceName::Storms
        });
        assert_eq!(first_storm, Some(7));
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
