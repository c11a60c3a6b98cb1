//! The answers of etcd's API.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::compact;
use super::{KvHash, LeaseId, Member, Revision, Turn, WatchId};

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The revision in its header. The notices of a stream have headers of their own instead.
    #[serde(default)]
    pub revision: Revision,
    /// The term in its header.
    #[serde(default)]
    pub term: u64,
    /// Its content.
    pub reply: Reply,
}

impl Answer {
    /// Returns the value of its completion.
    #[must_use]
    pub fn to_value(&self) -> Value {
        compact(self)
    }

    /// Returns the highest revision that it shows the store to have reached.
    #[must_use]
    pub fn highest_revision(&self) -> Revision {
        self.notices().iter().map(Notice::highest_revision).fold(self.revision, Revision::max)
    }

    /// Returns what has arrived on a stream.
    #[must_use]
    pub fn notices(&self) -> &[Notice] {
        if let Reply::Notices(notices) = &self.reply { notices } else { &[] }
    }
}

/// The content of an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    /// The reply to a request about keys.
    Kv(KvReply),
    /// The answer has only its header.
    Done,
    /// The reply to a grant, a renewal or the question for a lease.
    Lease(LeaseState),
    /// All leases.
    Leases(Vec<LeaseId>),
    /// What has arrived on a stream.
    Notices(Vec<Notice>),
    /// The reply to a lock or a campaign.
    Turn(Turn),
    /// The key of a leader.
    Leader(Pair),
    /// All members, after the change if one was asked for.
    Members(Vec<Member>),
    /// The hash of the keys.
    Hash(KvHash),
}

/// The reply to a request about keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KvReply {
    /// The reply to a read.
    Range(Found),
    /// The former pair, if there was one and the put has asked for it.
    Put(Option<Pair>),
    /// The reply to a deletion.
    DeleteRange(Deleted),
    /// The reply to a transaction.
    Txn(Executed),
}

impl KvReply {
    /// Returns true if it says that keys have changed, so that its revision is a new one.
    #[must_use]
    pub fn has_written(&self) -> bool {
        match self {
            KvReply::Range(_) => false,
            KvReply::Put(_) => true,
            KvReply::DeleteRange(deleted) => deleted.count > 0,
            KvReply::Txn(txn) => txn.replies.iter().any(KvReply::has_written),
        }
    }
}

/// A key with all that the store knows of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pair {
    /// The key.
    pub key: String,
    /// The value.
    pub value: String,
    /// The revision of its creation.
    pub created: Revision,
    /// The revision of its last change.
    pub modified: Revision,
    /// The number of its puts since its creation, which etcd calls its version.
    pub puts: i64,
    /// Its lease.
    pub lease: LeaseId,
}

/// The reply to a read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Found {
    /// The pairs.
    pub pairs: Vec<Pair>,
    /// Set if the limit has left some out.
    pub more: bool,
    /// The number of keys in the span, whatever the limit and the filters.
    pub count: i64,
}

/// The reply to a deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Deleted {
    /// The number of deleted keys.
    pub count: i64,
    /// Their pairs, if the request has asked for them.
    pub pairs: Vec<Pair>,
}

/// The reply to a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Executed {
    /// Set if all conditions held.
    pub succeeded: bool,
    /// The replies to the steps of the branch that was taken.
    pub replies: Vec<KvReply>,
}

/// What a server says of a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaseState {
    /// Its number.
    pub lease: LeaseId,
    /// The seconds that a grant or a renewal gives it; 0 if it does not exist.
    pub ttl: i64,
    /// The whole seconds that it has left. Only `lease-time-to-live` tells them.
    pub left: i64,
    /// Its keys, if the request has asked for them.
    pub keys: Vec<String>,
}

