//! Requests and replies of the client protocol as types, without their encoding.

use std::net::IpAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::error::ErrorCode;
use super::session::{Password, SessionId};
use super::status::{Details, ServerStatus, Topic};
use super::tree::{Acl, Stat};
use crate::zab::Members;

/// Lifetime of a created node, and whether the server completes its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CreateMode {
    /// Lives until it is deleted.
    Persistent,
    /// Lives until its session ends.
    Ephemeral,
    /// As `Persistent`, with the parent's create count appended to the name.
    PersistentSequential,
    /// As `Ephemeral`, with the parent's create count appended to the name.
    EphemeralSequential,
    /// Is swept some time after its last child was deleted.
    Container,
    /// Is swept when it has no children, and its data has not been set for so many milliseconds.
    WithTtl(u64),
    /// As `WithTtl`, with the parent's create count appended to the name.
    SequentialWithTtl(u64),
}

impl CreateMode {
    /// Returns true if the node is deleted when its session ends.
    #[must_use]
    pub fn is_ephemeral(self) -> bool {
        matches!(self, CreateMode::Ephemeral | CreateMode::EphemeralSequential)
    }

    /// Returns true if the parent's create count is appended to the name.
    #[must_use]
    pub fn is_sequential(self) -> bool {
        matches!(
            self,
            CreateMode::PersistentSequential | CreateMode::EphemeralSequential | CreateMode::SequentialWithTtl(_)
        )
    }
}

/// Contents of the answer to a create.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CreateAnswer {
    /// The node's path (`create`).
    Path,
    /// Its path and its stat (`create2`).
    PathAndStat,
}

/// A node to be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Create {
    /// Its path; of a sequential node, the path without the number.
    pub path: String,
    /// Its first data. The protocol tells none from empty.
    #[serde(with = "serde_bytes")]
    pub data: Option<Vec<u8>>,
    /// Its access control list.
    pub acl: Vec<Acl>,
    /// Lifetime and naming.
    pub mode: CreateMode,
    /// Contents of the answer.
    pub answer: CreateAnswer,
}

/// A change of one node. A version of −1 means any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeOp {
    /// Create a node.
    Create(Create),
    /// Delete a node without children.
    Delete {
        /// Path of the node.
        path: String,
        /// The data version it must have.
        version: i32,
    },
    /// Replace a node's data.
    SetData {
        /// Path of the node.
        path: String,
        /// The new data.
        #[serde(with = "serde_bytes")]
        data: Option<Vec<u8>>,
        /// The data version it must have.
        version: i32,
    },
    /// Replace a node's access control list.
    SetAcl {
        /// Path of the node.
        path: String,
        /// The new list.
        acl: Vec<Acl>,
        /// The ACL version it must have.
        version: i32,
    },
    /// Change nothing; fail unless the node has this data version. Only inside a multi.
    Check {
        /// Path of the node.
        path: String,
        /// The data version it must have.
        version: i32,
    },
}

/// A change that goes through the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteOp {
    /// One change.
    Node(NodeOp),
    /// All changes or none.
    Multi(Vec<NodeOp>),
    /// Open the session given with the request.
    OpenSession {
        /// Needed to resume the session over another connection.
        password: Password,
        /// The negotiated timeout, milliseconds.
        timeout_ms: u32,
    },
    /// End the session and delete its ephemeral nodes.
    CloseSession,
    /// Give the session the timeout, in milliseconds, with which it was resumed.
    SetTimeout(u32),
    /// Of the leader: delete a container or a node with a time to live, if it is still due.
    Sweep {
        /// Path of the node.
        path: String,
        /// Set if a container is due even before its first child: the planted bug `zab-container-early`.
        includes_unused: bool,
    },
    /// Of the leader: these are the members from now on.
    Reconfigured(Members),
    /// Of the leader: a request has failed with this error.
    Failed(ErrorCode),
}

impl WriteOp {
    /// Returns true if it creates a node with a time to live.
    pub(super) fn has_ttl(&self) -> bool {
        let has_ttl = |op: &NodeOp| {
            matches!(op, NodeOp::Create(Create { mode: CreateMode::WithTtl(_) | CreateMode::SequentialWithTtl(_), .. }))
        };
        match self {
            WriteOp::Node(op) => has_ttl(op),
            WriteOp::Multi(ops) => ops.iter().any(has_ttl),
            _ => false,
        }
    }
}

