//! Requests and replies of the key-value store: a subset of the etcd v3 API as plain types.
//!
//! They are independent of gRPC; the front end converts them. [`Error`] has the texts of etcd.

mod cluster;
mod watch;

use std::cell::Cell;

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::roster::{ChangeRefusal, MemberId};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

pub use self::cluster::{AdminRequest, AdminResponse, Alarm, AlarmKind, KvMember, MemberList, MemberProfile};
pub use self::watch::{KvEvent, StreamRequest, StreamResponse, WatchOptions, WatchSpec};

/// The maximum number of operations or comparisons in one list of a transaction. As in etcd, a nested
/// transaction has only what the longest list around it leaves.
pub const MAX_TXN_OPS: usize = 128;
/// The largest request that is accepted, in encoded bytes, as in etcd.
pub const MAX_REQUEST_BYTES: usize = 1_572_864;
/// The longest time to live of a lease, in seconds, as in etcd.
pub const MAX_LEASE_TTL: i64 = 9_000_000_000;

/// The keys that an operation reads, compares or changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KeySpan {
    /// One key.
    Key(Bytes),
    /// All keys from the first, inclusive, to the second, exclusive. Empty if the second is not greater.
    Range(Bytes, Bytes),
    /// All keys from this one on.
    From(Bytes),
}

impl KeySpan {
    /// Converts `key` and `range_end` of etcd: an empty end means one key, a zero byte means all keys from this one on.
    #[must_use]
    pub fn from_wire(key: Bytes, range_end: Bytes) -> Self {
        match range_end.as_ref() {
            [] => KeySpan::Key(key),
            [0] => KeySpan::From(key),
            _ => KeySpan::Range(key, range_end),
        }
    }

    /// Returns the first key of the span.
    #[must_use]
    pub fn start(&self) -> &Bytes {
        match self {
            KeySpan::Key(key) | KeySpan::Range(key, _) | KeySpan::From(key) => key,
        }
    }

    /// Returns true if the key lies in the span.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeySpan::Key(one) => key == one.as_ref(),
            KeySpan::Range(start, end) => key >= start.as_ref() && key < end.as_ref(),
            KeySpan::From(start) => key >= start.as_ref(),
        }
    }
}

/// A key with its value and metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvPair {
    /// The key.
    pub key: Bytes,
    /// The value; empty if only keys were requested.
    pub value: Bytes,
    /// The revision at which the key was created (after its last deletion).
    pub create_revision: i64,
    /// The revision of its last change.
    pub mod_revision: i64,
    /// The number of writes since its creation, from 1.
    pub version: i64,
    /// The lease it is attached to, 0 for none.
    pub lease: i64,
}

/// The order of the keys that a read returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum SortDirection {
    /// By key, ascending.
    #[default]
    None,
    /// From low to high.
    Ascend,
    /// From high to low.
    Descend,
}

/// The field by which a read orders its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum SortField {
    /// The key.
    #[default]
    Key,
    /// The number of writes.
    Version,
    /// The create revision.
    Create,
    /// The revision of the last change.
    Mod,
    /// The value.
    Value,
}

/// The parts of each key that a read returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Projection {
    /// Keys and values.
    #[default]
    Full,
    /// Keys without their values.
    KeysOnly,
    /// Only the number of keys.
    CountOnly,
}

/// The consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Consistency {
    /// Sees every write that was acknowledged before the read began.
    #[default]
    Linearizable,
    /// Sees the local state of this replica, which may be stale.
    Serializable,
}

/// The revisions that the keys of a read must have. A bound of 0 is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevisionFilter {
    /// The lowest revision of the last change.
    pub min_mod: i64,
    /// The highest revision of the last change.
    pub max_mod: i64,
    /// The lowest create revision.
    pub min_create: i64,
    /// The highest create revision.
    pub max_create: i64,
}

impl RevisionFilter {
    /// Returns true if a pair passes.
    #[must_use]
    pub fn admits(&self, pair: &KvPair) -> bool {
        self.admits_revisions(pair.create_revision, pair.mod_revision)
    }

    pub(super) fn admits_revisions(&self, created: i64, modified: i64) -> bool {
        let within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
        within(modified, self.min_mod, self.max_mod) && within(created, self.min_create, self.max_create)
    }
}

