//! A coordinator whose answers are compared with the session's own writes.
//!
//! A recipe that misses its own node gives up, which keeps its promise and hides that the store has lost a write. So
//! the operation ends with an error here that only this evidence causes, and a check reports it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use super::coordinator::{Child, Coordinator, Life, Versioned, Watching};
use crate::operation::{Attempt, Outcome};

/// The error of an operation that did not find a write of its living session.
pub const OWN_WRITE_MISSING: &str = "own-write-missing";
/// The error of one that found a node which its session had deleted.
pub const OWN_DELETION_MISSING: &str = "own-deletion-missing";

/// The number of deletions that are remembered.
const MAX_DELETED: usize = 32;

/// The writes of a session that its reads must show.
#[derive(Default)]
pub(super) struct OwnWrites {
    /// Its ephemeral children, which no other client deletes.
    living: BTreeSet<String>,
    /// Those that it has deleted last. Their paths are never used again.
    deleted: VecDeque<String>,
    /// The persistent node that it has used last, and the lowest version that this can have.
    floor: Option<(String, i64)>,
}

impl OwnWrites {
    fn floor_of(&self, path: &str) -> i64 {
        self.floor.as_ref().filter(|(last, _)| last == path).map_or(0, |(_, version)| *version)
    }
}

pub(super) struct Audited<'a> {
    pub store: &'a mut dyn Coordinator,
    pub own: &'a mut OwnWrites,
}

#[async_trait]
impl Coordinator for Audited<'_> {
    async fn read(&mut self, path: &str, watch: Watching) -> Attempt<Versioned> {
        let node = self.store.read(path, watch).await?;

        // The operation may have had effects before, so its outcome is unknown.
        if node.version < self.own.floor_of(path) {
            return Err(Outcome::info(OWN_WRITE_MISSING));
        }
        self.own.floor = Some((path.to_owned(), node.version));
        Ok(node)
    }

    async fn commit(&mut self, unchanged: &[(String, i64)], writes: &[(String, Value)]) -> Attempt<bool> {
        let has_committed = self.store.commit(unchanged, writes).await?;

        if let Some((path, _)) = writes.first().filter(|_| has_committed) {
            self.own.floor = Some((path.clone(), self.own.floor_of(path).saturating_add(1)));
        }
        Ok(has_committed)
    }

    async fn create(&mut self, directory: &str, label: &str, life: Life) -> Attempt<Child> {
        let child = self.store.create(directory, label, life).await?;
        if life == Life::Ephemeral {
            self.own.living.insert(child.path.clone());
        }
        Ok(child)
    }

    async fn delete(&mut self, path: &str) -> Attempt<bool> {
        let was_own = self.own.living.remove(path);
        let has_deleted = self.store.delete(path).await?;

        if was_own && has_deleted {
            self.own.deleted.truncate(MAX_DELETED - 1);
            self.own.deleted.push_front(path.to_owned());
        } else if was_own {
            return self.missing().await;
        }
        Ok(has_deleted)
    }

    async fn children(&mut self, directory: &str, watch: Watching) -> Attempt<Vec<Child>> {
        let children = self.store.children(directory, watch).await?;
        if children.iter().any(|child| self.own.deleted.contains(&child.path)) {
            return Err(Outcome::info(OWN_DELETION_MISSING));
        }

        let mut own =
            self.own.living.iter().filter(|path| path.rsplit_once('/').is_some_and(|(parent, _)| parent == directory));
        if own.any(|path| children.iter().all(|child| child.path != *path)) {
            return self.missing().await;
        }
        Ok(children)
    }

    async fn sync(&mut self) -> Attempt<()> {
        self.store.sync().await
    }

    async fn claim(&mut self, path: &str) -> Attempt<bool> {
        self.store.claim(path).await
    }

    async fn watch(&mut self, path: &str) -> Attempt<bool> {
        self.store.watch(path).await
    }

    async fn notified(&mut self, max_wait: Duration) -> Attempt<bool> {
        self.store.notified(max_wait).await
    }

    fn events(&self) -> u64 {
        self.store.events()
    }

    async fn confirm(&mut self) -> Attempt<Duration> {
        self.store.confirm().await
    }

    fn abandon(&mut self) {
        self.store.abandon();
    }
}

impl Audited<'_> {
    /// Ends an operation that has missed an ephemeral node. That is the store's fault only if the session still lives.
    async fn missing<T>(&mut self) -> Attempt<T> {
        Err(match self.store.confirm().await {
            Ok(_) => Outcome::info(OWN_WRITE_MISSING),
            Err(_) => Outcome::info("session-in-doubt"),
        })
    }
}
