//! The requests of ZooKeeper's API that workloads make, for sessions over sockets and simulated ones.

use std::time::Duration;

use super::outcome::ZooKeeperError;
use crate::Effect;
use crate::coordinator::Watching;
use crate::operations::ClientSession;

/// The part of a znode's stat that workloads use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// The transaction that created the znode.
    pub czxid: i64,
    /// The transaction that last set its data.
    pub mzxid: i64,
    /// Number of changes of its data.
    pub version: i32,
}

/// The life and the name of a znode, numbered as the flags of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateMode {
    /// It lives until it is deleted.
    Persistent = 0,
    /// It lives as long as its session.
    Ephemeral = 1,
    /// It lives until it is deleted; the server appends a number to its name.
    PersistentSequential = 2,
    /// It lives as long as its session; the server appends a number to its name.
    EphemeralSequential = 3,
}

/// Requests on single znodes.
pub trait ZnodeApi: ClientSession<Error = ZooKeeperError> {
    /// Creates a znode; returns its path and stat.
    fn create(
        &mut self,
        effect: Effect,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> impl Future<Output = Result<(String, Stat), ZooKeeperError>> + Send;

    /// Sets a znode's data if it has that version, or at any version.
    fn set_data(
        &mut self,
        path: &str,
        data: &[u8],
        version: Option<i32>,
    ) -> impl Future<Output = Result<Stat, ZooKeeperError>> + Send;

    /// Reads a znode's data, as the server that is asked has it.
    fn data(&mut self, path: &str) -> impl Future<Output = Result<(Vec<u8>, Stat), ZooKeeperError>> + Send;
}

/// A session with one server.
pub trait ZooKeeperApi: ZnodeApi {
    /// Makes all changes or none; returns the transaction's number if the server tells it.
    fn multi(&mut self, parts: &[MultiPart]) -> impl Future<Output = Result<Option<i64>, ZooKeeperError>> + Send;

    /// Creates an empty znode that the server deletes by itself: one with this time to live, or else a container.
    fn create_swept(
        &mut self,
        path: &str,
        ttl: Option<Duration>,
    ) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Arms a watch that stays armed after its events (`addWatch`).
    fn add_watch(&mut self, path: &str, reach: WatchReach) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Replaces the members by these lines of a configuration, which commas separate, if the present configuration has
    /// that version. It is done as [`SUPER_USER`].
    fn reconfigure(&mut self, members: &str, version: i64) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Deletes a znode at any version.
    fn delete(&mut self, path: &str) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Lists the names of a znode's children, as the server that is asked has them.
    fn children(
        &mut self,
        path: &str,
        watch: Watching,
    ) -> impl Future<Output = Result<Vec<String>, ZooKeeperError>> + Send;

    /// Makes the server catch up with its leader (`sync`).
    fn sync(&mut self, path: &str) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Makes the server catch up with everything that a quorum has accepted, so that the next read is linearizable.
    fn sync_with_quorum(&mut self, path: &str) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Reads a znode's data and watches it.
    fn watch_data(&mut self, path: &str) -> impl Future<Output = Result<(Vec<u8>, Stat), ZooKeeperError>> + Send;

    /// Watches a znode, also if it does not exist (`exists`).
    fn watch_node(&mut self, path: &str) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Watches znodes as of a zxid, as a client does after it has reconnected (`setWatches`).
    fn set_watches(
        &mut self,
        zxid: i64,
        kind: WatchKind,
        paths: &[String],
    ) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Takes the path of the next event, for which it waits as long as [`wait_limit`](crate::wait_limit)
    /// allows.
    fn event(&mut self, max_wait: Duration) -> impl Future<Output = Result<Option<String>, ZooKeeperError>> + Send;

    /// Takes the paths of the events that have arrived before the last answer.
    fn earlier_events(&mut self) -> Vec<String>;

    /// Returns the timeout that the server has granted to the session.
    fn session_timeout(&mut self) -> Duration;

    /// Drops the connection without closing the session.
    fn abandon(&mut self);

    /// Lets the client outlive a lost connection from now on, so that it can [resume](ZooKeeperApi::resume). Returns
    /// the number of the session.
    fn keep_session(&mut self) -> i64;

    /// Presents the session to the next servers in turn, until one accepts it. Its watches are gone then.
    fn resume(&mut self) -> impl Future<Output = Result<Resumed, ZooKeeperError>> + Send;
}

/// The part of a znode that a watch is on. The order is that of the lists in `setWatches`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchKind {
    /// Its data, and its deletion.
    Data,
    /// Its creation.
    Missing,
    /// Its children.
    Children,
}

/// The znodes that a persistent watch covers, numbered as the modes of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchReach {
    /// One znode, and the list of its children.
    Node = 0,
    /// A znode and all below it.
    Subtree = 1,
}