/// A response on a stream of watches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Notice {
    /// The oldest request for a watch that had no response yet was accepted.
    Created {
        /// The number of the watch.
        #[serde(default)]
        watch: WatchId,
        /// The revision of the node.
        #[serde(default)]
        at: Revision,
    },
    /// That request was refused.
    Refused,
    /// A watch has ended on request.
    Canceled(WatchId),
    /// A watch has ended because its next revision is compacted.
    Compacted {
        /// The number of the watch.
        #[serde(default)]
        watch: WatchId,
        /// The oldest revision that can be watched.
        #[serde(default)]
        oldest: Revision,
    },
    /// The next events of a watch.
    Events {
        /// The number of the watch.
        #[serde(default)]
        watch: WatchId,
        /// The events.
        #[serde(default)]
        changes: Vec<Change>,
    },
    /// All watches of the stream have had their events up to this revision.
    Progress(Revision),
    /// One watch has had its events up to a revision.
    ProgressOf {
        /// The number of the watch.
        #[serde(default)]
        watch: WatchId,
        /// The revision.
        #[serde(default)]
        at: Revision,
    },
}

impl Notice {
    fn highest_revision(&self) -> Revision {
        match self {
            Notice::Created { at, .. } | Notice::Progress(at) | Notice::ProgressOf { at, .. } => *at,
            Notice::Events { changes, .. } => changes.iter().map(Change::revision).max().unwrap_or(0),
            Notice::Refused | Notice::Canceled(_) | Notice::Compacted { .. } => 0,
        }
    }
}

/// The change of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Change {
    /// Set if the key was deleted.
    pub deleted: bool,
    /// The pair afterwards. That of a deletion has only the key and the revision of the change.
    pub pair: Pair,
    /// The pair before.
    pub before: Option<Pair>,
}

impl Change {
    /// Returns the revision that has made it.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.pair.modified
    }

    /// Returns true if both say the same of the key afterwards.
    #[doc(hidden)]
    pub fn has_result_of(&self, other: &Change) -> bool {
        self.deleted == other.deleted && self.pair == other.pair
    }
}

/// An error that follows from the request and the state of the store, and not from a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The request has an empty key.
    EmptyKey,
    /// A put has a value, and shall keep the present one.
    ValueProvided,
    /// A put has a lease, and shall keep the present one.
    LeaseProvided,
    /// A branch of a transaction puts a key that it also deletes or puts elsewhere.
    DuplicateKey,
    /// A transaction has too many conditions or steps.
    TooManySteps,
    /// A put shall keep a part of a key that does not exist.
    KeyNotFound,
    /// The revision is compacted.
    Compacted,
    /// The store has not reached the revision.
    FutureRevision,
    /// The lease does not exist.
    LeaseNotFound,
    /// A lease with that number exists.
    LeaseExists,
    /// The time to live is too long.
    TtlTooLarge,
    /// The key of a proclamation is gone.
    NotLeader,
    /// Nobody waits in the queue.
    NoLeader,
}

impl Refusal {
    /// All refusals.
    pub const ALL: [Refusal; 13] = [
        Refusal::EmptyKey,
        Refusal::ValueProvided,
        Refusal::LeaseProvided,
        Refusal::DuplicateKey,
        Refusal::TooManySteps,
        Refusal::KeyNotFound,
        Refusal::Compacted,
        Refusal::FutureRevision,
        Refusal::LeaseNotFound,
        Refusal::LeaseExists,
        Refusal::TtlTooLarge,
        Refusal::NotLeader,
        Refusal::NoLeader,
    ];

    /// Returns the refusal that the column `error` names, if it names one.
    #[must_use]
    pub fn of(token: &str) -> Option<Refusal> {
        Refusal::ALL.into_iter().find(|refusal| refusal.token() == token)
    }

    /// Returns the words of etcd's message, as the column `error` has them.
    #[must_use]
    pub fn token(self) -> &'static str {
        match self {
            Refusal::EmptyKey => "key-is-not-provided",
            Refusal::ValueProvided => "value-is-provided",
            Refusal::LeaseProvided => "lease-is-provided",
            Refusal::DuplicateKey => "duplicate-key-given-in-txn-request",
            Refusal::TooManySteps => "too-many-operations-in-txn-request",
            Refusal::KeyNotFound => "key-not-found",
            Refusal::Compacted => "mvcc-required-revision-has-been-compacted",
            Refusal::FutureRevision => "mvcc-required-revision-is-a-future-revision",
            Refusal::LeaseNotFound => "requested-lease-not-found",
            Refusal::LeaseExists => "lease-already-exists",
            Refusal::TtlTooLarge => "too-large-lease-ttl",
            Refusal::NotLeader => "election-not-leader",
            Refusal::NoLeader => "election-no-leader",
        }
    }
}
