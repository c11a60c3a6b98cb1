//! The service registry: providers announce themselves, and consumers look them up at the server.

use async_trait::async_trait;
use serde_json::Value;

use super::provider::{Provider, Providers, round_with};
use super::rounds::Rounds;
use crate::client::Program;
use crate::client::coordinator::{Coordinator, Life, Recipe, Watching};
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const SERVICE_REGISTRY: WorkloadInfo = WorkloadInfo {
    name: "service-registry",
    summary: "providers register, leave and crash; a lookup has the living, and the dead are gone in time",
    like: None,
    declared: super::provider::OPERATIONS,
    takes_locks: false,
    program: Program::Recipe { client: || Box::<ServiceRegistry>::default(), misuse: "registers by a persistent node" },
    build: |setup| {
        Rounds::of(|round| round_with("lookup", round))
            .giving_up_by("crash")
            .ending_with("lookup", |list| list[0].is_null())
            .checked_by("registry", setup)
    },
};

#[derive(Default)]
struct ServiceRegistry {
    own: Provider,
}

#[async_trait]
impl Recipe for ServiceRegistry {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        if call.f != "lookup" {
            // An ephemeral node goes with its session. A persistent one keeps a crashed provider listed for ever.
            let life = if misuse { Life::Persistent } else { Life::Ephemeral };
            return self.own.perform(store, call, life).await;
        }

        // A server that lags would miss providers that have already registered.
        store.sync().await?;
        let providers = Providers::read(store, Watching::No).await?;
        Ok(Some(providers.into()))
    }
}
