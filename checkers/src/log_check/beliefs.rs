//! Finds two clients that believed to hold a lock at once, in whatever order their calls have really happened.
//!
//! A client certainly believes so when it is granted the lock, and when it goes on to use the lock with success. It
//! keeps that belief until the first of its calls that may [end](holders::end_by) it. Two beliefs overlap if each has
//! certainly begun before all calls that may end the other. Nothing else needs an order, so a tie elsewhere hides nothing.

use std::collections::BTreeMap;

use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::profile::SpanEnd;
use grudge_checkers_history::log::{OperationLog, Timeline};
use grudge_checkers_history::order::{HappenedBefore, OpId};
use grudge_checkers_history::{Event, History, Kind, Tape, by_number};
use grudge_checkers_invariants::holders::{self, Holder};
use grudge_checkers_linearizability::graph::Bounds;

use super::outcome::{Evidence, Outcome};
use super::trial::Trial;
use super::{spans, wording};
use crate::gate::Canonical;

/// The calls of one client for one lock, each in the order of their starts.
#[derive(Default)]
struct LockUser {
    /// The acquisitions that have succeeded, or may have.
    acquisitions: Vec<OpId>,
    /// The proofs and work that have succeeded.
    successes: Vec<OpId>,
    releases: Vec<OpId>,
    /// The proofs and work that were refused or got no answer.
    failures: Vec<OpId>,
}

/// A time in which a client certainly believes to hold a lock.
struct Belief {
    /// The call with whose return it begins.
    beginning: OpId,
    /// It lasts at least until the first of these is called.
    releases: Vec<OpId>,
    /// It lasts at least until the first of these returns.
    failures: Vec<OpId>,
}

/// The calls of a client that may still end a belief, in the order of their starts.
#[derive(Clone, Copy)]
struct Ends<'a> {
    calls: &'a [OpId],
    /// The most by which the clocks of that client differ.
    skew: i64,
}

struct Beliefs<'a> {
    trial: &'a Trial<'a>,
    order: &'a HappenedBefore,
    bounds: Bounds,
}

/// Returns the first overlap of two beliefs that is certain.
pub(super) fn refute(trial: &Trial<'_>, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
    let beliefs = Beliefs { trial, order, bounds };
    locks(trial)?.values().find_map(|users| {
        let mut all = Vec::from_iter(users.values().flat_map(|user| beliefs.of(user)));
        by_number::sort(&mut all, |belief| trial.log.op(belief.beginning).end);
        beliefs.overlap(&all).and_then(|pair| beliefs.violation(pair))
    })
}

/// Returns the users of each lock by their clients.
fn locks(trial: &Trial<'_>) -> Option<BTreeMap<Option<String>, BTreeMap<u32, LockUser>>> {
    let Trial { log, criterion, assumptions, .. } = *trial;
    let profile = criterion.profile();
    let timeline = Timeline::sequential(log, sorted_by_start(log));

    let mut locks: BTreeMap<_, BTreeMap<u32, LockUser>> = BTreeMap::new();
    let mut key = None;
    let mut add = |event: &Event| {
        let Some(op) = timeline.op_at(event.index as usize).filter(|_| profile.checks(&event.f)) else { return };
        if event.kind == Kind::Invoke {
            key.clone_from(&event.key);
            return;
        }

        let user = locks.entry(key.take()).or_default().entry(log.op(op).client).or_default();
        match (profile.observers.contains(&event.f.as_str()), holders::end_by(event)) {
            (true, _) if event.kind == Kind::Fail => {}
            (true, _) => user.acquisitions.push(op),
            (false, SpanEnd::AtCall) => user.releases.push(op),
            (false, SpanEnd::AtReturn) => user.failures.push(op),
            (false, SpanEnd::Never) => user.successes.push(op),
        }
    };

    Canonical::new(&timeline, criterion, assumptions).play(&mut add).ok()?;
    Some(locks)
}

fn sorted_by_start(log: &OperationLog) -> impl Iterator<Item = OpId> {
    let mut ops = Vec::from_iter(log.ops());
    by_number::sort(&mut ops, |op| log.op(*op).start);
    ops.into_iter()
}

