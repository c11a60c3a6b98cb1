//! Generators decide what each worker does next. They are pure: time comes in as an argument and randomness from a
//! seed, so the same generator drives real processes and simulated ones.
//!
//! # How a runner uses one
//!
//! A worker that is free asks [`Generator::next`] and does what it is told. Every event of the history, also the
//! nemesis's, is shown to [`Generator::update`] in the history's order, so a generator may depend on what happened.
//! A generator that has answered [`Next::At`] or [`Next::Wait`] has given nothing away: it may be asked again at
//! any time, by any free worker, and only [`Next::Op`] counts.
//!
//! # Building blocks
//!
//! Sources: [`Sequence`], [`Draw`], [`PerWorker`]. Pace: [`Bursts`], [`Paced`], [`Patient`]. Bounds: [`Limit`],
//! [`TimeLimit`]. [`Build`] has the last four as methods.
//!
//! ```
//! use std::time::Duration;
//! use grudge_workloads::generator::{Build, Draw, Generator, Next, Worker};
//!
//! let mut work = Draw(|_| "read").paced(10.0, 1).limit(1);
//! assert_eq!(work.next(Duration::ZERO, Worker(0)), Next::Op("read"));
//! assert_eq!(work.next(Duration::ZERO, Worker(0)), Next::Done);
//! ```

mod after_fault;
mod bound;
mod build;
mod bursts;
mod fading;
mod length;
mod pace;
mod per_worker;
mod progress;
mod shared_reads;
#[cfg(test)]
pub(crate) mod simulate;
mod source;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use after_fault::AfterFault;
pub use bound::{Limit, TimeLimit};
pub use build::Build;
pub use bursts::{Bursts, Rhythm};
pub(crate) use fading::{Fading, FaultChange};
use grudge_checkers::history::Event;
pub use grudge_clients::worker::{Overtime, Worker};
pub(crate) use length::Length;
pub use pace::{Paced, Patient};
pub use per_worker::PerWorker;
pub use progress::Progress;
pub(crate) use shared_reads::SharedReads;
pub use source::{Draw, Sequence};

/// Answer of a generator to a free worker.
#[derive(Clone, Debug, PartialEq)]
pub enum Next<T> {
    /// Do this now.
    Op(T),
    /// Ask again at this time (since the start of the run) or after the next event, whichever comes first.
    At(Duration),
    /// Ask again after the next event.
    Wait,
    /// There is nothing more for this worker, ever.
    Done,
}

impl<T> Next<T> {
    /// Converts the operation, if there is one.
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Next<U> {
        match self {
            Next::Op(operation) => Next::Op(convert(operation)),
            Next::At(time) => Next::At(time),
            Next::Wait => Next::Wait,
            Next::Done => Next::Done,
        }
    }
}

/// A source of work.
pub trait Generator<T>: Send {
    /// Tells a free worker what to do.
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T>;

    /// Receives every event of the history, in order, with the worker that caused it (`None` for the nemesis).
    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event);
}

/// A generator of any kind.
pub type Boxed<T> = Box<dyn Generator<T>>;

impl<T> Generator<T> for Boxed<T> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T> {
        (**self).next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        (**self).update(now, worker, event);
    }
}
