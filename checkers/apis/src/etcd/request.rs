//! The requests of etcd's API. Their fields are those of <https://etcd.io/docs/v3.4/learning/api/>.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::compact;
use super::{AdminRequest, Candidacy, LeaseId, Proclamation, QueueRequest, Revision, Turn, WatchId};

/// The request of one operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Reads or changes keys.
    Kv(KvRequest),
    /// Discards old revisions.
    Compact(Compaction),
    /// Creates a lease.
    LeaseGrant(Grant),
    /// Ends a lease, and deletes its keys.
    LeaseRevoke(LeaseId),
    /// Renews a lease once.
    LeaseKeepAlive(LeaseId),
    /// Reads a lease.
    LeaseTimeToLive(LeaseQuery),
    /// Lists the leases.
    LeaseList,
    /// Opens a stream with these watches, in the place of the client's former one.
    WatchOpen(Vec<Watch>),
    /// Adds a watch to the client's stream.
    WatchCreate(Watch),
    /// Ends a watch.
    WatchCancel(WatchId),
    /// Asks up to which revision the watches of the stream have had their events.
    WatchProgress,
    /// Sends nothing, and takes what has arrived on the stream.
    WatchPoll,
    /// Uses a lock or an election.
    Queue(QueueRequest),
    /// Administers the cluster.
    Admin(AdminRequest),
}

impl Request {
    /// The names of all kinds of requests, as the column `f` has them.
    pub const NAMES: &[&str] = &[
        "range",
        "put",
        "delete-range",
        "txn",
        "compact",
        "lease-grant",
        "lease-revoke",
        "lease-keep-alive",
        "lease-time-to-live",
        "lease-list",
        "watch-open",
        "watch-create",
        "watch-cancel",
        "watch-progress",
        "watch",
        "lock",
        "unlock",
        "campaign",
        "proclaim",
        "resign",
        "leader",
        "member-list",
        "member-add",
        "member-promote",
        "member-remove",
        "move-leader",
        "defragment",
        "hash-kv",
    ];