impl Beliefs<'_> {
    /// Returns the beliefs of one client.
    fn of(&self, user: &LockUser) -> Vec<Belief> {
        let log = self.trial.log;
        let all = [&user.acquisitions, &user.successes, &user.releases, &user.failures].into_iter().flatten();
        let skew = if self.order.has_one_clock(all.copied()) { 0 } else { self.order.skew };

        let mut releases = Ends { calls: &user.releases, skew };
        let mut failures = Ends { calls: &user.failures, skew };
        let mut successes = user.successes.iter().copied().peekable();
        let mut beliefs = Vec::new();

        for acquisition in user.acquisitions.iter().copied().take_while(|_| !self.bounds.is_over()) {
            let releases = self.next_of(&mut releases, acquisition);
            let belief_from = |beginning: OpId, failures: &mut Ends<'_>| Belief {
                beginning,
                releases: releases.clone(),
                failures: self.next_of(failures, beginning),
            };

            let granted = belief_from(acquisition, &mut failures);
            let mut latest = (log.op(acquisition).outcome == Kind::Ok).then_some(granted);

            // A success shows the belief after an acquisition without an answer, and renews it after a failure.
            let mut later_failures = failures;
            let is_early = |success: &OpId| releases.iter().all(|it| log.op(*success).start <= log.op(*it).start);
            while let Some(success) = successes.next_if(is_early) {
                let is_before_all = |ends: &[OpId]| ends.iter().all(|end| self.is_over_before(success, *end));
                let is_owned = self.is_over_before(acquisition, success) && is_before_all(&releases);

                if is_owned && !latest.as_ref().is_some_and(|belief| is_before_all(&belief.failures)) {
                    beliefs.extend(latest.replace(belief_from(success, &mut later_failures)));
                }
            }
            beliefs.extend(latest);
        }
        beliefs
    }

    /// Returns the calls of which each may be the first that is not over before an operation. It forgets those that are
    /// over before all later operations, too.
    fn next_of(&self, ends: &mut Ends<'_>, op: OpId) -> Vec<OpId> {
        let log = self.trial.log;
        let Ends { calls, skew } = *ends;
        let latest_end = |call: &OpId| log.op(*call).end.saturating_add(skew);
        ends.calls = &calls[calls.iter().take_while(|call| latest_end(call) < log.op(op).start).count()..];

        let mut open = ends.calls.iter().copied().filter(|call| !self.is_over_before(*call, op)).peekable();
        let latest_start = open.peek().map(latest_end);
        open.take_while(|call| Some(log.op(*call).start) <= latest_start).collect()
    }

    /// Returns true if a client has had its answer, or has given up waiting for it, before it made another call.
    fn is_over_before(&self, first: OpId, second: OpId) -> bool {
        let log = self.trial.log;
        log.op(first).end.saturating_add(self.order.skew_between(first, second)) < log.op(second).start
            || self.order.relation(first, second).is_some()
    }

    /// Returns true if a belief certainly lasts until after an operation of another client has returned.
    fn outlasts(&self, belief: &Belief, op: OpId) -> bool {
        let is_before_call = |end: &OpId| self.order.relation(op, *end).is_some();
        let is_before_return = |end: &OpId| {
            is_before_call(end) || spans::returns_first(self.trial.log, op, *end, self.order.skew_between(op, *end))
        };
        belief.releases.iter().all(is_before_call) && belief.failures.iter().all(is_before_return)
    }

    /// Returns the first two beliefs that overlap. They are in the order in which they begin.
    fn overlap<'b>(&self, beliefs: &'b [Belief]) -> Option<[&'b Belief; 2]> {
        let op = |op: OpId| self.trial.log.op(op);
        let mut open: Vec<&Belief> = Vec::new();

        for later in beliefs.iter().take_while(|_| !self.bounds.is_over()) {
            let now = op(later.beginning).end;
            open.retain(|belief| belief.ends().all(|end| now <= op(end).end));

            let overlaps = |earlier: &&Belief| {
                op(earlier.beginning).client != op(later.beginning).client
                    && self.outlasts(earlier, later.beginning)
                    && self.outlasts(later, earlier.beginning)
            };
            if let Some(earlier) = open.iter().copied().find(overlaps) {
                return Some([earlier, later]);
            }
            open.push(later);
        }
        None
    }

    /// Puts an overlap into words.
    fn violation(&self, pair: [&Belief; 2]) -> Option<Outcome> {
        let Trial { log, criterion, assumptions, .. } = *self.trial;
        let ends = pair.map(|belief| belief.ends().min_by_key(|end| log.op(*end).start));
        let ops = pair.iter().map(|belief| belief.beginning).chain(ends.into_iter().flatten());

        let timeline = Timeline::loose(log, ops, 0);
        let events = Canonical::new(&timeline, criterion, assumptions).pick(&Vec::from_iter(0..timeline.len())).ok()?;
        let history = History { events };
        let operations = history.operations().ok()?;

        let operation = |op: OpId| operations.iter().copied().find(|it| timeline.op_at(it.call) == Some(op));
        let holder =
            |at: usize| Some(Holder { beginning: operation(pair[at].beginning)?, end: ends[at].and_then(operation) });
        let diagnosis = holders::at_once([holder(0)?, holder(1)?]);

        let name = diagnosis.name();
        let mut judgement = Judgement::bare(diagnosis.verdict, log.operation_count());
        let shown = wording::translate(&mut judgement, &timeline, log);
        let proof = self.trial.verify(&timeline, &judgement);
        Some(Outcome { name, evidence: Evidence { shown, ..Evidence::default() }, proof, ..Outcome::of(judgement) })
    }
}

impl Belief {
    fn ends(&self) -> impl Iterator<Item = OpId> {
        self.releases.iter().chain(&self.failures).copied()
    }
}
