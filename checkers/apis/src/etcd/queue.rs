//! The requests of the services Lock and Election.
//!
//! Both keep a queue of keys below a name. Each waiter has the key of its lease, and the oldest key has its turn.

use serde::{Deserialize, Serialize};

use super::{Compare, DeleteRange, KvRequest, LeaseId, Operand, Put, Relation, Revision, Span, Txn};

/// A request about a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueueRequest {
    /// Waits for a lock.
    Lock(Candidacy),
    /// Deletes the key of a lock.
    Unlock(String),
    /// Waits to be the leader.
    Campaign(Candidacy),
    /// Changes the value of a leader's key.
    Proclaim(Proclamation),
    /// Deletes a leader's key.
    Resign(Turn),
    /// Reads the leader of the queue with this name.
    Leader(String),
}

/// The request for a place in a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Candidacy {
    /// The name of the queue.
    pub name: String,
    /// The lease that the place ends with.
    pub lease: LeaseId,
    /// The value of its key. That of a lock is empty.
    pub value: String,
}

/// The first place of a queue. The answer to a lock has only the key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Turn {
    /// The name of the queue.
    pub name: String,
    /// Its key.
    pub key: String,
    /// The revision of the key's creation.
    pub created: Revision,
    /// The key's lease.
    pub lease: LeaseId,
}

/// A leader's new value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Proclamation {
    /// The leader.
    pub leader: Turn,
    /// The value.
    pub value: String,
}

impl Candidacy {
    #[doc(hidden)]
    pub fn key(&self) -> String {
        let sign = if self.lease < 0 { "-" } else { "" };
        format!("{}/{sign}{:x}", self.name, self.lease.unsigned_abs())
    }
}

/// Returns the keys of the queue with that name.
pub fn waiters(name: &str) -> Span {
    Span::Between(format!("{name}/"), format!("{name}0"))
}

impl QueueRequest {
    /// Lists the writes that the server may make for it. No answer says which revisions they have made.
    #[doc(hidden)]
    pub fn writes(&self, is_answered: bool) -> Vec<KvRequest> {
        match self {
            QueueRequest::Lock(candidacy) | QueueRequest::Campaign(candidacy) => {
                let put = Put { key: candidacy.key(), value: candidacy.value.clone(), ..Put::default() };
                let mut writes = vec![KvRequest::Put(Put { lease: candidacy.lease, ..put })];

                // The server removes a waiter that has given up.
                writes.extend((!is_answered).then(|| delete(&candidacy.key())));
                writes
            }
            QueueRequest::Proclaim(Proclamation { leader, value }) => {
                let put = Put { key: leader.key.clone(), value: value.clone(), ignore_lease: true, ..Put::default() };
                vec![if_held(leader, KvRequest::Put(put))]
            }
            QueueRequest::Unlock(key) => vec![delete(key)],
            QueueRequest::Resign(leader) => vec![if_held(leader, delete(&leader.key))],
            QueueRequest::Leader(_) => Vec::new(),
        }
    }

    /// Returns the lease that it names. etcd renews that lease in passing.
    #[doc(hidden)]
    pub fn lease(&self) -> Option<LeaseId> {
        match self {
            QueueRequest::Lock(candidacy) | QueueRequest::Campaign(candidacy) => Some(candidacy.lease),
            QueueRequest::Proclaim(Proclamation { leader, .. }) | QueueRequest::Resign(leader) => Some(leader.lease),
            QueueRequest::Unlock(_) | QueueRequest::Leader(_) => None,
        }
    }
}

fn delete(key: &str) -> KvRequest {
    KvRequest::DeleteRange(DeleteRange { span: Span::Key(key.to_owned()), prev_kv: false })
}

fn if_held(turn: &Turn, step: KvRequest) -> KvRequest {
    let is_held = Compare { span: Span::Key(turn.key.clone()), is: Relation::Equal, to: Operand::Create(turn.created) };
    KvRequest::Txn(Txn { compare: vec![is_held], success: vec![step], failure: Vec::new() })
}
