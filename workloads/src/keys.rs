//! Keys that come and go: a few are open at a time, each is closed after its share of operations, and all are looked at
//! again at the end.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Keys of a run, shared by the main phase and the liveness phase.
#[derive(Clone, Default)]
pub(crate) struct KeyPool(Arc<Mutex<KeyPoolState>>);

#[derive(Default)]
struct KeyPoolState {
    /// Number of keys ever opened: they are numbered from 0.
    opened: usize,
    /// The keys with an update of unknown outcome, or one that a fault may have lost.
    doubtful: BTreeSet<usize>,
}

impl KeyPool {
    /// Creates a pool of `keys` keys that are never closed.
    pub(crate) fn of(keys: usize) -> KeyPool {
        KeyPool(Arc::new(Mutex::new(KeyPoolState { opened: keys, ..KeyPoolState::default() })))
    }

    fn state(&self) -> MutexGuard<'_, KeyPoolState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of keys ever opened.
    pub(crate) fn opened(&self) -> usize {
        self.state().opened
    }

    /// Notes that an update of this key has an unknown outcome, or may have been lost.
    pub(crate) fn doubt(&self, key: usize) {
        self.state().doubtful.insert(key);
    }

    /// Chooses about `limit` keys for the final reads: those in doubt first, then an even choice of the others.
    pub(crate) fn keys_to_read(&self, limit: usize) -> BTreeSet<usize> {
        let state = self.state();
        let doubtful = state.doubtful.iter().copied().take(limit);
        let left = limit.saturating_sub(state.doubtful.len()).max(1);
        let even = (0..state.opened).step_by(state.opened.div_ceil(left).max(1));
        doubtful.chain(even).collect()
    }

    /// Lists the same keys with those in doubt first, since a slow system may not get to the last.
    pub(crate) fn keys_by_urgency(&self, limit: usize) -> Vec<usize> {
        let keys = self.keys_to_read(limit);
        let state = self.state();
        let (doubtful, others): (Vec<usize>, Vec<usize>) =
            keys.into_iter().partition(|key| state.doubtful.contains(key));
        [doubtful, others].concat()
    }

    #[cfg(test)]
    pub(crate) fn doubtful(&self) -> BTreeSet<usize> {
        self.state().doubtful.clone()
    }
}

/// A key that is open.
pub(crate) struct OpenKey {
    pub(crate) key: usize,
    operations: usize,
}

impl OpenKey {
    pub(crate) fn fresh(pool: &KeyPool) -> OpenKey {
        let mut state = pool.state();
        state.opened += 1;
        OpenKey { key: state.opened - 1, operations: 0 }
    }

    pub(crate) fn is_used(&self) -> bool {
        self.operations > 0
    }

    /// Returns the key for one more operation; a fresh one if this one has had its share.
    pub(crate) fn use_once(&mut self, pool: &KeyPool, share: usize) -> String {
        if self.operations == share {
            *self = OpenKey::fresh(pool);
        }
        self.operations += 1;
        self.key.to_string()
    }
}
