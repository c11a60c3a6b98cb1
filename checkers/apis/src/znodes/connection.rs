//! The beginning of a connection, and requests that are sent on one.

use serde::{Deserialize, Serialize};

use super::Request;

/// The error of an operation whose session has ended, or whose password is wrong.
pub const EXPIRED: &str = "session-expired";
/// The error of an operation whose reply cannot be decoded.
pub const BAD_REPLY: &str = "bad-reply";

/// One of the two connections of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Slot {
    A,
    B,
}

/// What a client needs to resume a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub session: i64,
    /// In Base64.
    pub password: String,
}

/// A new connection, which replaces the one in its slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Connect {
    pub slot: Slot,
    /// The server, counted in a circle from the client's own.
    pub server: usize,
    /// The last zxid that the client has seen.
    pub zxid: i64,
    pub timeout_ms: i32,
    /// The session to resume; none for a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<Ticket>,
}

/// The session that a server has opened or resumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Granted {
    pub ticket: Ticket,
    pub timeout_ms: i32,
}

/// Requests that are sent without waiting for replies. Those after a `close-session` get none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    pub slot: Slot,
    pub requests: Vec<Request>,
}

impl Slot {
    /// Both slots.
    pub const ALL: [Slot; 2] = [Slot::A, Slot::B];
}

impl Connect {
    /// The names in the column `f` for a new session and for a resumed one.
    pub const NAMES: [&str; 2] = ["open-session", "resume-session"];

    /// Returns its name in the column `f`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        Connect::NAMES[usize::from(self.ticket.is_some())]
    }
}

impl Batch {
    /// Returns its name in the column `f`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self.requests.as_slice() {
            [single] => single.name(),
            _ => "pipeline",
        }
    }

    /// Returns the requests that are answered.
    #[must_use]
    pub fn answered(&self) -> &[Request] {
        let close = self.requests.iter().position(|request| *request == Request::CloseSession);
        close.map_or(&self.requests, |close| &self.requests[..=close])
    }
}
