//! The barrier: clients wait as long as a node exists. Its owner writes the node again while it is raised.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::client::coordinator::{Coordinator, Recipe};
use crate::operation::{Attempt, Declaration, Invocation, Outcome};
use crate::workload::WorkloadInfo;

pub(crate) const BARRIER: WorkloadInfo = WorkloadInfo {
    name: "barrier",
    summary: "one client raises and lowers a barrier; the others must wait for it",
    like: None,
    declared: &[Declaration::writes("raise"), Declaration::writes("lower"), Declaration::reads("wait")],
    takes_locks: false,
    program: Program::Recipe { client: || Box::new(Barrier), misuse: "takes any event of the node for its deletion" },
    build: |setup| Rounds::of(round).checked_by("barrier", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    let on_barrier = |key: String, names: &[&'static str]| -> Vec<Invocation> {
        names.iter().map(|f| Invocation::new(f).on(&key)).collect()
    };

    // The last round must not depend on other workers, so it has a barrier of its own.
    if round.last {
        return on_barrier(format!("last-{}", round.number), &["raise", "lower", "wait"]);
    }

    // Three consecutive rounds share a barrier: the first owns it, and the others wait. Raising it again causes events
    // that are not its deletion.
    let key = (round.number / 3).to_string();
    match round.number % 3 {
        0 => on_barrier(key, &["raise", "raise", "raise", "lower"]),
        _ => on_barrier(key, &["wait", "wait"]),
    }
}

/// Waits until the barrier at `path` is down. Returns false if the time is up first.
async fn wait(store: &mut dyn Coordinator, path: &str, misuse: bool) -> Attempt<bool> {
    // A server that lags would not know the barrier yet.
    store.sync().await?;

    while store.watch(path).await? {
        if !store.notified(Duration::MAX).await? {
            return Ok(false);
        }

        // A write fires the watch as a deletion does, so the client has to look again. The planted mistake does not.
        if misuse {
            break;
        }
    }

    Ok(true)
}

struct Barrier;

#[async_trait]
impl Recipe for Barrier {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        let path = format!("/grudge/barriers/{}", call.key.as_deref().unwrap_or_default());

        match call.f {
            "raise" => store.put(&path, true.into()).await?,
            "lower" => {
                store.delete(&path).await?;
            }
            "wait" => return Ok(wait(store, &path, misuse).await?.then_some(Value::Null)),
            _ => return Err(Outcome::fail("unsupported")),
        }

        Ok(Some(Value::Null))
    }
}
