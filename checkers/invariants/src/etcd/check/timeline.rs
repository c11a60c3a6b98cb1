//! The model's keys at each revision that is known.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::call::Call;
use crate::etcd::model::{Effect, Keys, Store};
use crate::etcd::{Change, KvReply, KvRequest, Revision};

/// A known revision.
pub(super) struct State<'c> {
    pub keys: Keys,
    /// The changes that have made it; none if only its keys are known.
    pub changes: Option<Vec<Change>>,
    /// The answer from which it is known; none for the empty store.
    pub source: Option<&'c Call<'c>>,
}

/// What the model does with a request at one revision.
pub(super) struct Prediction {
    pub reply: KvReply,
    pub effect: Effect,
}

pub(super) struct Timeline<'c>(BTreeMap<Revision, State<'c>>);

impl<'c> Timeline<'c> {
    pub(super) fn new() -> Timeline<'c> {
        let empty = State { keys: Keys::default(), changes: Some(Vec::new()), source: None };
        Timeline(BTreeMap::from([(1, empty)]))
    }

    pub(super) fn insert(&mut self, revision: Revision, state: State<'c>) {
        self.0.insert(revision, state);
    }

    pub(super) fn at(&self, revision: Revision) -> Option<&State<'c>> {
        self.0.get(&revision)
    }

    pub(super) fn source(&self, revision: Revision) -> Option<&'c Call<'c>> {
        self.at(revision)?.source
    }

    /// Iterates over the known revisions from one on.
    pub(super) fn since(&self, revision: Revision) -> impl Iterator<Item = (Revision, &State<'c>)> {
        self.0.range(revision..).map(|(revision, state)| (*revision, state))
    }

    /// Returns the keys at each of these revisions, if all are known.
    pub(super) fn throughout(&self, window: RangeInclusive<Revision>) -> Option<Vec<&Keys>> {
        window.map(|revision| self.at(revision).map(|state| &state.keys)).collect()
    }

    /// Executes a request at a revision, if that is known.
    pub(super) fn predict(
        &self,
        revision: Revision,
        request: &KvRequest,
        seen: Option<&KvReply>,
    ) -> Option<Prediction> {
        let past = |revision| self.at(revision).map(|state| state.keys.clone());
        let store = Store { revision, keys: &self.at(revision)?.keys, past: &past };

        let (reply, effect) = store.execute(request, seen);
        Some(Prediction { reply, effect })
    }
}