/// A read of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvRangeRequest {
    /// The keys.
    pub span: KeySpan,
    /// The maximum number of keys to return, 0 for all.
    pub limit: i64,
    /// The revision to read at, 0 or less for the newest.
    pub revision: i64,
    /// The consistency; ignored inside a transaction.
    pub consistency: Consistency,
    /// The parts of each key to return.
    pub projection: Projection,
    /// The sort order.
    pub order: SortDirection,
    /// The field to sort by.
    pub target: SortField,
    /// The keys to leave out. It is not written to the log, since only the replica that has the request reads.
    #[serde(skip)]
    pub filter: RevisionFilter,
}

impl KvRangeRequest {
    /// Creates a linearizable read of the newest revision, without a limit.
    #[must_use]
    pub fn new(span: KeySpan) -> Self {
        KvRangeRequest {
            span,
            limit: 0,
            revision: 0,
            consistency: Consistency::default(),
            projection: Projection::default(),
            order: SortDirection::default(),
            target: SortField::default(),
            filter: RevisionFilter::default(),
        }
    }
}

/// A write of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvPutRequest {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The lease to attach it to, 0 for none.
    pub lease: i64,
    /// Return the former value.
    pub prev_kv: bool,
    /// Keep the present value; the request must not contain one.
    pub ignore_value: bool,
    /// Keep the present lease; the request must not contain one.
    pub ignore_lease: bool,
}

impl KvPutRequest {
    /// Creates a write without a lease or options.
    #[must_use]
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        KvPutRequest {
            key: key.into(),
            value: value.into(),
            lease: 0,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
        }
    }
}

/// A deletion of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvDeleteRequest {
    /// The keys.
    pub span: KeySpan,
    /// Return the former value.
    pub prev_kv: bool,
}

/// The relation that a comparison requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relation {
    /// The stored value is equal.
    Equal,
    /// The stored value is not equal.
    NotEqual,
    /// The stored value is greater.
    Greater,
    /// The stored value is less.
    Less,
}

/// The field that a comparison reads, with the value to compare to. All numbers of a missing key are zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operand {
    /// The number of writes since creation.
    Version(i64),
    /// The create revision.
    Create(i64),
    /// The revision of the last change.
    Mod(i64),
    /// The value; the comparison is false for a missing key.
    Value(Bytes),
    /// The lease.
    Lease(i64),
}

/// A condition of a transaction. It must hold for each of its keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnCondition {
    /// The keys.
    pub span: KeySpan,
    /// The required relation.
    pub relation: Relation,
    /// The field and the value to compare to.
    pub operand: Operand,
}

/// An operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnOp {
    /// A read; it sees the writes of earlier operations of the transaction.
    Range(KvRangeRequest),
    /// A write.
    Put(KvPutRequest),
    /// A deletion.
    DeleteRange(KvDeleteRequest),
    /// A nested transaction; its conditions are evaluated on the state before the outermost one.
    Txn(#[serde(deserialize_with = "nested")] KvTxnRequest),
}

/// The maximal nesting of transactions that is decoded. Requests of clients are below it: protobuf limits the nesting
/// of messages to 100, and each transaction takes two.
const MAX_TXN_DEPTH: usize = 64;

/// Decodes a nested transaction. Without a limit, bytes from a peer could overflow the stack.
fn nested<'de, D: Deserializer<'de>>(deserializer: D) -> Result<KvTxnRequest, D::Error> {
    // Serde passes no context down, so the depth is kept beside it.
    thread_local!(static DEPTH: Cell<usize> = const { Cell::new(0) });
    let depth = DEPTH.get();
    if depth == MAX_TXN_DEPTH {
        return Err(D::Error::custom(format!("transactions are nested more than {MAX_TXN_DEPTH} deep")));
    }

    DEPTH.set(depth + 1);
    let txn = KvTxnRequest::deserialize(deserializer);
    DEPTH.set(depth);
    txn
}

/// A transaction: executes one of two lists of operations, at one revision.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KvTxnRequest {
    /// The conditions.
    pub compare: Vec<TxnCondition>,
    /// The operations if all conditions hold.
    pub success: Vec<TxnOp>,
    /// The operations otherwise.
    pub failure: Vec<TxnOp>,
}

