//! Generators strung together: every building block as a method.

use std::time::Duration;

use super::{Boxed, Generator, Limit, Paced, Patient, TimeLimit};

/// Methods of every generator. The one called last is the outermost.
pub trait Build<T: 'static>: Generator<T> + Sized + 'static {
    /// At most so many operations.
    fn limit(self, count: usize) -> Limit<Self> {
        Limit::new(count, self)
    }

    /// Gives nothing new after this long, counted from the first request.
    fn time_limit(self, length: Duration) -> TimeLimit<Self> {
        TimeLimit::new(length, self)
    }

    /// At most so many operations a second on average, at random times.
    fn paced(self, per_second: f64, seed: u64) -> Paced<Self> {
        Paced::new(per_second, seed, self)
    }

    /// Makes a worker wait for this long after an operation that did not succeed.
    fn patient(self, pause: Duration) -> Patient<Self> {
        Patient::new(pause, self)
    }

    /// The generator as a trait object.
    fn boxed(self) -> Boxed<T> {
        Box::new(self)
    }
}

impl<T: 'static, G: Generator<T> + 'static> Build<T> for G {}
