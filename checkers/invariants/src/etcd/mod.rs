//! The API of etcd as a whole: its requests and answers, a plain model of its store, and the check `etcd-api`.
//!
//! The `f` of an operation is the [name](Request::NAMES) of its request, and its values are the [`Request`] and the
//! [`Answer`]. A request that the store refuses fails with the token of a [`Refusal`].
//!
//! The check assumes that the store begins empty, that the history has all its clients, and that no value but the
//! empty one is put twice. It needs the whole history.

mod admin;
mod answer;
mod check;
mod json;
pub mod model;
mod queue;
mod request;

pub use admin::{AdminRequest, KvHash, Member, MemberId};
pub use answer::{Answer, Change, Deleted, Executed, Found, KvReply, LeaseState, Notice, Pair, Refusal, Reply};
pub(crate) use check::{PROFILE, check};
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
