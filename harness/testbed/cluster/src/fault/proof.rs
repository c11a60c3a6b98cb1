//! Proofs that take time.
//!
//! A fault acts under the cluster's lock, which takes milliseconds. Whatever takes longer, such as a measurement or a
//! node's start, goes on without the lock. So no fault waits for another, and each counts from when it has acted.

use std::fmt;
use std::time::Instant;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use grudge_linux::tasks;

use super::{FaultError, Receipt};

/// The proof that a fault has begun or ended.
#[derive(Clone)]
pub enum Proof {
    /// The measurement is complete.
    Complete(Receipt),
    /// The measurement goes on in the background.
    Pending(Shared<BoxFuture<'static, Result<Receipt, FaultError>>>),
}

impl Proof {
    /// Starts a measurement in the background.
    pub fn pending(measurement: impl Future<Output = Result<Receipt, FaultError>> + Send + 'static) -> Proof {
        // It is a task, since a future that nobody polls could keep the cluster's lock for ever.
        let task = tasks::spawn(measurement);
        let outcome = task.map(|joined| joined.map_err(|error| FaultError::failed("a measurement", error))?);
        Proof::Pending(outcome.boxed().shared())
    }

    /// Prepares work that begins when the receipt is first awaited.
    pub(crate) fn deferred(work: impl Future<Output = Result<Receipt, FaultError>> + Send + 'static) -> Proof {
        Proof::Pending(async { Proof::pending(work).receipt().await }.boxed().shared())
    }

    /// Waits for the receipt.
    ///
    /// # Errors
    /// The measurement does not show what it should.
    pub async fn receipt(self) -> Result<Receipt, FaultError> {
        match self {
            Proof::Complete(receipt) => Ok(receipt),
            Proof::Pending(measurement) => measurement.await,
        }
    }

    /// Makes the receipt say how long after this decision it was complete.
    pub fn timed_from(self, decided: Instant) -> Proof {
        let timed = move |receipt| Receipt { took: decided.elapsed(), ..receipt };
        match self {
            Proof::Complete(receipt) => Proof::Complete(timed(receipt)),
            Proof::Pending(measurement) => {
                Proof::Pending(measurement.map(move |outcome| outcome.map(timed)).boxed().shared())
            }
        }
    }
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proof::Complete(receipt) => receipt.fmt(f),
            Proof::Pending(_) => f.write_str("pending"),
        }
    }
}