impl KvTxnRequest {
    /// Returns true if neither branch contains a write.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op {
            TxnOp::Range(_) => true,
            TxnOp::Txn(inner) => inner.is_read_only(),
            TxnOp::Put(_) | TxnOp::DeleteRange(_) => false,
        })
    }

    /// Returns true if either branch contains a put.
    #[must_use]
    pub fn has_put(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            TxnOp::Put(_) => true,
            TxnOp::Txn(inner) => inner.has_put(),
            TxnOp::Range(_) | TxnOp::DeleteRange(_) => false,
        })
    }
}

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvRequest {
    /// Read keys.
    Range(KvRangeRequest),
    /// Write a key.
    Put(KvPutRequest),
    /// Delete keys.
    DeleteRange(KvDeleteRequest),
    /// Run a transaction.
    Txn(KvTxnRequest),
    /// Discard all versions superseded at or before a revision.
    Compact {
        /// The oldest revision that can still be read afterwards.
        revision: i64,
    },
    /// Create a lease.
    LeaseGrant {
        /// Its number, 0 to have the server choose one.
        id: i64,
        /// Seconds to live.
        ttl: i64,
    },
    /// End a lease and delete its keys.
    LeaseRevoke {
        /// Its number.
        id: i64,
    },
    /// Renew a lease for its full time to live.
    LeaseKeepAlive {
        /// Its number.
        id: i64,
    },
    /// Read the remaining time of a lease.
    LeaseTimeToLive {
        /// Its number.
        id: i64,
        /// Return its keys, too.
        keys: bool,
    },
    /// List all leases.
    Leases,
    /// Read the status of this replica, from its local state.
    Status,
    /// A request on the client's stream of watches, which has any number of responses.
    Watch(StreamRequest),
    /// A request about the members, or for maintenance.
    Admin(AdminRequest),
}

/// The header of each response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvHeader {
    /// The random id of the cluster, if it has one.
    pub cluster_id: Option<u64>,
    /// The replica that answers.
    pub member: NodeId,
    /// The member that it is; 0 while it asks to join.
    pub member_id: MemberId,
    /// The revision of the store at the time of the response.
    pub revision: i64,
    /// The Raft term of that replica.
    pub term: u64,
}

/// The response to a read.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KvRangeResponse {
    /// The keys in the requested order.
    pub kvs: Vec<KvPair>,
    /// True if the limit left out keys.
    pub more: bool,
    /// The number of keys in the span, regardless of the limit.
    pub count: i64,
}

/// The response to a write.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KvPutResponse {
    /// The former value, if it was requested and the key existed.
    pub prev_kv: Option<KvPair>,
}

/// The response to a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KvDeleteResponse {
    /// The number of deleted keys.
    pub deleted: i64,
    /// The deleted keys, if they were requested.
    pub prev_kvs: Vec<KvPair>,
}

/// The response to an operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResponse {
    /// The response to a read.
    Range(KvRangeResponse),
    /// The response to a write.
    Put(KvPutResponse),
    /// The response to a deletion.
    DeleteRange(KvDeleteResponse),
    /// The response to a nested transaction.
    Txn(KvTxnResponse),
}

/// The response to a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KvTxnResponse {
    /// True if all conditions held.
    pub succeeded: bool,
    /// The responses to the executed operations, in order.
    pub responses: Vec<OpResponse>,
}

/// The status of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KvStatus {
    /// True if it leads.
    pub is_leader: bool,
    /// The leader it knows.
    pub leader: Option<NodeId>,
    /// Its term.
    pub term: u64,
    /// The last index of its log.
    pub last_index: u64,
    /// The last index it knows to be committed.
    pub commit_index: u64,
    /// The last index it applied.
    pub applied_index: u64,
    /// The store's revision.
    pub revision: i64,
    /// The member that the leader is.
    pub leader_id: Option<MemberId>,
    /// True if it is a member without a vote.
    pub is_learner: bool,
    /// The number of leaders that it has seen since its start.
    pub leaders_seen: u64,
    /// The oldest revision that can be read.
    pub compacted: i64,
    /// The memory of the store in bytes, estimated.
    pub size: usize,
    /// The number of keys that have a version.
    pub keys: usize,
    /// The number of its watches.
    pub watches: usize,
    /// The number of its proposals without an answer.
    pub pending: usize,
    /// The alarms.
    pub alarms: Vec<Alarm>,
}

