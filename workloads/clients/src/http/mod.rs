//! Registers over HTTP, driven by a description of the requests, for systems that need no client of their own.
//!
//! # Guarantees
//!
//! A client is one HTTP/1.1 connection to one node. Nothing retries or connects again: each request is handed to the
//! connection once, and it is known whether the connection took it. When the connection breaks, or a call outlives its
//! deadline, the client is dead and its connection's task is aborted.
//!
//! A node that answers 307 or 308 has not done what it was asked. If the description says so, the request then goes to
//! the node of the cluster that it names, over a connection for this request alone. After an answer that the description
//! lists under `not-leader`, it goes to the other nodes in the same way, one after the other.
//!
//! # Descriptions
//!
//! An [`HttpBinding`] has a [`Call`] for each operation: its request, and the [`ResponseMatcher`]s that classify the
//! answer.

mod api;
mod clients;
mod leader_search;
mod line;
pub(crate) mod matcher;
pub(crate) mod outcome;
mod redirect;
mod register;
pub(crate) mod session;
mod text;
pub(crate) mod value;

pub use api::{Call, CallMistake, HttpBinding, ReadGuarantee};
pub use clients::DescribedClients;
pub use line::RequestLine;
pub(super) use line::percent_encode;
pub use matcher::ResponseMatcher;
pub(super) use matcher::{check_pointer, found, same};
pub(super) use session::ask;
pub use session::request;
