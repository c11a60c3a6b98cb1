//! The requests of etcd and their answers.

mod admin;
mod answer;
#[doc(hidden)]
pub mod json;
mod queue;
mod request;

pub use admin::{AdminRequest, KvHash, Member, MemberId};
pub use answer::{Answer, Change, Deleted, Executed, Found, KvReply, LeaseState, Notice, Pair, Refusal, Reply};
#[doc(hidden)]
pub use queue::waiters;
pub use queue::{Candidacy, Proclamation, QueueRequest, Turn};
pub use request::{
    Compaction, Compare, DeleteRange, Field, Grant, KvRequest, LeaseQuery, Operand, Order, Put, Range, Relation,
    Request, Span, Txn, Watch,
};

/// The number of a state of the store. The empty store has 1, and each request that changes a key adds 1.
pub type Revision = i64;

/// The number of a lease; 0 stands for none.
pub type LeaseId = i64;

/// The number of a watch on its stream.
pub type WatchId = i64;
