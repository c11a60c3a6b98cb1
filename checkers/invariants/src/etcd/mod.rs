//! The API of etcd as a whole: its requests and answers, a plain model of its store, and the check `etcd-api`.
//!
//! The `f` of an operation is the [name](Request::NAMES) of its request, and its values are the [`Request`] and the
//! [`Answer`]. A request that the store refuses fails with the token of a [`Refusal`].
//!
//! The check assumes that the store begins empty, that the history has all its clients, and that no value but the
//! empty one is put twice. It needs the whole history.

mod check;
pub mod model;

pub(crate) use check::{PROFILE, check};
#[doc(inline)]
pub use grudge_checkers_apis::etcd::*;
