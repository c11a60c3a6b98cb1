//! The promises of the models under the known order, by their definitions in the manual.

use std::collections::HashSet;

use serde_json::Value;

use super::system::{BALANCE, Call, Log, Model, State, Step};

pub struct BruteForce<'l> {
    log: &'l Log,
    /// For each call, a bit for each one that has certainly preceded it.
    before: Vec<u32>,
}

impl BruteForce<'_> {
    pub fn new(log: &Log) -> BruteForce<'_> {
        let precedes = |one: &Call, other: &Call| {
            let is_in_time = match one.clock == other.clock {
                true => one.end < other.start || one.end == other.start && one.client == other.client,
                false => one.end + log.skew < other.start,
            };
            one.answer.is_some() && is_in_time && (log.model != Model::Sequential || one.client == other.client)
        };

        let places = || 0..log.calls.len();
        let direct = |later: &Call| places().filter(|at| precedes(&log.calls[*at], later)).map(|at| 1 << at).sum();
        let mut before: Vec<u32> = log.calls.iter().map(direct).collect();

        for (by, later) in places().flat_map(|by| places().map(move |later| (by, later))) {
            if before[later] >> by & 1 == 1 {
                before[later] |= before[by];
            }
        }
        BruteForce { log, before }
    }

    /// Returns true if the known order breaks what the model promises, so that the log must not be `valid`.
    pub fn is_forced(&self) -> bool {
        match self.log.model {
            Model::Register | Model::Sequential | Model::Lists => !self.has_legal_order(),
            Model::Set => self.answers(Step::Read).any(|(read, found)| self.is_wrong_set(read, found)),
            Model::Counter | Model::Bank => self.answers(Step::Read).any(|(read, it)| self.is_wrong_sum(read, it)),
            Model::Holders => self.has_two_holders(),
        }
    }

    /// Returns true if a correct system can have written the log, so that it must not be `invalid`.
    pub fn is_innocent(&self) -> bool {
        if self.log.model == Model::Holders { !self.has_two_holders() } else { self.has_legal_order() }
    }

    fn precedes(&self, first: usize, second: usize) -> bool {
        self.before[second] >> first & 1 == 1
    }

    fn answers(&self, step: Step) -> impl Iterator<Item = (usize, &Value)> {
        let calls = self.log.calls.iter().enumerate().filter(move |(_, call)| call.step == step);
        calls.filter_map(|(at, call)| Some((at, call.answer.as_ref()?)))
    }

    fn updates(&self) -> impl Iterator<Item = (usize, i64)> {
        let calls = self.log.calls.iter().enumerate();
        calls.filter_map(|(at, call)| if let Step::Update(number) = call.step { Some((at, number)) } else { None })
    }

    fn is_wrong_set(&self, read: usize, found: &Value) -> bool {
        let shows = |set: &Value, element: i64| set.as_array().is_some_and(|set| set.contains(&element.into()));

        self.updates().any(|(addition, element)| match shows(found, element) {
            true => self.precedes(read, addition),
            false => {
                self.precedes(addition, read)
                    || self.answers(Step::Read).any(|(other, set)| self.precedes(other, read) && shows(set, element))
            }
        })
    }

    fn is_wrong_sum(&self, read: usize, found: &Value) -> bool {
        let sum = found.as_i64().or_else(|| Some(found[1].as_i64()? - BALANCE)).expect("a read has a sum");
        let bound = |part: fn(i64) -> i64| -> i64 {
            let possible = self.updates().filter(|(update, _)| !self.precedes(read, *update));
            possible.map(|(update, amount)| if self.precedes(update, read) { amount } else { part(amount) }).sum()
        };

        let has_shrunk =
            self.answers(Step::Read).any(|(other, it)| self.precedes(other, read) && it.as_i64() > Some(sum));
        has_shrunk || sum < bound(|amount| amount.min(0)) || sum > bound(|amount| amount.max(0))
    }

    fn has_two_holders(&self) -> bool {
        let calls = &self.log.calls;
        let is_granted_during = |grant: usize, holder: usize| {
            let is_release = |at: &usize| calls[*at].step == Step::Release && calls[*at].client == calls[holder].client;
            (holder..calls.len()).find(is_release).is_none_or(|release| self.precedes(grant, release))
        };

        let grants = || self.answers(Step::Acquire).map(|(at, _)| at);
        let mut pairs = grants().flat_map(|one| grants().map(move |other| (one, other)));
        pairs.any(|(one, other)| {
            calls[one].client != calls[other].client && is_granted_during(one, other) && is_granted_during(other, one)
        })
    }

    /// Tries every order that keeps the known one. A call without an answer may be left out.
    fn has_legal_order(&self) -> bool {
        let Log { model, calls, .. } = self.log;
        let answered: u32 = (0..calls.len()).filter(|at| calls[*at].answer.is_some()).map(|at| 1 << at).sum();
        let mut seen = HashSet::new();
        let mut open = vec![(0, State::default())];

        while let Some((done, state)) = open.pop() {
            if done & answered == answered {
                return true;
            }

            for (at, call) in calls.iter().enumerate().filter(|(at, _)| done >> at & 1 == 0) {
                let mut next = state.clone();
                let answer = call.step.apply(*model, &mut next);
                let is_legal = self.before[at] & !done == 0 && call.answer.as_ref().is_none_or(|it| *it == answer);

                // Only the last write of a register makes a difference.
                if matches!(model, Model::Register | Model::Sequential) {
                    next[0] = Vec::from_iter(next[0].last().copied());
                }

                let node = (done | 1 << at, next);
                if is_legal && seen.insert(node.clone()) {
                    open.push(node);
                }
            }
        }
        false
    }
}
