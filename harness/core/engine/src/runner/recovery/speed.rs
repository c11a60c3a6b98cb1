//! How long a call of the probe has to wait.
//!
//! A server may go on working on calls that their clients have given up, and a new call then waits behind all of them.
//! Only the speed that the server has shown can tell how long that takes.

use std::collections::VecDeque;
use std::time::Duration;

/// The number of last answers that tell how fast the system is now. It may have become slower during the run.
const RECENT_CALLS: usize = 5;
/// The work that is left is only estimated, and gets this much more time.
const WORK_MARGIN: f64 = 1.25;
/// A call may take this multiple of the time that the slowest of the last ones took.
const LATENCY_MARGIN: u32 = 2;

/// A call that has ended.
#[derive(Clone, Copy)]
pub(crate) struct EndedCall {
    pub(crate) f: &'static str,
    /// The index of its worker's node.
    pub(crate) node: usize,
    pub(crate) start: Duration,
    pub(crate) end: Duration,
}

/// The speed that a system has shown. Its nodes may each have a queue, or share one.
pub(crate) struct Speed {
    whole: Queue,
    nodes: Vec<Queue>,
    /// The operations that have ever succeeded.
    answered: Vec<&'static str>,
    /// The time of the last event of the nemesis.
    last_fault: Duration,
}

/// The calls of a server that may have to do one after the other.
#[derive(Clone, Default)]
struct Queue {
    last_answer: Duration,
    /// The number of answers that tell its speed, and the time that they took together.
    answers: u32,
    work: Duration,
    recent: VecDeque<Answer>,
    /// The calls that were given up since the last answer, of operations that have succeeded before.
    given_up: u32,
    /// Those of other operations.
    given_up_unmeasured: u32,
}

#[derive(Clone, Copy)]
struct Answer {
    latency: Duration,
    /// The part of that which came after the previous answer.
    work: Duration,
}

impl Speed {
    pub(crate) fn new(nodes: usize) -> Speed {
        let whole = Queue::default();
        Speed { nodes: vec![whole.clone(); nodes], whole, answered: Vec::new(), last_fault: Duration::ZERO }
    }

    pub(crate) fn record_fault(&mut self, now: Duration) {
        self.last_fault = now;
    }

    pub(crate) fn record_success(&mut self, call: EndedCall) {
        if !self.answered.contains(&call.f) {
            self.answered.push(call.f);
        }

        // A call that has waited for the end of a pause says nothing about the speed.
        let is_undisturbed = call.start >= self.last_fault;
        self.whole.record_success(call, is_undisturbed);
        self.nodes[call.node].record_success(call, is_undisturbed);
    }

    pub(crate) fn record_timeout(&mut self, call: EndedCall) {
        let is_measured = self.answered.contains(&call.f);
        for queue in [&mut self.whole, &mut self.nodes[call.node]] {
            queue.given_up += u32::from(is_measured);
            queue.given_up_unmeasured += u32::from(!is_measured);
        }
    }

    /// Returns the time that a correct system may need for a call that begins now. An operation that has never succeeded
    /// has taken longer than `timeout`, and may take as long as `long_call`.
    pub(super) fn time_to_answer(&self, now: Duration, timeout: Duration, long_call: Duration) -> Duration {
        // Nothing is known of a system that has never answered.
        if self.answered.is_empty() {
            return Duration::MAX;
        }

        let of_queue = |queue: &Queue| {
            let work = queue.work_per_call().unwrap_or(timeout) * queue.given_up + timeout * queue.given_up_unmeasured;
            let has_worked = now.saturating_sub(queue.last_answer.max(self.last_fault));

            let slowest = queue.recent.iter().map(|answer| answer.latency).max().unwrap_or(timeout);
            let latency = if queue.given_up_unmeasured > 0 { long_call } else { slowest };
            work.mul_f64(WORK_MARGIN).saturating_sub(has_worked) + latency * LATENCY_MARGIN
        };

        let queues = self.nodes.iter().chain([&self.whole]);
        queues.filter(|queue| queue.given_up + queue.given_up_unmeasured > 0).map(of_queue).max().unwrap_or_default()
    }
}

impl Queue {
    fn record_success(&mut self, call: EndedCall, is_undisturbed: bool) {
        if is_undisturbed {
            let work = call.end.saturating_sub(call.start.max(self.last_answer));
            self.answers = self.answers.saturating_add(1);
            self.work += work;

            if self.recent.len() == RECENT_CALLS {
                self.recent.pop_front();
            }
            self.recent.push_back(Answer { latency: call.end.saturating_sub(call.start), work });
        }

        // It has answered in time, so its queue was short.
        self.last_answer = call.end;
        self.given_up = 0;
        self.given_up_unmeasured = 0;
    }

    /// Returns the time for one call, over the whole run or of late, whichever is longer. A server with several threads
    /// may give its last answers all at once.
    fn work_per_call(&self) -> Option<Duration> {
        let overall = self.work.checked_div(self.answers)?;
        let recent: Duration = self.recent.iter().map(|answer| answer.work).sum();
        Some(overall.max(recent / self.recent.len() as u32))
    }
}
