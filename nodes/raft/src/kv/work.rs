//! Work that is done in pieces, so that heartbeats and small requests never wait long behind it.
//!
//! A walk over many keys is an `async` function that charges a [`Meter`], and is suspended when its allowance is used
//! up. No thread or timer is involved: the replica resumes it at each tick, in simulation as in a process.
//!
//! A request is large if its ranges or its lease have more than 500 keys. A smaller `--snapshot-piece` makes the pieces
//! smaller, too. Only its client waits for a large read, or for the conditions of a large transaction. A large deletion
//! or revocation takes effect at once; watches of its keys, snapshots and backups wait until the tombstones are
//! written. The first write to a key after a snapshot copies the list of its versions in one piece.

use std::borrow::Borrow;
use std::fmt;
use std::future::poll_fn;
use std::ops::Bound;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};

use grudge_nodes_core::storage::snapshot::{SharedMap, entries_from};

/// The unit of work: to look at the next key of a span.
pub(super) const LOOK: usize = 1;
/// The work to search for a key, to sort it in, or to copy its pair.
pub(super) const COPY: usize = 8;
/// The work to change a key.
pub(super) const WRITE: usize = 32;
/// The work of one piece, which takes a few milliseconds.
pub(super) const PIECE: usize = 16_000;
/// The number of bytes that are compared for one unit of work.
pub(super) const BYTES_PER_LOOK: usize = 256;

/// The future of a function that calls itself.
pub(super) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The work that is left of the present piece.
#[derive(Debug)]
pub(crate) struct Meter(Option<Arc<AtomicUsize>>);

/// A meter that suspends nothing.
pub(super) const UNLIMITED: &Meter = &Meter(None);

impl Meter {
    /// Waits for the next piece if this one is used up, and charges the work.
    pub(super) fn charge(&self, work: usize) -> impl Future<Output = ()> + Send {
        poll_fn(move |_| {
            let Some(allowance) = &self.0 else { return Poll::Ready(()) };
            let left = allowance.load(Relaxed);
            allowance.store(left.saturating_sub(work), Relaxed);
            if left == 0 { Poll::Pending } else { Poll::Ready(()) }
        })
    }
}

/// Runs work that charges [`UNLIMITED`].
pub(super) fn at_once<T>(work: impl Future<Output = T>) -> T {
    resume(pin!(work)).expect("an unlimited meter suspends nothing")
}

fn resume<T>(work: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Option<T> {
    match work.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

/// Work that lasts for several steps of a replica.
pub(super) struct Job<T> {
    allowance: Arc<AtomicUsize>,
    work: Boxed<'static, T>,
}

impl<T> Job<T> {
    pub(super) fn new<F: Future<Output = T> + Send + 'static>(work: impl FnOnce(Meter) -> F) -> Job<T> {
        let allowance = Arc::default();
        Job { work: Box::pin(work(Meter(Some(Arc::clone(&allowance))))), allowance }
    }

    /// Works until the job is done or the allowance is used up, and reduces the allowance.
    pub(super) fn advance(&mut self, allowance: &mut usize) -> Option<T> {
        self.allowance.store(*allowance, Relaxed);
        let result = resume(self.work.as_mut());
        *allowance = self.allowance.load(Relaxed);
        result
    }
}

impl<T> fmt::Debug for Job<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Job")
    }
}

/// Gives a list that has become long room for all that may follow, since to move it later would be a long step. Room
/// that is not used takes no memory.
pub(super) fn reserve_rest<T>(list: &mut Vec<T>, most: usize) {
    if list.len() == PIECE {
        list.reserve_exact(most);
    }
}

#[cfg(test)]
thread_local! {
    /// The number of entries that all walks have visited, whether or not they have charged a meter.
    pub(super) static VISITED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Iterates over a map of the state from `start` on. Tests count the entries.
pub(super) fn walk<'a, K, V, Q>(
    map: &'a SharedMap<K, V>,
    start: Bound<&Q>,
) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
where
    K: Ord + Clone + Borrow<Q>,
    V: Clone,
    Q: Ord + ?Sized,
{
    entries_from(map, start).inspect(|_| {
        #[cfg(test)]
        VISITED.set(VISITED.get() + 1);
    })
}
