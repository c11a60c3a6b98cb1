//! The two sides of a registry: providers, which announce themselves by ephemeral nodes, and the list that consumers
//! read.

use std::time::Duration;

use rand::RngExt;
use serde_json::Value;

use super::rounds::Round;
use crate::client::coordinator::{Child, Coordinator, Life, Watching};
use crate::client::decode;
use crate::operation::{Attempt, Declaration, Invocation, Outcome};

/// The operations of all recipes in which providers register.
pub(super) const OPERATIONS: &[Declaration] = &[
    Declaration::writes("register"),
    Declaration::writes("deregister"),
    Declaration::reads_and_writes("prove"),
    Declaration::touches_no_data("crash").local(),
    Declaration::reads("lookup"),
    Declaration::reads("view").local(),
    Declaration::reads("route").local(),
];

const DIRECTORY: &str = "/grudge/providers";

/// Draws the life of a provider, which also acts as a consumer by the operation `read`.
pub(super) fn round_with(read: &'static str, round: &mut Round<'_>) -> Vec<Invocation> {
    let reads = if round.last { 1 } else { 1 << round.rng.random_range(0..7) };

    // Some providers always crash in the last round, so that the final reads have expired sessions to wait for.
    let crashes = if round.last { round.number.is_multiple_of(3) } else { round.rng.random_ratio(1, 8) };

    let mut operations = vec![round.call("register")];
    operations.extend((0..reads).flat_map(|_| [Invocation::new(read), round.call("prove")]));
    operations.push(round.call(if crashes { "crash" } else { "deregister" }));
    operations
}

/// A client in its role as a provider.
#[derive(Default)]
pub(super) struct Provider {
    /// The node of its latest registration.
    node: Option<Child>,
}

impl Provider {
    /// Performs `register`, `prove`, `deregister` or `crash`.
    pub(super) async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        life: Life,
    ) -> Attempt<Option<Value>> {
        let label = call.value.to_string();
        let own = self.node.as_ref().filter(|own| own.label() == label);

        match (call.f, own) {
            ("register", _) => {
                let session_timeout = store.confirm().await?;
                self.node = Some(store.create(DIRECTORY, &label, life).await?);

                // The checker needs the timeout to know how long a crashed provider may stay listed.
                let timeout_ms = u64::try_from(session_timeout.as_millis()).unwrap_or(u64::MAX);
                return Ok(Some(timeout_ms.into()));
            }

            // It has registered in an earlier session, which was dropped.
            ("crash", None) => {}
            (_, None) => return Err(Outcome::fail("not-registered")),

            ("prove", _) => {
                store.confirm().await?;
            }
            ("deregister", Some(own)) => {
                store.delete(&own.path).await?;
            }
            ("crash", _) => store.abandon(),
            _ => return Err(Outcome::fail("unsupported")),
        }

        Ok(Some(call.value.clone()))
    }
}

/// The providers as a consumer has last read them.
#[derive(Default)]
pub(super) struct Providers {
    cache: Option<Vec<Value>>,
}

impl Providers {
    /// Reads the list from the server.
    pub(super) async fn read(store: &mut dyn Coordinator, watch: Watching) -> Attempt<Vec<Value>> {
        let children = store.children(DIRECTORY, watch).await?;
        Ok(children.iter().map(|child| decode(child.label().as_bytes())).collect())
    }

    /// Returns the list. It is read with a watch at first, and as `again` says after each event.
    pub(super) async fn cached(&mut self, store: &mut dyn Coordinator, again: Watching) -> Attempt<&[Value]> {
        let list = match self.cache.take() {
            None => Providers::read(store, Watching::Yes).await?,
            // A watch fires once, so the cache follows later changes only if this read sets it again.
            Some(_) if store.notified(Duration::ZERO).await? => Providers::read(store, again).await?,
            Some(list) => list,
        };
        Ok(self.cache.insert(list))
    }
}