    /// Returns the name of its kind.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Request::Kv(KvRequest::Range(_)) => "range",
            Request::Kv(KvRequest::Put(_)) => "put",
            Request::Kv(KvRequest::DeleteRange(_)) => "delete-range",
            Request::Kv(KvRequest::Txn(_)) => "txn",
            Request::Compact(_) => "compact",
            Request::LeaseGrant(_) => "lease-grant",
            Request::LeaseRevoke(_) => "lease-revoke",
            Request::LeaseKeepAlive(_) => "lease-keep-alive",
            Request::LeaseTimeToLive(_) => "lease-time-to-live",
            Request::LeaseList => "lease-list",
            Request::WatchOpen(_) => "watch-open",
            Request::WatchCreate(_) => "watch-create",
            Request::WatchCancel(_) => "watch-cancel",
            Request::WatchProgress => "watch-progress",
            Request::WatchPoll => "watch",
            Request::Queue(QueueRequest::Lock(_)) => "lock",
            Request::Queue(QueueRequest::Unlock(_)) => "unlock",
            Request::Queue(QueueRequest::Campaign(_)) => "campaign",
            Request::Queue(QueueRequest::Proclaim(_)) => "proclaim",
            Request::Queue(QueueRequest::Resign(_)) => "resign",
            Request::Queue(QueueRequest::Leader(_)) => "leader",
            Request::Admin(request) => request.name(),
        }
    }

    /// Returns the value of its invocation.
    #[must_use]
    pub fn to_value(&self) -> Value {
        match self {
            Request::Kv(KvRequest::Range(range)) => compact(range),
            Request::Kv(KvRequest::Put(put)) => compact(put),
            Request::Kv(KvRequest::DeleteRange(delete)) => compact(delete),
            Request::Kv(KvRequest::Txn(txn)) => compact(txn),
            Request::Compact(compaction) => compact(compaction),
            Request::LeaseGrant(grant) => compact(grant),
            Request::LeaseTimeToLive(query) => compact(query),
            Request::WatchOpen(watches) => compact(watches),
            Request::WatchCreate(watch) => compact(watch),
            Request::Queue(QueueRequest::Lock(candidacy) | QueueRequest::Campaign(candidacy)) => compact(candidacy),
            Request::Queue(QueueRequest::Proclaim(proclamation)) => compact(proclamation),
            Request::Queue(QueueRequest::Resign(leader)) => compact(leader),
            Request::Queue(QueueRequest::Unlock(text) | QueueRequest::Leader(text)) => Value::from(text.as_str()),
            Request::LeaseRevoke(id) | Request::LeaseKeepAlive(id) | Request::WatchCancel(id) => Value::from(*id),
            Request::LeaseList | Request::WatchProgress | Request::WatchPoll => Value::Null,
            Request::Admin(request) => request.to_value(),
        }
    }

    /// Reads an invocation. Returns none if no request has that name.
    ///
    /// # Errors
    /// The value does not fit the name.
    pub fn parse(name: &str, value: &Value) -> Result<Option<Request>, serde_json::Error> {
        Ok(Some(match name {
            "range" => Request::Kv(KvRequest::Range(Range::deserialize(value)?)),
            "put" => Request::Kv(KvRequest::Put(Put::deserialize(value)?)),
            "delete-range" => Request::Kv(KvRequest::DeleteRange(DeleteRange::deserialize(value)?)),
            "txn" => Request::Kv(KvRequest::Txn(Txn::deserialize(value)?)),
            "compact" => Request::Compact(Compaction::deserialize(value)?),
            "lease-grant" => Request::LeaseGrant(Grant::deserialize(value)?),
            "lease-revoke" => Request::LeaseRevoke(LeaseId::deserialize(value)?),
            "lease-keep-alive" => Request::LeaseKeepAlive(LeaseId::deserialize(value)?),
            "lease-time-to-live" => Request::LeaseTimeToLive(LeaseQuery::deserialize(value)?),
            "lease-list" => Request::LeaseList,
            "watch-open" => Request::WatchOpen(Vec::deserialize(value)?),
            "watch-create" => Request::WatchCreate(Watch::deserialize(value)?),
            "watch-cancel" => Request::WatchCancel(WatchId::deserialize(value)?),
            "watch-progress" => Request::WatchProgress,
            "watch" => Request::WatchPoll,
            "lock" => Request::Queue(QueueRequest::Lock(Candidacy::deserialize(value)?)),
            "unlock" => Request::Queue(QueueRequest::Unlock(String::deserialize(value)?)),
            "campaign" => Request::Queue(QueueRequest::Campaign(Candidacy::deserialize(value)?)),
            "proclaim" => Request::Queue(QueueRequest::Proclaim(Proclamation::deserialize(value)?)),
            "resign" => Request::Queue(QueueRequest::Resign(Turn::deserialize(value)?)),
            "leader" => Request::Queue(QueueRequest::Leader(String::deserialize(value)?)),
            _ => return Ok(AdminRequest::parse(name, value)?.map(Request::Admin)),
        }))
    }

    /// Returns true if it belongs to a stream of watches.
    #[must_use]
    pub fn is_on_stream(&self) -> bool {
        self.name().starts_with("watch")
    }

    /// Returns the watches that it creates.
    #[must_use]
    pub fn new_watches(&self) -> &[Watch] {
        match self {
            Request::WatchOpen(watches) => watches,
            Request::WatchCreate(watch) => std::slice::from_ref(watch),
            _ => &[],
        }
    }

    /// Returns true if its answer has to reflect all that was answered before its call.
    #[doc(hidden)]
    pub fn is_linearizable(&self) -> bool {
        match self {
            Request::Kv(KvRequest::Range(range)) => !range.serializable,
            // etcd takes a transaction for serializable if all its steps are, and so one without steps.
            Request::Kv(KvRequest::Txn(txn)) => {
                txn.steps().any(|step| !matches!(step, KvRequest::Range(Range { serializable: true, .. })))
            }
            Request::LeaseKeepAlive(_) => false,
            other => !other.is_on_stream(),
        }
    }
}

/// A request about keys, by itself or as a step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KvRequest {
    /// Reads keys.
    Range(Range),
    /// Writes a key.
    Put(Put),
    /// Deletes keys.
    DeleteRange(DeleteRange),
    /// Performs one of two lists of requests.
    Txn(Txn),
}

impl KvRequest {
    /// Returns true if it changes keys in some state of the store.
    #[must_use]
    pub fn may_write(&self) -> bool {
        match self {
            KvRequest::Range(_) => false,
            KvRequest::Put(_) | KvRequest::DeleteRange(_) => true,
            KvRequest::Txn(txn) => txn.steps().any(KvRequest::may_write),
        }
    }
}

/// The keys of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Span {
    /// One key.
    Key(String),
    /// The keys from the first on that are less than the second.
    Between(String, String),
    /// The keys from this one on.
    From(String),
}

/// The smallest key. As the end of a range it stands for no end.
const ZERO_BYTE: &str = "\0";

impl Default for Span {
    /// All keys.
    fn default() -> Span {
        Span::From(ZERO_BYTE.to_owned())
    }
}

