//! The requests of the etcd API that workloads make, for sessions over sockets and simulated ones.

use std::time::Duration;

use grudge_checkers_apis::etcd::{Answer, Notice, Request};

use crate::error::RequestError;
use crate::operations::ClientSession;
use crate::{Effect, Reads};

/// The message of a member that knows no leader to propose to.
pub(super) const NO_LEADER: &str = "no leader";

/// A session with one member. A revision is missing only if the answer has none.
pub trait EtcdApi: ClientSession<Error = RequestError> {
    /// Reads keys, with the store's revision at that moment. Those of a directory come without their values.
    fn range(
        &mut self,
        span: Span<'_>,
        reads: Reads,
    ) -> impl Future<Output = Result<(Vec<KeyValue>, Option<i64>), RequestError>> + Send;

    /// Reads a key.
    fn get(&mut self, key: &str, reads: Reads) -> impl Future<Output = Result<Option<KeyValue>, RequestError>> + Send {
        async move { Ok(self.range(Span::Key(key), reads).await?.0.pop()) }
    }

    /// Lists the names of the keys below `directory/`, with the store's revision at that moment.
    fn list(
        &mut self,
        directory: &str,
        reads: Reads,
    ) -> impl Future<Output = Result<(Vec<String>, Option<i64>), RequestError>> + Send {
        async move {
            let (pairs, revision) = self.range(Span::Directory(directory), reads).await?;
            Ok((pairs.iter().map(KeyValue::name).collect(), revision))
        }
    }

    /// Discards the history before a revision.
    fn compact(&mut self, revision: i64) -> impl Future<Output = Result<(), RequestError>> + Send;

