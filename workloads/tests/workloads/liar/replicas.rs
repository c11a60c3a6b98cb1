//! Any state on three nodes, with the lies that need no knowledge of it.

use std::sync::Mutex;

use tokio::time::{Instant, sleep};

use super::lie::{DELAY, LAGGING_NODE, LATENCY, Liar, Lie};

pub trait State: Clone {
    type Write: Clone;

    fn apply(&mut self, write: &Self::Write);
}

/// The answer to a write that was applied all the same.
pub struct Refused;

pub struct Replicas<S: State> {
    pub liar: Liar,
    pub current: S,
    /// The state of the node that may lag, and the writes that it has not got.
    lagging: S,
    backlog: Vec<DueWrite<S::Write>>,
    /// The writes that take effect later.
    late: Vec<DueWrite<S::Write>>,
}

struct DueWrite<W> {
    due: Instant,
    write: W,
}

impl<S: State> Replicas<S> {
    pub fn new(state: S, liar: Liar) -> Replicas<S> {
        Replicas { liar, lagging: state.clone(), current: state, backlog: Vec::new(), late: Vec::new() }
    }

    /// Applies the writes that are due.
    pub fn tick(&mut self) {
        let now = Instant::now();
        let due: Vec<_> = self.late.extract_if(.., |late| late.due <= now).collect();
        due.into_iter().for_each(|late| self.apply(late.write));

        self.backlog.extract_if(.., |next| next.due <= now).for_each(|next| self.lagging.apply(&next.write));
    }

    /// Returns the state as a node has it.
    pub fn view(&mut self, node: usize) -> &S {
        let lags = node == LAGGING_NODE && (self.liar.tells(Lie::Stale) || self.liar.tells(Lie::Silent));
        if lags { &self.lagging } else { &self.current }
    }

    /// Applies a write at once, without a lie about it.
    pub fn apply(&mut self, write: S::Write) {
        self.current.apply(&write);
        if !self.liar.has_begun(Lie::Silent) {
            self.backlog.push(DueWrite { due: Instant::now() + DELAY, write });
        }
    }

    pub fn write(&mut self, write: S::Write) -> Result<(), Refused> {
        if self.liar.tells(Lie::Repeat) {
            self.late.push(DueWrite { due: self.liar.time_of_repetition(), write: write.clone() });
        }

        if self.liar.tells(Lie::Reorder) {
            self.late.push(DueWrite { due: Instant::now() + DELAY, write });
        } else if !self.liar.tells(Lie::Lose) {
            self.apply(write);
        }
        if self.liar.tells(Lie::Refuse) { Err(Refused) } else { Ok(()) }
    }
}

/// Lets a server answer a request, which takes its time in both directions.
pub async fn ask<S, T>(server: &Mutex<S>, answer: impl FnOnce(&mut S) -> T) -> T {
    sleep(LATENCY).await;
    let answer = answer(&mut server.lock().expect("no holder panics"));
    sleep(LATENCY).await;
    answer
}
