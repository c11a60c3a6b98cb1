//! The mistakes for which a request is refused in every state of the store.

use crate::etcd::{KvRequest, Put, Refusal, Span, Txn};

/// The most conditions of a transaction, and the most steps of a branch, with etcd's default settings.
pub const MAX_STEPS: usize = 128;
/// The longest time to live of a lease, in seconds.
pub const MAX_TTL: i64 = 9_000_000_000;

/// Lists the mistakes of a request. A server may name any of them.
#[must_use]
pub fn mistakes(request: &KvRequest) -> Vec<Refusal> {
    let mut found = Vec::new();
    inspect(request, MAX_STEPS, &mut found);
    found
}

/// What a request may write, in any of its branches.
#[derive(Default)]
struct Writes<'r> {
    puts: Vec<&'r str>,
    deletions: Vec<&'r Span>,
}

impl<'r> Writes<'r> {
    fn touches(&self, key: &str) -> bool {
        self.puts.contains(&key) || self.deletions.iter().any(|span| span.contains(key))
    }

    /// Deletions may overlap each other, but nothing may overlap a put.
    fn conflicts_with(&self, other: &Writes<'_>) -> bool {
        self.puts.iter().any(|key| other.touches(key)) || other.puts.iter().any(|key| self.touches(key))
    }

    fn add(&mut self, other: Writes<'r>) {
        self.puts.extend(other.puts);
        self.deletions.extend(other.deletions);
    }
}

fn inspect<'r>(request: &'r KvRequest, max_steps: usize, found: &mut Vec<Refusal>) -> Writes<'r> {
    match request {
        KvRequest::Range(range) => {
            inspect_key(range.span.key(), found);
            Writes::default()
        }
        KvRequest::Put(put) => {
            inspect_put(put, found);
            Writes { puts: vec![&put.key], ..Writes::default() }
        }
        KvRequest::DeleteRange(delete) => {
            inspect_key(delete.span.key(), found);
            Writes { deletions: vec![&delete.span], ..Writes::default() }
        }
        KvRequest::Txn(txn) => inspect_txn(txn, max_steps, found),
    }
}

fn inspect_key(key: &str, found: &mut Vec<Refusal>) {
    if key.is_empty() {
        found.push(Refusal::EmptyKey);
    }
}

fn inspect_put(put: &Put, found: &mut Vec<Refusal>) {
    inspect_key(&put.key, found);

    if put.ignore_value && !put.value.is_empty() {
        found.push(Refusal::ValueProvided);
    }
    if put.ignore_lease && put.lease != 0 {
        found.push(Refusal::LeaseProvided);
    }
}

fn inspect_txn<'r>(txn: &'r Txn, max_steps: usize, found: &mut Vec<Refusal>) -> Writes<'r> {
    let longest = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    if longest > max_steps {
        found.push(Refusal::TooManySteps);
    }

    for condition in &txn.compare {
        inspect_key(condition.span.key(), found);
    }

    // A nested transaction gets only what the longest list around it leaves.
    let max_nested = max_steps.saturating_sub(longest);

    // Only one branch is taken, so the two may write the same keys.
    let mut writes = inspect_branch(&txn.success, max_nested, found);
    writes.add(inspect_branch(&txn.failure, max_nested, found));
    writes
}

fn inspect_branch<'r>(steps: &'r [KvRequest], max_steps: usize, found: &mut Vec<Refusal>) -> Writes<'r> {
    let mut earlier = Writes::default();
    for step in steps {
        let writes = inspect(step, max_steps, found);
        if writes.conflicts_with(&earlier) {
            found.push(Refusal::DuplicateKey);
        }
        earlier.add(writes);
    }
    earlier
}