/// A request to change the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reconfig {
    /// The change.
    pub change: MemberChange,
    /// The version that the configuration must have; −1 means any.
    pub from_version: i64,
}

/// A change of members. Its lists are separated by commas, and describe a server as `server.N=HOST:PORT:PORT…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// These servers are the members.
    Replace(String),
    /// The other members stay as they are.
    Amend {
        /// The servers that join, or get another role.
        joining: String,
        /// The numbers of those that leave.
        leaving: String,
    },
}

/// A read that any server answers from its own tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadOp {
    /// The node's stat.
    Exists {
        /// Path of the node.
        path: String,
        /// Arms a watch for its creation, change or deletion.
        watch: bool,
    },
    /// The node's data and stat.
    GetData {
        /// Path of the node.
        path: String,
        /// Arms a watch for its change or deletion.
        watch: bool,
    },
    /// The names of the node's children, sorted.
    GetChildren {
        /// Path of the node.
        path: String,
        /// Arms a watch for added or deleted children and for the deletion of the node.
        watch: bool,
        /// Contents of the answer.
        answer: ChildrenAnswer,
    },
    /// The node's access control list and stat.
    GetAcl {
        /// Path of the node.
        path: String,
    },
    /// The paths of the session's own ephemeral nodes that begin with a prefix.
    GetEphemerals {
        /// The prefix.
        prefix: String,
    },
    /// The number of nodes below a node.
    CountDescendants {
        /// Path of the node.
        path: String,
    },
}

/// Contents of the answer to a get-children.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildrenAnswer {
    /// The names.
    Names,
    /// The names and the node's stat (`getChildren2`).
    NamesAndStat,
}

/// The watches of a client on its last connection, to be armed again on this server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetWatches {
    /// The last zxid the client has seen: watches on nodes that changed later fire at once.
    pub relative_zxid: i64,
    /// Watches left by get-data, and by exists on a node that was there.
    pub data: Vec<String>,
    /// Watches left by exists on a node that was not there.
    pub exist: Vec<String>,
    /// Watches left by get-children.
    pub child: Vec<String>,
    /// Persistent watches of single nodes.
    pub persistent: Vec<String>,
    /// Persistent watches of whole subtrees.
    pub recursive: Vec<String>,
}

/// One request on a connected session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOp {
    /// A write, which goes through the log.
    Write(WriteOp),
    /// A sync: answered once this server has applied everything committed before the call.
    Sync {
        /// Echoed in the answer.
        path: String,
    },
    /// A request that this server answers alone.
    Local(LocalOp),
    /// A step of authentication, which holds for the later requests of this connection.
    Authenticate(Authentication),
    /// A change of members.
    Reconfig(Reconfig),
}

/// A step by which a client proves who it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authentication {
    /// A credential (`addauth`).
    Credential {
        /// Its scheme, such as `digest`.
        scheme: String,
        /// The credential, such as `user:password`.
        credential: Vec<u8>,
    },
    /// The client's next token of SASL.
    Sasl(Vec<u8>),
}

/// The nodes that a persistent watch covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchReach {
    /// One node, and the list of its children.
    Node,
    /// A node and all nodes below it.
    Subtree,
}

/// A request that a server answers alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalOp {
    /// Read the tree.
    Read(ReadOp),
    /// Arm watches again after a reconnect.
    SetWatches(SetWatches),
    /// Check that one of these watches is armed.
    CheckWatches {
        /// Path of the node.
        path: String,
        /// Kind of watches.
        kind: WatchKind,
    },
    /// Disarm these watches.
    RemoveWatches {
        /// Path of the node.
        path: String,
        /// Kind of watches.
        kind: WatchKind,
    },
    /// Keep the session alive.
    Ping,
    /// Read several nodes at one point of the log. Each read succeeds or fails by itself.
    MultiRead(Vec<ReadOp>),
    /// Arm a watch that stays armed after its events.
    AddWatch {
        /// Path of the node, which need not exist.
        path: String,
        /// The nodes that it covers.
        reach: WatchReach,
    },
    /// List the identities of this connection.
    WhoAmI,
    /// An operation that the server does not know. It is refused, and ends the connection.
    Unknown,
    /// A request that is malformed, or has invalid flags.
    Refused(ErrorCode),
}

