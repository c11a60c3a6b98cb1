//! The execution of a request about keys.

use super::keys::deletion;
use super::{Keys, mistakes, read};
use crate::etcd::{
    Change, DeleteRange, Deleted, Executed, Found, KvReply, KvRequest, LeaseId, Pair, Put, Range, Refusal, Revision,
    Txn,
};

/// The store at the moment of a request.
#[derive(Clone, Copy)]
pub struct Store<'s> {
    /// Its revision.
    pub revision: Revision,
    /// Its keys.
    pub keys: &'s Keys,
    /// Returns the keys of an earlier revision, if they are known.
    pub past: &'s dyn Fn(Revision) -> Option<Keys>,
}

/// What a request does, unless it is refused.
#[derive(Clone, Debug, Default)]
pub struct Effect {
    /// The reasons for which it has to be refused. If there are any, it changes nothing.
    pub refusals: Vec<Refusal>,
    /// The keys afterwards.
    pub keys: Keys,
    /// Its changes, in order. If there are any, they make the next revision.
    pub changes: Vec<Change>,
    /// The leases that have to exist.
    pub leases: Vec<LeaseId>,
    /// The oldest revision that it names, which must not be compacted.
    pub oldest_read: Option<Revision>,
}

impl Store<'_> {
    /// Executes a request. Where several replies are right, or the past is not known, the reply is that in `seen`.
    #[must_use]
    pub fn execute(self, request: &KvRequest, seen: Option<&KvReply>) -> (KvReply, Effect) {
        let effect = Effect { refusals: mistakes(request), keys: self.keys.clone(), ..Effect::default() };
        let mut execution = Execution { before: self, effect };

        let reply = execution.step(request, seen);
        (reply, execution.effect)
    }
}

struct Execution<'s> {
    before: Store<'s>,
    effect: Effect,
}

impl Execution<'_> {
    fn step(&mut self, request: &KvRequest, seen: Option<&KvReply>) -> KvReply {
        match (request, seen) {
            (KvRequest::Range(range), Some(KvReply::Range(seen))) => KvReply::Range(self.range(range, seen)),
            (KvRequest::Range(range), _) => KvReply::Range(self.range(range, &Found::default())),
            (KvRequest::Put(put), _) => KvReply::Put(self.put(put)),
            (KvRequest::DeleteRange(delete), _) => KvReply::DeleteRange(self.delete(delete)),
            (KvRequest::Txn(txn), Some(KvReply::Txn(seen))) => KvReply::Txn(self.txn(txn, &seen.replies)),
            (KvRequest::Txn(txn), _) => KvReply::Txn(self.txn(txn, &[])),
        }
    }

    fn range(&mut self, range: &Range, seen: &Found) -> Found {
        // A read of the latest revision sees the earlier steps of its transaction.
        if range.revision <= 0 {
            return read::range(&self.effect.keys, range, &seen.pairs);
        }

        if range.revision > self.before.revision {
            self.effect.refusals.push(Refusal::FutureRevision);
        }

        let oldest = self.effect.oldest_read.unwrap_or(Revision::MAX);
        self.effect.oldest_read = Some(oldest.min(range.revision));

        match (self.before.past)(range.revision) {
            Some(keys) => read::range(&keys, range, &seen.pairs),
            None => seen.clone(),
        }
    }

    fn put(&mut self, put: &Put) -> Option<Pair> {
        let before = self.effect.keys.get(&put.key).cloned();
        if before.is_none() && (put.ignore_value || put.ignore_lease) {
            self.effect.refusals.push(Refusal::KeyNotFound);
        }
        if put.lease != 0 {
            self.effect.leases.push(put.lease);
        }

        let revision = self.next_revision();
        let mut pair = before.clone().unwrap_or(Pair { key: put.key.clone(), created: revision, ..Pair::default() });
        pair.modified = revision;
        pair.puts = pair.puts.saturating_add(1);

        if !put.ignore_value {
            pair.value.clone_from(&put.value);
        }
        if !put.ignore_lease {
            pair.lease = put.lease;
        }

        self.record(Change { deleted: false, pair, before: before.clone() });
        before.filter(|_| put.prev_kv)
    }

    fn delete(&mut self, delete: &DeleteRange) -> Deleted {
        let pairs: Vec<Pair> = self.effect.keys.within(&delete.span).cloned().collect();
        for pair in &pairs {
            self.record(deletion(pair, self.next_revision()));
        }

        let count = pairs.len() as i64;
        Deleted { count, pairs: if delete.prev_kv { pairs } else { Vec::new() } }
    }

    fn txn(&mut self, txn: &Txn, seen: &[KvReply]) -> Executed {
        // Even the conditions of a nested transaction see the store as it was before the outermost one.
        let succeeded = txn.compare.iter().all(|condition| read::holds(self.before.keys, condition));
        let steps = if succeeded { &txn.success } else { &txn.failure };

        let replies = steps.iter().enumerate().map(|(index, step)| self.step(step, seen.get(index))).collect();
        Executed { succeeded, replies }
    }

    fn record(&mut self, change: Change) {
        self.effect.keys.apply(&change);
        self.effect.changes.push(change);
    }

    fn next_revision(&self) -> Revision {
        self.before.revision.saturating_add(1)
    }
}
