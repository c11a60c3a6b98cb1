//! The threads that can run, and the random choice among them.

use std::collections::VecDeque;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::machine::Stream;
use crate::process::ThreadId;
use crate::settings::Settings;

/// The calls that a thread makes in a turn which is not drawn.
const FIXED_TURN: u32 = 64;

pub(super) struct RunQueue {
    rng: ChaCha8Rng,
    longest_turn: u32,
    /// The threads of the harness, which run first and in turn.
    first: VecDeque<ThreadId>,
    others: Vec<ThreadId>,
    /// Those of the others that are to take a signal.
    preferred: Vec<ThreadId>,
    /// The thread that the harness has interrupted, with the rest of its slice. It goes on as if nothing had happened.
    interrupted: Option<Turn>,
}

/// A thread with the number of calls that it may make.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    pub thread: ThreadId,
    pub calls: u32,
}

impl RunQueue {
    pub(super) fn new(settings: &Settings) -> RunQueue {
        let rng = Stream::Scheduling.of(settings.seed);
        let longest_turn = settings.longest_turn.max(1);
        RunQueue {
            rng,
            longest_turn,
            first: VecDeque::new(),
            others: Vec::new(),
            preferred: Vec::new(),
            interrupted: None,
        }
    }

    pub(super) fn reseed(&mut self, rng: ChaCha8Rng) {
        self.rng = rng;
    }

    pub(super) fn push(&mut self, thread: ThreadId, is_of_harness: bool) {
        if is_of_harness { self.first.push_back(thread) } else { self.others.push(thread) }
    }

    /// Keeps the rest of a turn that the harness interrupts. Returns false if it has another one already.
    pub(super) fn keep(&mut self, rest: Turn) -> bool {
        if self.interrupted.is_some() {
            return false;
        }

        self.interrupted = Some(rest);
        true
    }

    pub(super) fn prefer(&mut self, thread: ThreadId) {
        if let Some(place) = self.first.iter().position(|other| *other == thread) {
            self.first.remove(place);
            self.first.push_front(thread);
        } else if let Some(place) = self.others.iter().position(|other| *other == thread) {
            self.preferred.push(self.others.remove(place));
        }
    }

    pub(super) fn remove(&mut self, thread: ThreadId) {
        self.first.retain(|other| *other != thread);
        self.others.retain(|other| *other != thread);
        self.preferred.retain(|other| *other != thread);
        self.interrupted.take_if(|turn| turn.thread == thread);
    }

    pub(super) fn has_harness(&self) -> bool {
        !self.first.is_empty()
    }

    pub(super) fn has_preferred(&self) -> bool {
        !self.preferred.is_empty()
    }

    pub(super) fn pop(&mut self) -> Option<Turn> {
        if self.has_harness() {
            return self.pop_of_harness();
        }

        let thread = match self.preferred.pop() {
            Some(preferred) => preferred,
            None if self.interrupted.is_some() => return self.interrupted.take(),
            None if self.others.is_empty() => return None,
            None => self.others.swap_remove(self.rng.random_range(0..self.others.len() as u32) as usize),
        };
        Some(Turn { thread, calls: self.rng.random_range(1..=self.longest_turn) })
    }

    pub(super) fn pop_of_harness(&mut self) -> Option<Turn> {
        Some(Turn { thread: self.first.pop_front()?, calls: FIXED_TURN })
    }

    /// Takes the first thread outside the harness that meets a condition.
    pub(super) fn pop_where(&mut self, is_wanted: impl Fn(ThreadId) -> bool) -> Option<Turn> {
        let interrupted = self.interrupted.map(|turn| turn.thread);
        let thread = self.preferred.iter().chain(&self.others).copied().chain(interrupted).find(|id| is_wanted(*id))?;

        self.remove(thread);
        Some(Turn { thread, calls: FIXED_TURN })
    }

    /// Exchanges a thread that was drawn for the best one that could have been. `is_better` compares two.
    pub(super) fn exchange_for_best(
        &mut self,
        mut best: ThreadId,
        mut is_better: impl FnMut(ThreadId, ThreadId) -> bool,
    ) -> ThreadId {
        for other in &mut self.others {
            if is_better(*other, best) {
                std::mem::swap(other, &mut best);
            }
        }
        best
    }
}