/// Selects watches of one connection on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchKind {
    /// Watches of get-children.
    Children,
    /// Watches of exists and get-data.
    Data,
    /// All, including persistent ones.
    Any,
}

/// Input from a client connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkRequest {
    /// The first request on a connection.
    Connect(Connect),
    /// An operation.
    Op {
        /// The client's number for it, echoed in the answer.
        xid: i32,
        /// The operation.
        op: ClientOp,
    },
    /// Request for the status of this server. Answered at once, even without a session.
    Status,
    /// The connection is closed; its session lives on.
    Disconnected,
    /// The first request on a connection, with what the front end knows of the client.
    ConnectFrom(Connect, Box<ClientOrigin>),
    /// Request for details of this server. Answered at once, even without a session.
    Details(Topic),
}

/// The facts about a client that its connection shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientOrigin {
    /// Its address.
    pub address: Option<IpAddr>,
    /// The subject of its verified certificate.
    pub subject: Option<String>,
    /// True if it accepts a server in read-only mode.
    pub accepts_read_only: bool,
    /// True if its front end performs large reads, on another thread.
    pub finishes_reads: bool,
}

/// The first request on a connection: opens or resumes a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connect {
    /// The last zxid the client has seen on any server: a server that is behind it must not serve the client.
    pub last_zxid_seen: i64,
    /// The timeout the client would like, milliseconds.
    pub timeout_ms: i32,
    /// The session to resume; none for a new one.
    pub resume: Option<(SessionId, Password)>,
}

/// Output to a client connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkReply {
    /// The session is opened or resumed over this connection.
    Connected {
        /// Its number.
        session: SessionId,
        /// Needed to resume it over another connection.
        password: Password,
        /// The negotiated timeout, milliseconds.
        timeout_ms: u32,
    },
    /// A server in read-only mode has opened or resumed the session.
    ConnectedReadOnly {
        /// Its number.
        session: SessionId,
        /// Needed to resume it over another connection.
        password: Password,
        /// The negotiated timeout, milliseconds.
        timeout_ms: u32,
    },
    /// The session does not exist or has expired, or the password is wrong. A close follows.
    Expired,
    /// The answer to an operation.
    Answer {
        /// The client's number for it.
        xid: i32,
        /// The zxid of the write; for anything else the last zxid this server has applied.
        zxid: i64,
        /// The result.
        result: Result<OpResult, ErrorCode>,
    },
    /// A watch fired.
    Event {
        /// The change.
        kind: EventKind,
        /// Path of the node.
        path: String,
    },
    /// The status of this server.
    Status(Box<ServerStatus>),
    /// Details of this server.
    Details(Box<Details>),
    /// The server closes the connection.
    Close,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpResult {
    /// Success without data: ping, auth, set-watches, closing a session.
    Done,
    /// A delete, alone or in a multi.
    Deleted,
    /// A check in a multi that held.
    Checked,
    /// A path: create, sync.
    Path(String),
    /// A path and its stat: create2.
    PathAndStat(String, Stat),
    /// A stat: exists, set-data, set-ACL.
    Stat(Stat),
    /// Data and stat.
    Data(Option<Bytes>, Stat),
    /// Names or paths: get-children, get-ephemerals.
    Names(Vec<String>),
    /// Names and the parent's stat.
    NamesAndStat(Vec<String>, Stat),
    /// Access control list and stat.
    Acl(Vec<Acl>, Stat),
    /// A number of nodes.
    Count(i32),
    /// A multi that was applied: one result for each operation.
    Multi(Vec<OpResult>),
    /// A multi that failed: `None` for the operations before the one that failed.
    MultiFailed(Vec<Option<ErrorCode>>),
    /// The result of each read of a multi-read.
    MultiRead(Vec<Result<OpResult, ErrorCode>>),
    /// A large read, which is left to a front end that [has asked for that](ClientOrigin::finishes_reads).
    Unfinished(Box<super::large::LargeRead>),
    /// A persistent watch is armed.
    WatchAdded,
    /// The server's next token of SASL.
    Token(Option<Vec<u8>>),
    /// The schemes of a connection's identities, each with the user's name.
    Identities(Vec<(&'static str, String)>),
}

/// The change that fired a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    /// The node was created.
    Created,
    /// The node was deleted.
    Deleted,
    /// The node's data was replaced.
    DataChanged,
    /// A child was created or deleted.
    ChildrenChanged,
}
