//! The double barrier: a group begins and ends a computation together. The member that completes the group writes a
//! node `ready`, since the number of members may fall again before the others have counted it.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::client::coordinator::{Child, Coordinator, Life, Recipe, Watching};
use crate::operation::{Attempt, Declaration, Invocation, Outcome};
use crate::workload::WorkloadInfo;

pub(crate) const DOUBLE_BARRIER: WorkloadInfo = WorkloadInfo {
    name: "double-barrier",
    summary: "groups of three enter and leave together",
    like: None,
    declared: &[Declaration::reads_and_writes("enter"), Declaration::reads_and_writes("leave")],
    takes_locks: false,
    program: Program::Recipe {
        client: || Box::<DoubleBarrier>::default(),
        misuse: "leaves as soon as one other member has",
    },
    build: |setup| Rounds::of(round).checked_by("double-barrier", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    let in_group =
        |key: String, size: u64| vec![Invocation::new("enter").on(&key).with(size), Invocation::new("leave").on(key)];

    // The last round must not depend on other workers, so it is a group of one.
    if round.last {
        return in_group(format!("last-{}", round.number), 1);
    }

    // Consecutive rounds form a group.
    let size = round.options.workers.min(3) as u64;
    in_group((round.number / size).to_string(), size)
}

#[derive(Default)]
struct DoubleBarrier {
    /// The node of this member, from `enter` to `leave`.
    own: Option<Child>,
}

impl DoubleBarrier {
    /// Joins the group and waits until it is complete. Returns false if the time is up first.
    async fn enter(&mut self, store: &mut dyn Coordinator, group: &str, size: u64) -> Attempt<bool> {
        let own = store.create(group, "member", Life::Ephemeral).await?;
        let ready = format!("{group}-ready");

        // Whoever finds the group complete tells the others (Hunt et al., "ZooKeeper", 2010, section 2.4).
        let members = store.children(group, Watching::No).await?.len() as u64;
        if members >= size {
            store.put(&ready, true.into()).await?;
        }

        while store.read(&ready, Watching::Yes).await?.value.is_null() {
            if !store.notified(Duration::MAX).await? {
                // A member that gives up must not count towards the group any more.
                store.delete(&own.path).await?;
                return Ok(false);
            }
        }

        self.own = Some(own);
        Ok(true)
    }

    /// Leaves the group and waits until all members have. Returns false if the time is up first.
    async fn leave(&mut self, store: &mut dyn Coordinator, group: &str, misuse: bool) -> Attempt<bool> {
        let own = self.own.take().ok_or_else(|| Outcome::fail("not-entered"))?;

        // If the node went with its session, the others may have left without waiting for this member.
        if !store.delete(&own.path).await? {
            return Err(Outcome::fail("session-expired"));
        }

        while !store.children(group, Watching::Yes).await?.is_empty() {
            if !store.notified(Duration::MAX).await? {
                return Ok(false);
            }

            // An event says only that one member has left. The planted mistake does not wait for the rest.
            if misuse {
                break;
            }
        }

        Ok(true)
    }
}

#[async_trait]
impl Recipe for DoubleBarrier {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        let group = format!("/grudge/groups/{}", call.key.as_deref().unwrap_or_default());
        let passed = match (call.f, call.value.as_u64()) {
            ("enter", Some(size)) => self.enter(store, &group, size).await?,
            ("leave", _) => self.leave(store, &group, misuse).await?,
            _ => return Err(Outcome::fail("unsupported")),
        };
        Ok(passed.then(|| call.value.clone()))
    }
}
