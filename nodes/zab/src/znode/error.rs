//! ZooKeeper's error codes.

use serde::{Deserialize, Serialize};

/// The error of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ErrorCode {
    /// An operation of a multi was not tried, because one before it failed.
    #[error("runtime inconsistency")]
    RuntimeInconsistency,
    /// The server does not know the operation.
    #[error("unimplemented")]
    Unimplemented,
    /// An invalid path, an invalid flag, or an invalid combination of them.
    #[error("bad arguments")]
    BadArguments,
    /// The node, or the parent of a node to be created, does not exist.
    #[error("no node")]
    NoNode,
    /// The node has another version than the caller expected.
    #[error("bad version")]
    BadVersion,
    /// An ephemeral node cannot have children.
    #[error("no children for ephemerals")]
    NoChildrenForEphemerals,
    /// The node exists already.
    #[error("node exists")]
    NodeExists,
    /// A node with children cannot be deleted.
    #[error("not empty")]
    NotEmpty,
    /// The session has ended.
    #[error("session expired")]
    SessionExpired,
    /// An access control list without entries, or with one that names nobody.
    #[error("invalid ACL")]
    InvalidAcl,
    /// The session was resumed over another connection.
    #[error("session moved")]
    SessionMoved,
    /// The watch does not exist.
    #[error("no watcher")]
    NoWatcher,
    /// The body of the request cannot be decoded.
    #[error("marshalling error")]
    Marshalling,
    /// The access control list does not permit it.
    #[error("not authorized")]
    NoAuth,
    /// The credentials are wrong, or of an unknown scheme.
    #[error("authentication failed")]
    AuthFailed,
    /// A server in read-only mode takes no writes.
    #[error("not a read-only call")]
    NotReadOnly,
    /// No majority of the new voters is in sync with the leader.
    #[error("no quorum of the new configuration is in sync")]
    NewConfigNoQuorum,
    /// Another change of members has not ended.
    #[error("a reconfiguration is in progress")]
    ReconfigInProgress,
    /// The leader's settings allow no change of members.
    #[error("reconfiguration is disabled")]
    ReconfigDisabled,
}

impl ErrorCode {
    /// Returns the number of this error in the client protocol.
    #[must_use]
    pub fn code(self) -> i32 {
        match self {
            ErrorCode::RuntimeInconsistency => -2,
            ErrorCode::Unimplemented => -6,
            ErrorCode::BadArguments => -8,
            ErrorCode::NoNode => -101,
            ErrorCode::BadVersion => -103,
            ErrorCode::NoChildrenForEphemerals => -108,
            ErrorCode::NodeExists => -110,
            ErrorCode::NotEmpty => -111,
            ErrorCode::SessionExpired => -112,
            ErrorCode::InvalidAcl => -114,
            ErrorCode::SessionMoved => -118,
            ErrorCode::NoWatcher => -121,
            ErrorCode::Marshalling => -5,
            ErrorCode::NoAuth => -102,
            ErrorCode::AuthFailed => -115,
            ErrorCode::NotReadOnly => -119,
            ErrorCode::NewConfigNoQuorum => -13,
            ErrorCode::ReconfigInProgress => -14,
            ErrorCode::ReconfigDisabled => -123,
        }
    }
}
