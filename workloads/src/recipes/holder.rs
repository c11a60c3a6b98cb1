//! The client and the rounds that all kinds of locks share. They differ in how they acquire.

use std::time::Duration;

use async_trait::async_trait;
use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::rounds::Round;
use crate::client::coordinator::{Child, Coordinator, Life, Recipe, Watching};
use crate::operation::{Attempt, Declaration, Invocation, Outcome};

/// The operations of all recipes in which clients hold something.
pub(super) const OPERATIONS: &[Declaration] = &[
    Declaration::reads_and_writes("acquire"),
    Declaration::reads_and_writes("prove"),
    Declaration::writes("release"),
    Declaration::touches_no_data("reenter").local(),
    Declaration::touches_no_data("exit").local(),
    Declaration::touches_no_data("crash").local(),
];

/// The argument of `acquire`.
#[derive(Serialize, Deserialize)]
pub(super) struct LockRequest {
    /// The number by which the later operations of the round refer to this hold.
    pub hold: u64,
    /// The locks, in the order in which they are taken.
    pub locks: Vec<usize>,
    /// Set for a reader of a read/write lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
    /// The number of holders that a semaphore admits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub permits: Option<usize>,
    /// The time after which the client gives up, if that is before the timeout of its operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "patience")]
    pub timeout_ms: Option<u64>,
}

impl LockRequest {
    /// Draws a request for one lock. By default, ten workers share a lock.
    pub(super) fn draw(round: &mut Round<'_>) -> LockRequest {
        let lock_count = round.options.keys.unwrap_or(round.options.workers.div_ceil(10));
        let lock = round.rng.random_range(0..lock_count);

        // Some clients give up early, so that waiters leave from the middle of the line. The last round has to succeed.
        let gives_up_early = !round.last && round.rng.random_ratio(1, 8);
        let timeout_ms = gives_up_early.then(|| round.rng.random_range(0..100));

        LockRequest { hold: round.number, locks: vec![lock], shared: false, permits: None, timeout_ms }
    }

    /// Returns the operations of a round: `acquire`, followed by `names`.
    pub(super) fn then(self, names: &[&'static str]) -> Vec<Invocation> {
        let acquire = Invocation::new("acquire").with(json!(self));
        let later = names.iter().map(|f| Invocation::new(f).with(self.hold));
        std::iter::once(acquire).chain(later).collect()
    }

    /// Returns the operations of an ordinary round, which proves its hold twice and releases it.
    pub(super) fn then_release(self) -> Vec<Invocation> {
        self.then(&["prove", "prove", "release"])
    }
}

/// A kind of lock.
#[async_trait]
pub(super) trait LockRecipe: Send + Sync + 'static {
    /// Acquires the locks of a request. Returns false if the time is up first.
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool>;

    /// Returns true if an exit to this depth releases the lock.
    fn frees(&self, depth: u32, _misuse: bool) -> bool {
        depth == 0
    }
}

/// A client during its `acquire`.
pub(super) struct Contender<'a> {
    pub store: &'a mut dyn Coordinator,
    pub request: LockRequest,
    /// The nodes to delete when it gives up or releases.
    pub nodes: Vec<String>,
    /// Its place in the line, by which the checker judges fairness. A request for several locks has none.
    ticket: Option<i64>,
    /// The number of times that a watch has woken it, which measures the herd effect.
    wakeups: u32,
}

