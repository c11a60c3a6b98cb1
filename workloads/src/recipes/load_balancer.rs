//! Load balancing over a registry: a consumer sends its calls to the providers of its cache in turn.

use async_trait::async_trait;
use serde_json::Value;

use super::provider::{Provider, Providers, round_with};
use super::rounds::Rounds;
use crate::client::Program;
use crate::client::coordinator::{Coordinator, Life, Recipe, Watching};
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const LOAD_BALANCER: WorkloadInfo = WorkloadInfo {
    name: "load-balancer",
    summary: "route calls to cached providers in turn; none may go to one that is long dead",
    like: None,
    declared: super::provider::OPERATIONS,
    takes_locks: false,
    program: Program::Recipe {
        client: || Box::<LoadBalancer>::default(),
        misuse: "adds new providers to its rotation, and never removes one",
    },
    build: |setup| {
        Rounds::of(|round| round_with("route", round))
            .giving_up_by("crash")
            .ending_with("route", Value::is_null)
            .checked_by("registry", setup)
    },
};

#[derive(Default)]
struct LoadBalancer {
    own: Provider,
    registered: Providers,
    /// The providers in the order in which they get the next calls.
    rotation: Vec<Value>,
}

#[async_trait]
impl Recipe for LoadBalancer {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        if call.f != "route" {
            return self.own.perform(store, call, Life::Ephemeral).await;
        }

        let registered = self.registered.cached(store, Watching::Yes).await?;

        // Providers that have left must get no more calls. The planted mistake keeps them.
        self.rotation.retain(|provider| misuse || registered.contains(provider));

        // New providers join at the end, so that the others keep their turns.
        for provider in registered {
            if !self.rotation.contains(provider) {
                self.rotation.push(provider.clone());
            }
        }

        let Some(next) = self.rotation.first().cloned() else { return Ok(Some(Value::Null)) };
        self.rotation.rotate_left(1);
        Ok(Some(next))
    }
}
