//! Configuration by publish and subscribe: each client keeps a copy of one node, and reads it again when its watch
//! fires.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::client::coordinator::{Coordinator, Recipe, Versioned, Watching};
use crate::operation::{Attempt, Declaration, Invocation, Outcome};
use crate::workload::WorkloadInfo;

pub(crate) const CONFIG: WorkloadInfo = WorkloadInfo {
    name: "config",
    summary: "publish a configuration that every client caches by a watch; all copies must follow",
    like: None,
    declared: &[Declaration::writes("publish"), Declaration::reads("cached").local(), Declaration::reads("compare")],
    takes_locks: false,
    program: Program::Recipe { client: || Box::<Subscriber>::default(), misuse: "does not watch again after an event" },
    build: |setup| {
        Rounds::of(round).ending_with("compare", |copy| copy["version"] == copy["stored"]).checked_by("config", setup)
    },
};

const PATH: &str = "/grudge/config";

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    let cached = || Invocation::new("cached");
    vec![cached(), cached(), round.call("publish"), cached()]
}

#[derive(Default)]
struct Subscriber {
    copy: Versioned,
    /// The number of watches that it has set.
    registrations: u64,
}

impl Subscriber {
    /// Reads the configuration if there is no copy yet, or if the watch has fired.
    async fn refresh(&mut self, store: &mut dyn Coordinator, misuse: bool) -> Attempt<()> {
        let is_first_read = self.registrations == 0;
        if is_first_read {
            // An earlier session of this client may have seen more than this server has.
            store.sync().await?;
        }

        if is_first_read || store.notified(Duration::ZERO).await? {
            // A watch fires once. The read sets it again in the same step, so that no change falls between. The planted
            // mistake sets only the first.
            let watch = if is_first_read || !misuse { Watching::Yes } else { Watching::No };
            self.copy = store.read(PATH, watch).await?;
            self.registrations += u64::from(watch == Watching::Yes);
        }

        Ok(())
    }
}

#[async_trait]
impl Recipe for Subscriber {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        if call.f == "publish" {
            store.put(PATH, call.value.clone()).await?;

            // This read shows whether the store has dropped the write, which no subscriber could know.
            store.read(PATH, Watching::No).await.map_err(Outcome::with_effect)?;
            return Ok(Some(call.value.clone()));
        }

        self.refresh(store, misuse).await?;
        let Subscriber { copy: Versioned { value, version }, registrations } = self;
        let mut copy =
            json!({ "value": value, "version": version, "registrations": registrations, "events": store.events() });

        // The final reads add the stored version, which every copy has to reach in the end.
        if call.f == "compare" {
            store.sync().await?;
            copy["stored"] = store.read(PATH, Watching::No).await?.version.into();
        }

        Ok(Some(copy))
    }
}