impl Span {
    /// Returns the field `key` of a message.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Span::Key(key) | Span::Between(key, _) | Span::From(key) => key,
        }
    }

    /// Returns the field `range_end` of a message.
    #[must_use]
    pub fn range_end(&self) -> &str {
        match self {
            Span::Key(_) => "",
            Span::Between(_, end) => end,
            Span::From(_) => ZERO_BYTE,
        }
    }

    /// Returns true if it has this key.
    #[must_use]
    pub fn contains(&self, key: &str) -> bool {
        match self {
            Span::Key(only) => key == only,
            Span::Between(start, end) => start.as_str() <= key && key < end.as_str(),
            Span::From(start) => start.as_str() <= key,
        }
    }

    /// Returns true if it has all keys.
    #[must_use]
    pub fn is_everything(&self) -> bool {
        matches!(self, Span::From(start) if start == ZERO_BYTE)
    }
}

/// A read. A number that is 0 sets no bound.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Range {
    /// The keys.
    pub span: Span,
    /// The most pairs to return.
    pub limit: i64,
    /// The revision to read, if it is not the latest.
    pub revision: Revision,
    /// The direction of the order; ascending if there is none.
    pub order: Option<Order>,
    /// The field of the order; the key if there is none.
    pub sort_by: Option<Field>,
    /// Set if the node may answer from its own state.
    pub serializable: bool,
    /// Set to leave the values out.
    pub keys_only: bool,
    /// Set to leave the pairs out.
    pub count_only: bool,
    /// The lowest revision of a pair's last change.
    pub min_mod: Revision,
    /// The highest revision of a pair's last change.
    pub max_mod: Revision,
    /// The lowest revision of a pair's creation.
    pub min_create: Revision,
    /// The highest revision of a pair's creation.
    pub max_create: Revision,
}

/// The direction in which a read sorts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// From low to high.
    Ascend,
    /// From high to low.
    Descend,
}

/// A field of a pair by which a read can sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Field {
    /// The number of its puts.
    Version,
    /// The revision of its creation.
    Create,
    /// The revision of its last change.
    Mod,
    /// Its value.
    Value,
}

/// A write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Put {
    /// The key.
    pub key: String,
    /// The value.
    pub value: String,
    /// The lease that the key ends with.
    pub lease: LeaseId,
    /// Set to return the former pair.
    pub prev_kv: bool,
    /// Set to keep the value.
    pub ignore_value: bool,
    /// Set to keep the lease.
    pub ignore_lease: bool,
}

/// A deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct DeleteRange {
    /// The keys.
    pub span: Span,
    /// Set to return the deleted pairs.
    #[serde(default)]
    pub prev_kv: bool,
}

/// A transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Txn {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The steps if all conditions hold.
    pub success: Vec<KvRequest>,
    /// The steps otherwise.
    pub failure: Vec<KvRequest>,
}

impl Txn {
    /// Iterates over the steps of both branches.
    pub fn steps(&self) -> impl Iterator<Item = &KvRequest> {
        self.success.iter().chain(&self.failure)
    }
}

/// A condition, which has to hold for each key of its span.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The keys.
    pub span: Span,
    /// The relation of the stored field to the operand.
    pub is: Relation,
    /// The field, and what it is compared with.
    pub to: Operand,
}

/// The relation that a condition demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Relation {
    /// The stored field is equal.
    Equal,
    /// It is not equal.
    NotEqual,
    /// It is greater.
    Greater,
    /// It is less.
    Less,
}

/// A field of a pair, with the value that a condition compares it with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operand {
    /// The number of its puts.
    Version(i64),
    /// The revision of its creation.
    Create(Revision),
    /// The revision of its last change.
    Mod(Revision),
    /// Its value.
    Value(String),
    /// Its lease.
    Lease(LeaseId),
}

/// A compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Compaction {
    /// The oldest revision that stays.
    pub revision: Revision,
    /// Set to wait until the node has freed the others.
    pub physical: bool,
}

/// The request for a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Grant {
    /// Its number; 0 leaves the choice to the server.
    pub lease: LeaseId,
    /// Its time to live in seconds.
    pub ttl: i64,
}

/// The question for the state of a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaseQuery {
    /// Its number.
    pub lease: LeaseId,
    /// Set to return its keys.
    pub keys: bool,
}

/// The request for a watch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Watch {
    /// Its number; 0 leaves the choice to the server.
    pub id: WatchId,
    /// The keys.
    pub span: Span,
    /// Its first revision; 0 for the next that the node applies.
    pub start: Revision,
    /// Set to add the former pair to each event.
    pub prev_kv: bool,
    /// Set to leave puts out.
    pub no_put: bool,
    /// Set to leave deletions out.
    pub no_delete: bool,
    /// Set to be told of its progress from time to time.
    pub progress_notify: bool,
    /// Set to accept a large response in pieces.
    pub fragment: bool,
}

impl Watch {
    /// Returns true if it is owed every change of the store.
    #[must_use]
    pub fn sees_everything(&self) -> bool {
        self.span.is_everything() && !self.no_put && !self.no_delete
    }
}
