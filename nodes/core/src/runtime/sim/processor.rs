//! The processor of a simulated process: steps and bytes cost time, and inputs wait in the driver's order and limits.

use std::collections::VecDeque;
use std::time::Duration;

use crate::replica::{ClientId, NodeId, Replica, Time};
use crate::runtime::limits::{MESSAGES_IN_A_ROW, PEER_QUEUE, TURN, WAITING_OUTPUTS};

/// An input of a process.
pub(super) enum ProcessInput<R: Replica> {
    Tick,
    Message { from: NodeId, message: Box<R::Message>, bytes: usize },
    Request { client: ClientId, request: Box<R::Request> },
    Persisted(u64),
    FsyncFailed,
}

/// A process does the work of one turn in no time, and then waits until the time has caught up with it. So only an
/// overloaded process causes events of its own.
pub(super) struct Processor<R: Replica> {
    busy_until: Time,
    /// The inputs of the disk and the timer, which are the most urgent.
    own: VecDeque<ProcessInput<R>>,
    /// The messages of peers.
    messages: VecDeque<ProcessInput<R>>,
    /// The requests of clients, which are the least urgent.
    requests: VecDeque<ProcessInput<R>>,
    /// The messages of peers since the last request of a client.
    messages_in_a_row: usize,
}

impl<R: Replica> Processor<R> {
    pub(super) fn new() -> Self {
        Processor {
            busy_until: Time::ZERO,
            own: VecDeque::new(),
            messages: VecDeque::new(),
            requests: VecDeque::new(),
            messages_in_a_row: 0,
        }
    }

    /// Queues an input. A message that finds no room is dropped; a request waits in its connection.
    pub(super) fn push(&mut self, input: ProcessInput<R>) {
        let Processor { own, messages, requests, .. } = self;
        match input {
            ProcessInput::Tick | ProcessInput::Persisted(_) | ProcessInput::FsyncFailed => own.push_back(input),
            ProcessInput::Message { .. } if messages.len() >= PEER_QUEUE => {}
            ProcessInput::Message { .. } => messages.push_back(input),
            ProcessInput::Request { .. } => requests.push_back(input),
        }
    }

    /// Takes the most urgent input that the process has time for, while so many outputs wait for its disk.
    pub(super) fn next(&mut self, now: Time, waiting_outputs: usize) -> Option<ProcessInput<R>> {
        if self.is_busy(now) {
            return None;
        }

        // As in the driver, peers come before clients, but a client gets its turn after some messages in a row.
        let has_request = waiting_outputs < WAITING_OUTPUTS && !self.requests.is_empty();
        if !self.own.is_empty() {
            self.own.pop_front()
        } else if has_request && (self.messages.is_empty() || self.messages_in_a_row >= MESSAGES_IN_A_ROW) {
            self.messages_in_a_row = 0;
            self.requests.pop_front()
        } else {
            self.messages.pop_front().inspect(|_| self.messages_in_a_row += 1)
        }
    }

    fn is_busy(&self, now: Time) -> bool {
        self.busy_until > now + TURN
    }

    /// Accounts for work. If it ends the turn, returns the time of the next one.
    pub(super) fn spend(&mut self, now: Time, work: Duration) -> Option<Time> {
        self.busy_until = self.busy_until.max(now) + work;
        self.is_busy(now).then_some(self.busy_until)
    }
}