impl Contender<'_> {
    /// Returns the path of the request's n-th lock.
    pub(super) fn path(&self, nth: usize) -> String {
        format!("/grudge/locks/{}", self.request.locks[nth])
    }

    /// Joins the line of the request's n-th lock.
    pub(super) async fn line_up(&mut self, nth: usize, label: &str) -> Attempt<Child> {
        let own = self.store.create(&self.path(nth), label, Life::Ephemeral).await?;
        self.nodes.push(own.path.clone());
        self.ticket = (self.request.locks.len() == 1).then_some(own.number);
        Ok(own)
    }

    /// Lists the line in which `own` stands, in order.
    pub(super) async fn line(&mut self, own: &Child, watch: Watching) -> Attempt<Vec<Child>> {
        let (directory, _) = own.path.rsplit_once('/').unwrap_or_default();
        let line = self.store.children(directory, watch).await?;

        // A session sees its own writes, so its ephemeral node is missing only if the session has expired.
        if !line.contains(own) {
            return Err(Outcome::fail("session-expired"));
        }
        Ok(line)
    }

    /// Waits for the watch. Returns false if the time is up first.
    pub(super) async fn woken(&mut self) -> Attempt<bool> {
        let max_wait = self.request.timeout_ms.map_or(Duration::MAX, Duration::from_millis);
        let woken = self.store.notified(max_wait).await?;
        self.wakeups += u32::from(woken);
        Ok(woken)
    }

    /// Waits until a node is gone. Returns false if the time is up first.
    pub(super) async fn await_deletion(&mut self, path: &str) -> Attempt<bool> {
        // A node that went before the watch was set causes no event.
        if !self.store.watch(path).await? {
            return Ok(true);
        }
        self.woken().await
    }

    /// Waits until no node of the line blocks `own`. Returns false if the time is up first.
    pub(super) async fn await_turn(&mut self, own: &Child, blocks: impl Fn(&Child) -> bool) -> Attempt<bool> {
        loop {
            // The line is read again after each wake-up: the watched client may have given up or crashed while an
            // earlier one still holds the lock.
            let line = self.line(own, Watching::No).await?;

            // Watching only the nearest blocker avoids the herd effect (Hunt et al., "ZooKeeper", 2010, section 2.4).
            let Some(predecessor) = line.into_iter().rfind(&blocks) else { return Ok(true) };
            if !self.await_deletion(&predecessor.path).await? {
                return Ok(false);
            }
        }
    }
}

/// Creates a client of that kind of lock.
pub(super) fn holder(recipe: impl LockRecipe) -> Box<dyn Recipe> {
    Box::new(Holder { recipe, hold: 0, depth: 0, nodes: Vec::new() })
}

/// A client of a lock, with its current hold.
struct Holder<L> {
    recipe: L,
    hold: u64,
    /// The number of times that it has entered the hold and not released it.
    depth: u32,
    /// The nodes to delete when it releases.
    nodes: Vec<String>,
}

impl<L: LockRecipe> Holder<L> {
    async fn acquire(
        &mut self,
        store: &mut dyn Coordinator,
        request: LockRequest,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        // The end of the main phase may have cut a round short.
        self.free(store).await?;

        let mut contender = Contender { store, request, nodes: Vec::new(), ticket: None, wakeups: 0 };
        let acquired = self.recipe.acquire(&mut contender, misuse).await?;
        let Contender { request, nodes, ticket, wakeups, .. } = contender;

        self.hold = request.hold;
        self.depth = acquired.into();
        self.nodes = nodes;

        // A client that gives up has to leave the line, or its nodes would block all clients behind it.
        if !acquired {
            self.free(store).await?;
        }

        Ok(acquired.then(|| json!({ "ticket": ticket, "wakeups": wakeups })))
    }

    /// Deletes the nodes of the hold, the latest first.
    async fn free(&mut self, store: &mut dyn Coordinator) -> Attempt<()> {
        while let Some(node) = self.nodes.pop() {
            store.delete(&node).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl<L: LockRecipe> Recipe for Holder<L> {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        Invocation { f, value, .. }: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        match *f {
            "acquire" => {
                let request = match LockRequest::deserialize(value) {
                    Ok(request) if !request.locks.is_empty() => request,
                    _ => return Err(Outcome::fail("bad-arguments")),
                };
                return self.acquire(store, request, misuse).await;
            }

            // The hold belongs to an earlier session, whose nodes this client does not own.
            _ if self.depth == 0 || *value != self.hold => return Err(Outcome::fail("not-held")),

            // An ephemeral node lasts as long as its session, so a live session proves that the lock is still held.
            "prove" => {
                store.confirm().await?;
            }

            // Entering again only counts, and needs no request.
            "reenter" => self.depth += 1,

            "exit" | "release" => {
                self.depth = if *f == "exit" { self.depth - 1 } else { 0 };
                if self.recipe.frees(self.depth, misuse) {
                    self.free(store).await?;
                }
            }

            // The nodes stay, and block others until the session expires.
            "crash" => store.abandon(),

            _ => return Err(Outcome::fail("unsupported")),
        }

        Ok(Some(value.clone()))
    }
}
