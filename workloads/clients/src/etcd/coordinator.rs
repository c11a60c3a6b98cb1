//! etcd as a [`Coordinator`]: a session is a lease, and the number of a child is its create revision, as in etcd's
//! package `concurrency`. All reads are linearizable.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use super::api::{Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Span, WatchUpdate};
use crate::coordinator::{Child, Coordinator, Life, Versioned, Watching};
use crate::operation::{Attempt, Outcome};
use crate::program::Coordination;
use crate::{ClientOptions, Reads, decode};

/// The state of a client between its operations.
#[derive(Default)]
pub(super) struct EtcdCoordination {
    lease: Option<LeaseGranted>,
    /// The number of children that it has created, which makes their keys unique.
    created: u64,
    /// Set while the watch has not fired.
    armed: bool,
    events: u64,
}

impl<S: EtcdApi> Coordination<S> for EtcdCoordination {
    const RESUMES: bool = false;

    fn over<'a>(&'a mut self, session: &'a mut S, options: ClientOptions) -> impl Coordinator {
        EtcdCoordinator { state: self, session, options }
    }
}

struct EtcdCoordinator<'a, S> {
    state: &'a mut EtcdCoordination,
    session: &'a mut S,
    options: ClientOptions,
}

/// Returns the put of a key that exists as long as the lease does. Transactions cannot test a lease, but can test this
/// key.
fn marker(lease: LeaseGranted) -> Put {
    Put { key: format!("/grudge/session/{:x}", lease.id), value: Vec::new(), lease: lease.id }
}

impl<S: EtcdApi> EtcdCoordinator<'_, S> {
    /// Returns the session's lease, which is granted at its first use.
    async fn lease(&mut self) -> Attempt<LeaseGranted> {
        if let Some(lease) = self.state.lease {
            return Ok(lease);
        }

        let lease = self.session.begin_lease().await?;
        self.put_marker(lease).await?;
        Ok(*self.state.lease.insert(lease))
    }

    /// Puts the marker, which fails if the lease has expired. No history records it, so it counts as having no effect.
    async fn put_marker(&mut self, lease: LeaseGranted) -> Attempt<()> {
        self.session.put(marker(lease)).await.map(drop).map_err(|error| Outcome::from(error).without_effect())
    }

    /// Reads keys, and arms the watch on them if `watch` says so.
    async fn range(&mut self, span: Span<'_>, watch: Watching) -> Attempt<Vec<KeyValue>> {
        let (pairs, revision) = self.session.range(span, Reads::Linearizable).await?;

        // The watch starts at the revision after the read, so that no change falls between the two.
        if watch == Watching::Yes {
            let revision = revision.ok_or_else(|| Outcome::fail("reply-without-revision"))?;
            self.session.watch(span, revision.saturating_add(1)).await?;
            self.state.armed = true;
        }

        Ok(pairs)
    }
}

#[async_trait]
impl<S: EtcdApi> Coordinator for EtcdCoordinator<'_, S> {
    async fn sync(&mut self) -> Attempt<()> {
        Ok(())
    }

    async fn read(&mut self, path: &str, watch: Watching) -> Attempt<Versioned> {
        let pair = self.range(Span::Key(path), watch).await?.pop();
        Ok(pair.map(|pair| Versioned { value: decode(&pair.value), version: pair.mod_revision }).unwrap_or_default())
    }

    async fn commit(&mut self, unchanged: &[(String, i64)], writes: &[(String, Value)]) -> Attempt<bool> {
        let conditions: Vec<_> =
            unchanged.iter().map(|(key, version)| Condition::Modified(key.clone(), *version)).collect();
        let options = self.options;
        let puts =
            writes.iter().map(|(key, value)| Put { key: key.clone(), value: options.encode(value).into(), lease: 0 });

        let done = self.session.transact(conditions, puts.map(Change::Put).collect()).await?;
        Ok(done.succeeded)
    }

    async fn create(&mut self, directory: &str, label: &str, life: Life) -> Attempt<Child> {
        let lease = self.lease().await?.id;
        self.state.created += 1;
        let path = format!("{directory}/{label}-{lease:x}.{}", self.state.created);

        // The key is new, so the revision of the put is its create revision.
        let lease = if life == Life::Ephemeral { lease } else { 0 };
        let revision = self.session.put(Put { key: path.clone(), value: self.options.padding(), lease }).await?;
        let number = revision.ok_or_else(|| Outcome::info("reply-without-revision"))?;
        Ok(Child { number, path })
    }

    async fn claim(&mut self, path: &str) -> Attempt<bool> {
        let lease = self.lease().await?.id;
        let put = Put { key: path.to_owned(), value: self.options.padding(), lease };
        let is_absent = Condition::Created(path.to_owned(), 0);

        let done = self.session.transact([is_absent], vec![Change::Put(put)]).await?;
        Ok(done.succeeded)
    }

    async fn delete(&mut self, path: &str) -> Attempt<bool> {
        let lease = self.lease().await?;

        // As in ZooKeeper, an expired session must delete nothing: the key may belong to another client by now.
        let conditions = [marker(lease).key, path.to_owned()].map(Condition::Exists);
        let deleted = self.session.transact(conditions, vec![Change::Delete(path.to_owned())]).await?.succeeded;

        if !deleted {
            // If the lease has expired, this fails. Otherwise it was the key that was missing.
            self.put_marker(lease).await?;
        }

        Ok(deleted)
    }

    async fn children(&mut self, directory: &str, watch: Watching) -> Attempt<Vec<Child>> {
        let pairs = self.range(Span::Directory(directory), watch).await?;
        let child =
            |pair: KeyValue| Child { number: pair.create_revision, path: format!("{directory}/{}", pair.name()) };

        let mut children: Vec<_> = pairs.into_iter().map(child).collect();
        children.sort();
        Ok(children)
    }

    async fn watch(&mut self, path: &str) -> Attempt<bool> {
        Ok(!self.range(Span::Key(path), Watching::Yes).await?.is_empty())
    }

    async fn notified(&mut self, max_wait: Duration) -> Attempt<bool> {
        while self.state.armed
            && let Some(update) = self.session.watched(max_wait).await?
        {
            // An etcd watch goes on, but a coordinator's fires once. A compaction fires it, too: it may hide a change.
            if !matches!(update, WatchUpdate::Progress(_)) {
                self.state.armed = false;
                self.state.events += 1;
                return Ok(true);
            }
        }

        Ok(false)
    }

    fn events(&self) -> u64 {
        self.state.events
    }

    async fn confirm(&mut self) -> Attempt<Duration> {
        let lease = self.lease().await?;
        self.put_marker(lease).await?;
        Ok(Duration::from_secs(lease.ttl.unsigned_abs()))
    }

    fn abandon(&mut self) {
        self.session.abandon();
    }
}