    /// Watches keys from a revision on, instead of those that the session has watched so far.
    fn watch(&mut self, span: Span<'_>, from: i64) -> impl Future<Output = Result<(), RequestError>> + Send;

    /// Asks for a progress notification of the watch.
    fn request_progress(&mut self);

    /// Waits for the watch's next response, as long as [`wait_limit`](crate::wait_limit) allows.
    fn watched(&mut self, max_wait: Duration)
    -> impl Future<Output = Result<Option<WatchUpdate>, RequestError>> + Send;

    /// Puts a key; returns the revision.
    fn put(&mut self, put: Put) -> impl Future<Output = Result<Option<i64>, RequestError>> + Send;

    /// Makes all changes in one transaction if the conditions hold.
    fn transact(
        &mut self,
        conditions: impl IntoIterator<Item = Condition> + Send,
        changes: Vec<Change>,
    ) -> impl Future<Output = Result<Transaction, RequestError>> + Send;

    /// Grants a lease of so many seconds. Until a key has it, it changes nothing that a workload looks at.
    fn grant_lease(&mut self, seconds: i64) -> impl Future<Output = Result<LeaseGranted, RequestError>> + Send;

    /// Renews a lease once; returns the seconds that it has, or 0 if it does not exist.
    fn renew_lease(&mut self, id: i64) -> impl Future<Output = Result<i64, RequestError>> + Send;

    /// Revokes a lease and deletes its keys; returns the revision.
    fn revoke_lease(&mut self, id: i64) -> impl Future<Output = Result<Option<i64>, RequestError>> + Send;

    /// Renews a lease in the background, three times in its life, until it or this session ends.
    fn keep_alive(&mut self, lease: LeaseGranted);

    /// Grants a lease with the client's time to live, and keeps it alive.
    fn begin_lease(&mut self) -> impl Future<Output = Result<LeaseGranted, RequestError>> + Send {
        async move {
            // Leases count in whole seconds. Rounding up keeps them at least as long as the test asks for.
            let seconds = i64::try_from(self.ttl().as_millis().div_ceil(1000)).unwrap_or(i64::MAX).max(1);
            let granted = self.grant_lease(seconds).await?;
            self.keep_alive(granted);
            Ok(granted)
        }
    }

    /// Reads the version of the members, as this member knows it. etcd has none.
    fn members_version(&mut self) -> impl Future<Output = Result<u64, RequestError>> + Send;

    /// Makes these nodes the voters and all others learners, if the members have this version. etcd cannot do that.
    fn set_voters(&mut self, nodes: Vec<u64>, version: u64) -> impl Future<Output = Result<(), RequestError>> + Send;

    /// Makes any request that has one answer. Only the workload `etcd-api` needs this and the next two methods.
    fn call(&mut self, _request: &Request) -> impl Future<Output = Result<Answer, RequestError>> + Send {
        async { Err(RequestError::Rejected("unsupported".to_owned())) }
    }

    /// Sends a request on the session's stream of watches. [`Request::WatchOpen`] replaces that stream first.
    fn send_to_stream(&mut self, _request: &Request) -> impl Future<Output = Result<(), RequestError>> + Send {
        async { Err(RequestError::Rejected("unsupported".to_owned())) }
    }

    /// Waits for the next response on that stream, as long as [`wait_limit`](crate::wait_limit) allows.
    fn next_notice(
        &mut self,
        _max_wait: Duration,
    ) -> impl Future<Output = Result<Option<Notice>, RequestError>> + Send {
        async { Ok(None) }
    }

    /// Returns the time to live that leases of this client should have.
    fn ttl(&self) -> Duration;

    /// Ends the session and its background renewals; its leases expire.
    fn abandon(&mut self);
}

/// The keys of a request.
#[derive(Clone, Copy, Debug)]
pub enum Span<'a> {
    /// One key.
    Key(&'a str),
    /// All keys that begin with this and a slash.
    Directory(&'a str),
}

impl Span<'_> {
    /// Returns the fields `key` and `range_end`. A directory ends before `0`, the character after the slash.
    #[must_use]
    pub fn bounds(self) -> (Vec<u8>, Vec<u8>) {
        match self {
            Span::Key(key) => (key.into(), Vec::new()),
            Span::Directory(directory) => (format!("{directory}/").into(), format!("{directory}0").into()),
        }
    }
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    /// The key.
    pub key: Vec<u8>,
    /// The value; empty in the event of a deletion.
    pub value: Vec<u8>,
    /// The revision of its creation.
    pub create_revision: i64,
    /// The revision of its last change.
    pub mod_revision: i64,
}

impl KeyValue {
    /// Returns the last part of the key's path.
    pub(super) fn name(&self) -> String {
        String::from_utf8_lossy(&self.key).rsplit('/').next().unwrap_or_default().to_owned()
    }
}

/// A response of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchUpdate {
    /// Keys after their changes.
    Events(Vec<KeyValue>),
    /// The watch has had all events up to this revision.
    Progress(i64),
    /// The watch has ended, because its next revision is compacted.
    Compacted,
}

/// A key to be put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Put {
    /// The key.
    pub key: String,
    /// The value.
    pub value: Vec<u8>,
    /// The lease that the key lives with; 0 for none.
    pub lease: i64,
}

/// A change in a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Puts a key.
    Put(Put),
    /// Deletes a key.
    Delete(String),
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// This key has this value.
    Value(String, Vec<u8>),
    /// This key was created at this revision; 0 if it does not exist.
    Created(String, i64),
    /// This key was last changed at this revision; 0 if it does not exist.
    Modified(String, i64),
    /// This key exists.
    Exists(String),
}

/// The result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The result of its condition.
    pub succeeded: bool,
    /// The revision.
    pub revision: Option<i64>,
}

/// A lease as granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseGranted {
    /// Its number.
    pub id: i64,
    /// Its time to live in seconds.
    pub ttl: i64,
}

impl LeaseGranted {
    /// Returns the interval of renewals in the background.
    #[must_use]
    pub fn renewal_interval(self) -> Duration {
        Duration::from_secs(u64::try_from(self.ttl).unwrap_or(1).max(1)) / 3
    }
}

impl RequestError {
    /// Reclassifies the error of a request that a member forwards to the leader until it gets an answer. If the member
    /// finds no leader any more, an earlier one may have executed the request, and only the answer was lost.
    pub(super) fn forwarded(self) -> RequestError {
        match self {
            RequestError::Rejected(token) if token == crate::error::token(NO_LEADER) => {
                RequestError::Ambiguous(Effect::Write, token)
            }
            error => error,
        }
    }
}
