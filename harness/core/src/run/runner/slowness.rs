//! Tells timeouts that a correct but slow system can cause from those of a system that has stopped.
//!
//! A timeout only says that the client has stopped waiting. It counts against the system if the history shows that the
//! system could have answered in time. Some correct servers never can: one whose calls take about as long as
//! `--timeout`, or longer and longer, one that still works on calls which were given up, and one that has fewer
//! connections than workers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use grudge_checkers::history::{Operation, Outcome, Process};
use grudge_testbed::console::names::distinct;
use grudge_testbed::nemesis::FaultTimes;
use grudge_workloads::operation::{LOCAL_OPERATIONS, is_timeout};

use super::core::UnrecoveredWorker;

/// Calls that were given up explain a silence if they take this share of it. The speed of a server is only estimated.
const MIN_BUSY_SHARE: f64 = 0.75;
/// A call that usually takes this share of its timeout may well exceed it.
const NEAR_TIMEOUT: f64 = 0.8;
/// The number of last answers that tell how fast the system is now. It may have become slower during the run.
const RECENT_CALLS: usize = 5;
/// A call that has taken this share of its timeout is a sign of a queue, or of calls that take longer and longer.
const LONG_CALL: f64 = 0.5;
/// Calls have become slower if one of the last took so many times as long as the first ones.
const SLOWDOWN: f64 = 2.0;

/// The calls of a run whose workers have not recovered.
pub(super) struct Stall<'a> {
    pub(super) operations: &'a [Operation<'a>],
    pub(super) unrecovered: &'a [UnrecoveredWorker],
    pub(super) faults: FaultTimes,
    /// The number of all workers.
    pub(super) workers: usize,
    /// The time after which a client gives a call up.
    pub(super) timeout: Duration,
}