/// The response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvResponse {
    /// The response to [`KvRequest::Range`].
    Range(KvRangeResponse),
    /// The response to [`KvRequest::Put`].
    Put(KvPutResponse),
    /// The response to [`KvRequest::DeleteRange`].
    DeleteRange(KvDeleteResponse),
    /// The response to [`KvRequest::Txn`].
    Txn(KvTxnResponse),
    /// The response to [`KvRequest::Compact`].
    Compact,
    /// The response to [`KvRequest::LeaseGrant`].
    LeaseGrant {
        /// The lease's number.
        id: i64,
        /// The granted seconds to live: short leases are lengthened.
        ttl: i64,
    },
    /// The response to [`KvRequest::LeaseRevoke`].
    LeaseRevoke,
    /// The response to [`KvRequest::LeaseKeepAlive`].
    LeaseKeepAlive {
        /// The lease's number.
        id: i64,
        /// The seconds to live from now, 0 if the lease does not exist.
        ttl: i64,
    },
    /// The response to [`KvRequest::LeaseTimeToLive`].
    LeaseTimeToLive {
        /// The lease's number.
        id: i64,
        /// The remaining whole seconds, −1 if the lease does not exist.
        ttl: i64,
        /// The granted seconds to live, 0 if the lease does not exist.
        granted_ttl: i64,
        /// Its keys, if they were requested.
        keys: Vec<Bytes>,
    },
    /// The response to [`KvRequest::Leases`].
    Leases(Vec<i64>),
    /// The response to [`KvRequest::Status`].
    Status(KvStatus),
    /// A response on a stream of watches.
    Watch(StreamResponse),
    /// The response to [`KvRequest::Admin`].
    Admin(AdminResponse),
}

/// The response to a successful request, with its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponseWithHeader {
    /// The header.
    pub header: KvHeader,
    /// The response.
    pub response: KvResponse,
}

/// The reply to a client.
pub type KvReply = Result<ResponseWithHeader, Error>;

/// The error of a request. All but [`Error::Timeout`] mean that the request has had no effect and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Error {
    /// This replica knows no leader; the request was not forwarded. gRPC: Unavailable.
    #[error("etcdserver: no leader")]
    NoLeader,
    /// The leader changed, and the log of the new one does not contain the request. gRPC: Unavailable.
    #[error("etcdserver: leader changed")]
    LeaderChanged,
    /// No answer in time: the outcome is unknown, and the request may still take effect. gRPC: Unavailable.
    #[error("etcdserver: request timed out")]
    Timeout,
    /// gRPC: OutOfRange.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// gRPC: OutOfRange.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    /// gRPC: InvalidArgument.
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    /// A put with `ignore_value` or `ignore_lease` for a missing key. gRPC: InvalidArgument.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// A value together with `ignore_value`. gRPC: InvalidArgument.
    #[error("etcdserver: value is provided")]
    ValueProvided,
    /// A lease together with `ignore_lease`. gRPC: InvalidArgument.
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    /// gRPC: InvalidArgument.
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    /// gRPC: InvalidArgument.
    #[error("etcdserver: too many operations in txn request")]
    TooManyOps,
    /// gRPC: InvalidArgument.
    #[error("etcdserver: request is too large")]
    RequestTooLarge,
    /// gRPC: NotFound.
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    /// gRPC: FailedPrecondition.
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    /// gRPC: OutOfRange.
    #[error("etcdserver: too large lease TTL")]
    LeaseTtlTooLarge,
    /// gRPC: InvalidArgument.
    #[error("etcdserver: txn request looks at the same keys too often")]
    TxnTooCostly,
    /// The alarm [`AlarmKind::NoSpace`] is raised. gRPC: ResourceExhausted.
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    /// The alarm [`AlarmKind::Corrupt`] is raised. gRPC: DataLoss.
    #[error("etcdserver: corrupt cluster")]
    Corrupt,
    /// gRPC: ResourceExhausted.
    #[error("etcdserver: too many alarms")]
    TooManyAlarms,
    /// The members or the leader were not changed.
    #[error("etcdserver: {0}")]
    Members(ChangeRefusal),
}
