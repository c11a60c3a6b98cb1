//! The reads with which a plan of data ends, so that its durability can be checked.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::integrity::Shape;

use super::generate::RunState;
use crate::generator::{Boxed, Generator, Next, SharedReads, Worker};
use crate::operation::Invocation;

/// The objects on which a plan operates. Each key is one, and is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Objects {
    /// `write`, `cas` and `read`. A write replaces all that were acknowledged before it began.
    Registers,
    /// The same operations, but any write may win in the end.
    EventualRegisters,
    /// `add` of one element, and `read` of a list of all.
    Sets,
}

impl Objects {
    pub(super) fn shape(self) -> Shape {
        match self {
            Objects::Registers => Shape::Registers,
            Objects::EventualRegisters => Shape::EventualRegisters,
            Objects::Sets => Shape::Sets,
        }
    }
}

/// A last phase after which the workers of each node read all keys.
pub(super) struct WithLastReads {
    inner: Boxed<Invocation>,
    run: Arc<RunState>,
    reads: SharedReads<Invocation>,
    /// The workers for which `inner` has ended.
    readers: BTreeSet<Worker>,
}

impl WithLastReads {
    pub(super) fn new(inner: Boxed<Invocation>, run: Arc<RunState>, reads: SharedReads<Invocation>) -> WithLastReads {
        WithLastReads { inner, run, reads, readers: BTreeSet::new() }
    }
}

impl Generator<Invocation> for WithLastReads {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if !self.readers.contains(&worker) {
            match self.inner.next(now, worker) {
                Next::Done => self.readers.insert(worker),
                next => return next,
            };
        }

        let read = self.reads.next(now, worker, || reads_of(&self.run.used_keys()));
        read.cloned().map_or(Next::Done, Next::Op)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        match worker.filter(|worker| self.readers.contains(worker)) {
            Some(reader) if event.kind == Kind::Ok => {
                self.reads.finish(now, reader);
            }
            Some(_) => {}
            None => self.inner.update(now, worker, event),
        }
    }
}

/// Returns a read of each key. A plan without keys has one object.
fn reads_of(keys: &BTreeSet<String>) -> Vec<Invocation> {
    let read = Invocation::new("read");
    if keys.is_empty() {
        return vec![read];
    }

    keys.iter().map(|key| read.clone().on(key.clone())).collect()
}