/// The credential, in the scheme `digest`, with which the members are changed.
pub const SUPER_USER: &str = "super:grudge";

/// The state of a client when it lost its connection.
#[derive(Debug)]
pub struct Resumed {
    /// The last zxid that it had seen.
    pub zxid: i64,
    /// The paths of the events that had arrived, and that it had not taken.
    pub events: Vec<String>,
}

/// The pause between two attempts to resume a session.
pub const RESUME_PAUSE: Duration = Duration::from_millis(50);

/// A part of a `multi`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MultiPart {
    /// Creates an empty persistent znode.
    Create(String),
    /// Fails unless the znode has this version.
    Check(String, i32),
    /// Sets a znode's data at any version.
    SetData(String, Vec<u8>),
}

/// A client that moves from server to server and takes its session along.
pub trait RoamingApi: ZnodeApi {
    /// Leaves the server without a word, connects to the n-th after it, and presents the session and the last zxid that
    /// was seen anywhere. Returns the name of the server.
    ///
    /// # Errors
    /// A token: why the server did not accept the client, which is then connected to none.
    fn reconnect(&mut self, steps: usize) -> impl Future<Output = Result<String, &'static str>> + Send;

    /// Returns the last zxid that this client has seen on any server.
    fn last_zxid_seen(&self) -> i64;

    /// Opens another session with the same server, which asks for this timeout.
    ///
    /// # Errors
    /// A token: why the server did not accept it.
    fn open_another(&self, timeout: Duration) -> impl Future<Output = Result<Self, &'static str>> + Send
    where
        Self: Sized;

    /// Makes the next requests end with the current operation of another session.
    fn share_deadline(&mut self, other: &Self)
    where
        Self: Sized;

    /// Returns the timeout that the server has granted to the session.
    fn session_timeout(&self) -> Duration;

    /// Returns the time since some moment before the session began.
    fn now(&self) -> Duration;

    /// Closes the session, which deletes its ephemeral znodes.
    fn close_session(&mut self) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;
}

/// Creates persistent znodes, each with its parents, and remembers them: set-up that belongs to no operation.
#[derive(Clone, Default)]
pub(super) struct Directories(std::collections::BTreeSet<String>);

impl Directories {
    /// Creates the znode and its parents unless they exist. This can be repeated, and an operation that fails here has
    /// sent nothing of its own.
    pub(super) async fn ensure<S: ZnodeApi>(&mut self, session: &mut S, path: &str) -> Result<(), ZooKeeperError> {
        if !self.0.contains(path) {
            create_directory(session, path).await?;
            self.0.insert(path.to_owned());
        }
        Ok(())
    }
}

/// Creates a persistent znode and its parents unless they exist.
pub(super) async fn create_directory<S: ZnodeApi>(session: &mut S, path: &str) -> Result<(), ZooKeeperError> {
    // The parents usually exist, so the znode is tried first, and its parent only after a refusal.
    let mut missing = vec![path];
    while let Some(next) = missing.last() {
        let parent = next.rfind('/').filter(|at| *at > 0).map(|at| &next[..at]);
        match (session.create(Effect::None, next, b"", CreateMode::Persistent).await, parent) {
            (Ok(_), _) => drop(missing.pop()),
            // Another client may have created it, which is just as good.
            (Err(error), _) if error.is_node_exists() => drop(missing.pop()),
            (Err(error), Some(parent)) if error.is_no_node() => missing.push(parent),
            (Err(error), _) => return Err(error),
        }
    }

    Ok(())
}

/// Lists the names of a znode's children, as the server that is asked has them. A missing znode has none.
pub(super) async fn children_if_any<S: ZooKeeperApi>(
    session: &mut S,
    path: &str,
) -> Result<Vec<String>, ZooKeeperError> {
    match session.children(path, Watching::No).await {
        Err(error) if error.is_no_node() => Ok(Vec::new()),
        other => other,
    }
}

/// Watches a znode. Returns false if it does not exist.
pub(super) async fn watch_if_any<S: ZooKeeperApi>(session: &mut S, path: &str) -> Result<bool, ZooKeeperError> {
    match session.watch_node(path).await {
        Err(error) if error.is_no_node() => Ok(false),
        other => other.map(|()| true),
    }
}

/// Waits for an event of that path, and drops those of others. Returns false if the time is up first.
pub(super) async fn event_of<S: ZooKeeperApi>(
    session: &mut S,
    path: &str,
    max_wait: Duration,
) -> Result<bool, ZooKeeperError> {
    while let Some(fired) = session.event(max_wait).await? {
        if fired == path {
            return Ok(true);
        }
    }
    Ok(false)
}
