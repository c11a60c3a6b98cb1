//! Group membership: each member has an ephemeral node, and keeps its view of the group by a watch.

use async_trait::async_trait;
use serde_json::Value;

use super::provider::{Provider, Providers, round_with};
use super::rounds::Rounds;
use crate::client::Program;
use crate::client::coordinator::{Coordinator, Life, Recipe, Watching};
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const GROUP: WorkloadInfo = WorkloadInfo {
    name: "group",
    summary: "members join, leave and crash; the view of each must follow in time",
    like: None,
    declared: super::provider::OPERATIONS,
    takes_locks: false,
    program: Program::Recipe {
        client: || Box::<GroupMember>::default(),
        misuse: "does not watch again after an event",
    },
    build: |setup| {
        Rounds::of(|round| round_with("view", round))
            .giving_up_by("crash")
            .ending_with("view", |list| list[0].is_null())
            .checked_by("registry", setup)
    },
};

#[derive(Default)]
struct GroupMember {
    own: Provider,
    view: Providers,
}

#[async_trait]
impl Recipe for GroupMember {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        if call.f != "view" {
            return self.own.perform(store, call, Life::Ephemeral).await;
        }

        // A watch fires once. The planted mistake does not set it again, so its view freezes after the first change.
        let watch_again = if misuse { Watching::No } else { Watching::Yes };
        let view = self.view.cached(store, watch_again).await?;
        Ok(Some(view.into()))
    }
}
