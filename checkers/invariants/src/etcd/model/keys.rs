//! The keys at one revision.

use std::sync::Arc;

use crate::etcd::{Change, LeaseId, Pair, Revision, Span};

/// The pairs of one revision, in the order of their keys. A copy shares them.
#[derive(Clone, Debug, Default)]
pub struct Keys(Vec<Arc<Pair>>);

impl Keys {
    pub(crate) fn of(pairs: &[Pair]) -> Keys {
        let mut keys = Keys::default();
        for pair in pairs {
            keys.insert(pair.clone());
        }
        keys
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Pair> {
        self.position(key).ok().map(|index| &*self.0[index])
    }

    pub(crate) fn within<'k>(&'k self, span: &Span) -> impl Iterator<Item = &'k Pair> {
        self.0.iter().map(Arc::as_ref).filter(|pair| span.contains(&pair.key))
    }

    pub(crate) fn attached_to(&self, lease: LeaseId) -> impl Iterator<Item = &Pair> {
        self.0.iter().map(Arc::as_ref).filter(move |pair| pair.lease == lease)
    }

    /// Returns the changes that the end of a lease makes, as this revision.
    pub(crate) fn end_of_lease(&self, lease: LeaseId, revision: Revision) -> Vec<Change> {
        self.attached_to(lease).map(|pair| deletion(pair, revision)).collect()
    }

    pub(crate) fn apply(&mut self, change: &Change) {
        if !change.deleted {
            self.insert(change.pair.clone());
        } else if let Ok(index) = self.position(&change.pair.key) {
            self.0.remove(index);
        }
    }

    fn insert(&mut self, pair: Pair) {
        match self.position(&pair.key) {
            Ok(index) => self.0[index] = Arc::new(pair),
            Err(index) => self.0.insert(index, Arc::new(pair)),
        }
    }

    fn position(&self, key: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|pair| pair.key.as_str().cmp(key))
    }
}

pub(super) fn deletion(pair: &Pair, revision: Revision) -> Change {
    let tombstone = Pair { key: pair.key.clone(), modified: revision, ..Pair::default() };
    Change { deleted: true, pair: tombstone, before: Some(pair.clone()) }
}
