//! The requests of a session, as a history has them.

use serde::{Deserialize, Serialize};

/// The expected version that matches every version.
pub const ANY_VERSION: i32 = -1;
/// The znodes of a new cluster. A history may read them, create the root again, and set their data with a wrong version.
pub const RESERVED: [&str; 4] = ["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"];

/// A request, by its name in ZooKeeper's protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    Create(Create),
    Delete {
        path: String,
        version: i32,
    },
    SetData {
        path: String,
        data: Option<String>,
        version: i32,
    },
    SetAcl {
        path: String,
        acl: Vec<Grant>,
        version: i32,
    },
    /// Only as a part of a `multi`.
    Check {
        path: String,
        version: i32,
    },
    Multi(Vec<Request>),
    CloseSession,

    Exists {
        path: String,
        watch: bool,
    },
    GetData {
        path: String,
        watch: bool,
    },
    GetChildren {
        path: String,
        watch: bool,
    },
    GetChildren2 {
        path: String,
        watch: bool,
    },
    GetAcl {
        path: String,
    },
    GetAllChildrenNumber {
        path: String,
    },
    GetEphemerals {
        prefix: String,
    },
    MultiRead(Vec<Request>),
    Sync {
        path: String,
    },

    AddWatch {
        path: String,
        reach: Reach,
    },
    CheckWatches {
        path: String,
        of: WatchType,
    },
    RemoveWatches {
        path: String,
        of: WatchType,
    },
    SetWatches(WatchLists),

    Ping,
    /// Only before the first watch of a connection, since its reply has no zxid.
    AddAuth(User),
    WhoAmI,
}

/// A znode to be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Create {
    pub path: String,
    /// The protocol tells no data from empty data.
    pub data: Option<String>,
    pub acl: Vec<Grant>,
    pub life: Life,
    /// Set if the server appends a number to the path.
    pub sequential: bool,
    /// Set if the answer has a stat, as it always does for a container and with a time to live.
    pub with_stat: bool,
}

/// What ends a znode, unless it is deleted before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Life {
    Persistent,
    Ephemeral,
    Container,
    /// A time to live that is longer than any run, whatever its clocks do.
    LongTtl,
}

/// An entry of an access control list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Grant {
    pub to: Grantee,
    /// A sum of [`Permission`]s.
    pub perms: i32,
}

/// A permission, as its bit in an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    Read = 1,
    Write = 2,
    Create = 4,
    Delete = 8,
    Admin = 16,
}

/// The clients that an entry names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grantee {
    Anyone,
    /// A network in which no client is: the scheme `ip`.
    Elsewhere,
    User(User),
    /// The users as whom the sender of the list has logged in: the scheme `auth`.
    Sender,
    /// A user, as a client without the permission to administer is shown it.
    Masked(User),
    /// A scheme and an id, with a colon between them, that name nobody.
    Invalid(String),
}

/// A user of the scheme `digest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum User {
    Ann,
    Bob,
}

/// The znodes that a persistent watch covers, numbered as in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reach {
    Node = 0,
    Subtree = 1,
}

/// A choice among the watches on a znode, numbered as in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WatchType {
    Children = 1,
    Data = 2,
    Any = 3,
}

/// The watches that a client had on its last connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WatchLists {
    /// The zxid up to which it has got their events.
    pub zxid: i64,
    pub data: Vec<String>,
    /// The watches on znodes that did not exist.
    pub missing: Vec<String>,
    pub children: Vec<String>,
    pub persistent: Vec<String>,
    pub recursive: Vec<String>,
}

impl Request {
    /// Returns its name in the column `f`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Request::Create(Create { life: Life::Container, .. }) => "create-container",
            Request::Create(Create { life: Life::LongTtl, .. }) => "create-ttl",
            Request::Create(Create { with_stat: true, .. }) => "create2",
            Request::Create(_) => "create",
            Request::Delete { .. } => "delete",
            Request::SetData { .. } => "set-data",
            Request::SetAcl { .. } => "set-acl",
            Request::Check { .. } => "check",
            Request::Multi(_) => "multi",
            Request::CloseSession => "close-session",
            Request::Exists { .. } => "exists",
            Request::GetData { .. } => "get-data",
            Request::GetChildren { .. } => "get-children",
            Request::GetChildren2 { .. } => "get-children2",
            Request::GetAcl { .. } => "get-acl",
            Request::GetAllChildrenNumber { .. } => "get-all-children-number",
            Request::GetEphemerals { .. } => "get-ephemerals",
            Request::MultiRead(_) => "multi-read",
            Request::Sync { .. } => "sync",
            Request::AddWatch { .. } => "add-watch",
            Request::CheckWatches { .. } => "check-watches",
            Request::RemoveWatches { .. } => "remove-watches",
            Request::SetWatches(lists) if lists.has_persistent_ones() => "set-watches2",
            Request::SetWatches(_) => "set-watches",
            Request::Ping => "ping",
            Request::AddAuth(_) => "add-auth",
            Request::WhoAmI => "who-am-i",
        }
    }

    /// Returns true if it becomes a transaction, which it does even if it fails.
    #[must_use]
    pub fn is_write(&self) -> bool {
        matches!(
            self,
            Request::Create(_)
                | Request::Delete { .. }
                | Request::SetData { .. }
                | Request::SetAcl { .. }
                | Request::Check { .. }
                | Request::Multi(_)
                | Request::CloseSession
        )
    }

    /// Returns the path of its znode, if it has exactly one.
    #[must_use]
    pub fn path(&self) -> Option<&str> {
        match self {
            Request::Create(Create { path, .. })
            | Request::Delete { path, .. }
            | Request::SetData { path, .. }
            | Request::SetAcl { path, .. }
            | Request::Check { path, .. }
            | Request::Exists { path, .. }
            | Request::GetData { path, .. }
            | Request::GetChildren { path, .. }
            | Request::GetChildren2 { path, .. }
            | Request::GetAcl { path }
            | Request::GetAllChildrenNumber { path }
            | Request::Sync { path }
            | Request::AddWatch { path, .. }
            | Request::CheckWatches { path, .. }
            | Request::RemoveWatches { path, .. } => Some(path),
            _ => None,
        }
    }

    /// Returns the parts of a `multi` or `multi-read`, and any other request as its own only part.
    #[must_use]
    pub fn parts(&self) -> &[Request] {
        match self {
            Request::Multi(parts) | Request::MultiRead(parts) => parts,
            single => std::slice::from_ref(single),
        }
    }
}

impl Grant {
    /// The sum of all permissions.
    pub const ALL: i32 = 31;

    /// Returns the list that permits everything to all clients.
    #[must_use]
    pub fn open() -> Vec<Grant> {
        vec![Grant { to: Grantee::Anyone, perms: Grant::ALL }]
    }
}

impl User {
    /// All users.
    pub const ALL: [User; 2] = [User::Ann, User::Bob];

    /// Returns the name with which it logs in.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            User::Ann => "ann",
            User::Bob => "bob",
        }
    }
}

impl WatchLists {
    /// Returns true if it needs the second form of the request.
    #[must_use]
    pub fn has_persistent_ones(&self) -> bool {
        !self.persistent.is_empty() || !self.recursive.is_empty()
    }

    /// Returns its lists in the order of the protocol.
    #[must_use]
    pub fn lists(&self) -> [&[String]; 5] {
        [&self.data, &self.missing, &self.children, &self.persistent, &self.recursive]
    }
}