impl Stall<'_> {
    /// Returns the reason why a correct system may have left these workers without an answer, if there is one.
    pub(super) fn excuse(&self) -> Option<String> {
        let nodes = self.silent_nodes()?;

        let given_up =
            self.calls(None).into_iter().rfind(|call| timed_out(call)).filter(|call| self.was_given_up(call))?;

        let at_each_node = || {
            let excuses = nodes.iter().map(|node| self.backlog(Some(node)).or_else(|| self.starvation(node)));
            excuses.collect::<Option<Vec<String>>>()?.into_iter().next()
        };
        self.never_in_time()
            .or_else(|| self.backlog(None))
            .or_else(|| self.near_timeout(given_up))
            .or_else(at_each_node)
            .or_else(|| self.slowdown(given_up))
    }

    /// Returns true if a client has stopped waiting for a call, which it may do somewhat earlier than it has to. A server
    /// that reports a timeout at once has answered.
    fn was_given_up(&self, call: &Operation<'_>) -> bool {
        timed_out(call) && seconds(call) >= self.timeout.as_secs_f64() / 4.0
    }

    /// Returns the nodes at which workers have errors, if most errors at each of them are timeouts.
    fn silent_nodes(&self) -> Option<Vec<&str>> {
        let mut majorities: BTreeMap<&str, i64> = BTreeMap::new();
        for worker in self.unrecovered {
            for error in &worker.errors {
                *majorities.entry(&worker.node).or_default() += if is_timeout(error) { 1 } else { -1 };
            }
        }

        let are_silent = !majorities.is_empty() && majorities.values().all(|majority| *majority > 0);
        if are_silent { Some(majorities.into_keys().collect()) } else { None }
    }

    /// Returns the calls that were sent to a node, or to any.
    fn calls(&self, node: Option<&str>) -> Vec<&Operation<'_>> {
        let is_sent =
            |call: &&Operation<'_>| call.process() != Process::Nemesis && !LOCAL_OPERATIONS.contains(&call.f());
        let is_there = |call: &&Operation<'_>| node.is_none() || call.invoke.node.as_deref() == node;
        self.operations.iter().filter(is_sent).filter(is_there).collect()
    }

    /// Excuses operations that have never succeeded: nothing shows that they take less than the timeout.
    fn never_in_time(&self) -> Option<String> {
        let errors = self.unrecovered.iter().flat_map(|worker| &worker.errors);
        let waiting = distinct(errors.filter_map(|error| Some(error.split_once(' ')?.0)).collect());

        let has_succeeded = self.operations.iter().any(|call| succeeded(call) && waiting.contains(&call.f()));
        let f = waiting.first().filter(|_| !has_succeeded)?;
        Some(format!(
            "no `{f}` was answered in time in the whole run, so the system may only be slower than --timeout: raise that"
        ))
    }

    /// Excuses calls that take about as long as their timeout even if all is well. A transaction takes longer with each
    /// of its steps.
    fn near_timeout(&self, given_up: &Operation<'_>) -> Option<String> {
        let steps = |call: &Operation<'_>| call.invoke.value.as_array().map_or(1, |steps| steps.len().max(1)) as f64;

        let alike = self.operations.iter().filter(|call| succeeded(call) && call.f() == given_up.f());
        let usual = median(alike.map(|call| seconds(call) / steps(call)).collect())? * steps(given_up);
        let is_near = usual >= NEAR_TIMEOUT * seconds(given_up);
        if !is_near {
            return None;
        }

        Some(format!(
            "a `{}` like that of {} usually takes {usual:.1} s, so the system may only be slower than --timeout: raise that",
            given_up.f(),
            given_up.events()
        ))
    }

    /// Excuses calls that took longer and longer before they timed out, as the reads of a growing set do.
    fn slowdown(&self, given_up: &Operation<'_>) -> Option<String> {
        let is_undisturbed = |call: &&Operation<'_>| self.faults.within(&span(call)).is_zero();
        let alike = self.operations.iter().filter(|call| succeeded(call) && call.f() == given_up.f());
        let lengths: Vec<f64> = alike.filter(is_undisturbed).map(seconds).collect();

        let at_first = lengths.iter().take(RECENT_CALLS).copied().reduce(f64::min)?;
        let at_last = lengths.iter().rev().take(RECENT_CALLS).copied().reduce(f64::max)?;
        let has_slowed = at_last >= LONG_CALL * seconds(given_up) && at_last >= SLOWDOWN * at_first;
        if !has_slowed {
            return None;
        }

        Some(format!(
            "a `{}` took {at_first:.2} s at first and {at_last:.2} s in the end, so the system may only have become \
             slower than --timeout: raise that",
            given_up.f()
        ))
    }

    /// Excuses a server that has got calls as fast as it was ever seen to answer them, since its last answer.
    fn backlog(&self, node: Option<&str>) -> Option<String> {
        let calls = self.calls(node);
        let successes = || calls.iter().filter(|call| succeeded(call));
        let last_answer = successes().map(|call| span(call).end).max()?;

        // A failure that has taken as long as a success, such as that of a compare-and-set, was the same work.
        let fastest = successes().map(|call| seconds(call)).fold(f64::MAX, f64::min);
        let was_work =
            |call: &Operation<'_>| call.outcome() == Outcome::Fail && !timed_out(call) && seconds(call) >= fastest;
        let answered = calls.iter().filter(|call| succeeded(call) || was_work(call));
        let answered: Vec<Range<Duration>> = answered.map(|call| span(call)).collect();
        let per_call = self.time_per_call(answered.clone()).max(self.time_per_recent_call(answered));

        let given_up = calls.iter().filter(|call| self.was_given_up(call)).map(|call| span(call).end);
        let given_up: Vec<Duration> = given_up.filter(|end| *end > last_answer).collect();
        let silence = last_answer..*given_up.iter().max()?;
        let working_time = (silence.end - silence.start).saturating_sub(self.faults.within(&silence));

        // Without a sign of a queue, the rate that was seen is that of the clients, and no limit of the server. A queue
        // that has grown during a fault leaves no such sign.
        let is_recent = |call: &Operation<'_>| span(call).end + self.timeout >= last_answer;
        let has_waited = |call: &Operation<'_>| seconds(call) >= LONG_CALL * self.timeout.as_secs_f64();
        let was_queueing = successes().any(|call| is_recent(call) && has_waited(call));
        if !was_queueing && self.faults.within(&silence).is_zero() {
            return None;
        }

        let work = per_call * given_up.len() as f64;
        let may_be_busy = work >= MIN_BUSY_SHARE * working_time.as_secs_f64();
        if !may_be_busy {
            return None;
        }

        Some(format!(
            "{} was only seen to answer {:.1} calls a second, and {} have timed out since its last answer, so it may \
             still be busy with those: lower --concurrency, or raise --timeout",
            node.unwrap_or("the system"),
            per_call.recip(),
            given_up.len()
        ))
    }

    /// Estimates the seconds of work for one call, from the time in which any of these calls was pending. They must be
    /// in the order of their beginnings.
    fn time_per_call(&self, mut answered: Vec<Range<Duration>>) -> f64 {
        // A call that waits for the end of a pause says nothing about the speed.
        let is_undisturbed = |call: &Range<Duration>| self.faults.within(call).is_zero();
        if answered.iter().any(is_undisturbed) {
            answered.retain(is_undisturbed);
        }

        let mut busy = Duration::ZERO;
        let mut covered_until = Duration::ZERO;
        for call in &answered {
            busy += call.end.saturating_sub(call.start.max(covered_until));
            covered_until = covered_until.max(call.end);
        }
        busy.as_secs_f64() / answered.len() as f64
    }

    /// Estimates the same from the last answers alone: from the time between them, as far as calls were pending then.
    fn time_per_recent_call(&self, mut answered: Vec<Range<Duration>>) -> f64 {
        answered.sort_by_key(|call| call.end);
        let mut recent = answered.split_off(answered.len().saturating_sub(RECENT_CALLS));
        let [first, .., last] = &recent[..] else { return 0.0 };

        let working_time = (last.end - first.end).saturating_sub(self.faults.within(&(first.end..last.end)));
        let between_answers = working_time.as_secs_f64() / (recent.len() - 1) as f64;

        recent.sort_by_key(|call| call.start);
        between_answers.min(self.time_per_call(recent))
    }

    /// Excuses a node that has never served one of its workers, although it served others after the last fault.
    fn starvation(&self, node: &str) -> Option<String> {
        let calls = self.calls(Some(node));
        let worker_of = |call: &Operation<'_>| match call.process() {
            Process::Client(process) => Some(process as usize % self.workers),
            Process::Nemesis => None,
        };

        let mut served = BTreeSet::new();
        let mut last_successes = BTreeMap::new();
        for call in calls.iter().filter(|call| succeeded(call)) {
            served.extend(worker_of(call));
            last_successes.insert(call.f(), span(call).start);
        }

        // A call that a fault has kept waiting says nothing about connections.
        let calls = calls.iter().filter(|call| span(call).start >= self.faults.end());
        let was_overtaken = |call: &Operation<'_>| last_successes.get(call.f()).is_some_and(|at| *at > span(call).end);
        let overtaken = calls.filter(|call| self.was_given_up(call) && was_overtaken(call));
        let starved = overtaken.filter_map(|call| worker_of(call)).find(|worker| !served.contains(worker))?;
        Some(format!(
            "{node} has never answered worker {starved}, but has answered others, so it may serve only a few \
             connections at a time: lower --concurrency"
        ))
    }
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

fn succeeded(call: &Operation<'_>) -> bool {
    call.outcome() == Outcome::Ok
}

fn timed_out(call: &Operation<'_>) -> bool {
    call.completion.and_then(|end| end.error.as_deref()).is_some_and(is_timeout)
}

fn seconds(call: &Operation<'_>) -> f64 {
    span(call).end.saturating_sub(span(call).start).as_secs_f64()
}

/// Returns the time from the invocation of a call to its completion.
fn span(call: &Operation<'_>) -> Range<Duration> {
    Duration::from_nanos(call.invoke.time)..Duration::from_nanos(call.completion.unwrap_or(call.invoke).time)
}
