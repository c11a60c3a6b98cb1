//! The ordered output queue of a replica, used by the driver and the simulator. Output behind a write waits until the
//! write is durable, unless it is a reply that may overtake; output behind an armed failpoint waits until the replica
//! has been halted there and resumed.

use std::collections::VecDeque;

use crate::replica::failpoint::Failpoint;
use crate::replica::{Output, Replica, ReplicaEvent, Time};
use crate::storage::wal::LogWrite;

/// A write that takes longer has stalled. It is also the interval of keep-alive messages.
const STALL: Time = Time::from_millis(25);
/// After a stall of this length no keep-alive messages are sent, so that a leader with a broken disk is replaced.
const MAX_STALL: Time = Time::from_secs(1);
/// With so many waiting outputs, further messages are dropped, as the network might do.
pub(crate) const MAX_OUTPUTS: usize = 1 << 18;

/// Output that is ready to take effect.
#[derive(Debug)]
pub(crate) enum ReadyOutput<R: Replica> {
    Output(Output<R>),
    /// The replica has reached an armed failpoint. Nothing else is released until [`Outbox::resume`].
    Halt(Failpoint),
}

/// The result of pushing an output.
#[derive(Debug)]
pub(crate) enum PushResult<R: Replica> {
    /// It waits for nothing, and takes effect now.
    Ready(ReadyOutput<R>),
    /// A write for the disk. Writes go there at once and in order, numbered from 1.
    Write(LogWrite<R::Record>),
    /// It waits in the queue.
    Queued,
}

#[derive(Debug)]
pub(crate) struct Outbox<R: Replica> {
    queue: VecDeque<QueueEntry<R>>,
    written: u64,
    durable: u64,
    hold: HaltState<R>,
    /// Set while outputs wait for the oldest write.
    waiting: Option<WriteWait>,
}

/// The wait for a write that is not durable yet.
#[derive(Clone, Copy, Debug)]
struct WriteWait {
    since: Time,
    /// The time of the next [`Outbox::keep_alive`].
    next: Time,
}

#[derive(Debug)]
enum QueueEntry<R: Replica> {
    Output(Output<R>),
    Barrier(u64),
    Halt(Failpoint),
}

/// The state of the halt at an armed failpoint.
#[derive(Debug)]
enum HaltState<R: Replica> {
    None,
    /// The failpoint is in the queue; these outputs came after it.
    Queued(Vec<Output<R>>),
    /// The replica is halted at the failpoint; these outputs came after it.
    Halted(Vec<Output<R>>),
}

impl<R: Replica> Outbox<R> {
    pub(crate) fn new() -> Self {
        Outbox { queue: VecDeque::new(), written: 0, durable: 0, hold: HaltState::None, waiting: None }
    }

    /// Queues an output. `armed` tells whether a failpoint that is pushed is armed.
    pub(crate) fn push(&mut self, output: Output<R>, armed: impl FnOnce(Failpoint) -> bool) -> PushResult<R> {
        // Nothing after an armed failpoint may take effect, not even a write.
        if let HaltState::Queued(held) | HaltState::Halted(held) = &mut self.hold {
            held.push(output);
            return PushResult::Queued;
        }

        let write = match output {
            Output::Persist(records) => LogWrite::Append(records),
            Output::Rewrite(checkpoint) => LogWrite::Rewrite(checkpoint),
            Output::Event(ReplicaEvent::Reached(point)) if armed(point) => return self.push_halt(point),
            // The message is dropped, which every protocol must tolerate.
            Output::Send { .. } if self.queue.len() >= MAX_OUTPUTS => return PushResult::Queued,
            Output::Reply { ref reply, .. } if R::may_overtake(reply) => {
                return PushResult::Ready(ReadyOutput::Output(output));
            }
            other if self.queue.is_empty() => return PushResult::Ready(ReadyOutput::Output(other)),
            other => {
                self.queue.push_back(QueueEntry::Output(other));
                return PushResult::Queued;
            }
        };

        // The write goes to the disk at once. Its barrier holds back later outputs until it is durable.
        self.written += 1;
        self.queue.push_back(QueueEntry::Barrier(self.written));
        PushResult::Write(write)
    }

    fn push_halt(&mut self, point: Failpoint) -> PushResult<R> {
        if self.queue.is_empty() {
            self.hold = HaltState::Halted(Vec::new());
            return PushResult::Ready(ReadyOutput::Halt(point));
        }

        self.hold = HaltState::Queued(Vec::new());
        self.queue.push_back(QueueEntry::Halt(point));
        PushResult::Queued
    }

    /// Records that all writes up to and including this number are durable.
    pub(crate) fn persisted(&mut self, upto: u64) {
        self.durable = self.durable.max(upto);
        self.waiting = None;
    }

    /// Returns the messages that are due because a write has stalled. Called after each step.
    pub(crate) fn keep_alive(&mut self, now: Time, replica: &R) -> Vec<Output<R>> {
        if self.queue.is_empty() || !matches!(self.hold, HaltState::None) {
            self.waiting = None;
            return Vec::new();
        }

        let WriteWait { since, next } = self.waiting.get_or_insert(WriteWait { since: now, next: now + STALL });
        if now < *next {
            return Vec::new();
        }

        *next = now + STALL;
        let alive = replica.keep_alive().into_iter().filter(|_| now < *since + MAX_STALL);
        alive.map(|(to, message)| Output::Send { to, message }).collect()
    }

    /// Returns the time at which [`Outbox::keep_alive`] may have something.
    pub(crate) fn wake(&self) -> Time {
        self.waiting.map_or(Time::MAX, |wait| wait.next)
    }

    /// Takes the next output that is not waiting for a write.
    pub(crate) fn pop(&mut self) -> Option<ReadyOutput<R>> {
        while let Some(QueueEntry::Barrier(write)) = self.queue.front() {
            if *write > self.durable {
                return None;
            }
            self.queue.pop_front();
        }

        match self.queue.pop_front() {
            Some(QueueEntry::Output(output)) => Some(ReadyOutput::Output(output)),
            Some(QueueEntry::Halt(point)) => {
                self.hold = match std::mem::replace(&mut self.hold, HaltState::None) {
                    HaltState::Queued(held) => HaltState::Halted(held),
                    HaltState::None | HaltState::Halted(_) => unreachable!("one point at a time is on its way"),
                };
                Some(ReadyOutput::Halt(point))
            }
            Some(QueueEntry::Barrier(_)) | None => None,
        }
    }

    /// Ends the halt and returns the outputs that it held back, in order, to be pushed again. Empty if the replica is
    /// not halted.
    pub(crate) fn resume(&mut self) -> Vec<Output<R>> {
        match std::mem::replace(&mut self.hold, HaltState::None) {
            HaltState::Halted(held) => held,
            other => {
                self.hold = other;
                Vec::new()
            }
        }
    }

    /// Returns the number of waiting outputs and barriers.
    pub(crate) fn len(&self) -> usize {
        let held = match &self.hold {
            HaltState::None => 0,
            HaltState::Queued(held) | HaltState::Halted(held) => held.len(),
        };
        self.queue.len() + held
    }
}
