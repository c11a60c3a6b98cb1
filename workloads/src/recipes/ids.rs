//! Unique ids: the number of a sequential node, which is deleted again.

use async_trait::async_trait;
use serde_json::Value;

use super::rounds::Rounds;
use crate::client::Program;
use crate::client::coordinator::{Coordinator, Life, Recipe, Watching};
use crate::operation::{Attempt, Declaration, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const IDS: WorkloadInfo = WorkloadInfo {
    name: "ids",
    summary: "generate ids; none may be given twice",
    like: None,
    declared: &[Declaration::reads_and_writes("generate")],
    takes_locks: false,
    program: Program::Recipe { client: || Box::new(Ids), misuse: "reads the latest id back instead of taking its own" },
    build: |setup| Rounds::of(|_| vec![Invocation::new("generate")]).checked_by("ids", setup),
};

const DIRECTORY: &str = "/grudge/ids";

struct Ids;

#[async_trait]
impl Recipe for Ids {
    async fn perform(&mut self, store: &mut dyn Coordinator, _: &Invocation, misuse: bool) -> Attempt<Option<Value>> {
        let own = store.create(DIRECTORY, "id", Life::Ephemeral).await?;

        // The planted mistake takes the highest number in the directory, which may be that of another client.
        let latest = if misuse { store.children(DIRECTORY, Watching::No).await?.pop() } else { None };

        // Numbers are not given out again after a deletion, so the node need not stay.
        store.delete(&own.path).await?;
        Ok(Some(latest.unwrap_or(own).number.into()))
    }
}
