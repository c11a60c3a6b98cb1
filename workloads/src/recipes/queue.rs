//! The queue: each element is the label of a sequential node, and belongs to the client that deletes the node.

use async_trait::async_trait;
use rand::RngExt;
use serde_json::Value;

use super::rounds::{Round, Rounds};
use crate::client::coordinator::{Coordinator, Life, Recipe, Watching};
use crate::client::{Program, decode};
use crate::operation::{Attempt, Declaration, Invocation};
use crate::workload::WorkloadInfo;

/// The operations of both queues.
const OPERATIONS: &[Declaration] = &[Declaration::writes("enqueue"), Declaration::reads_and_writes("dequeue")];

pub(crate) const QUEUE: WorkloadInfo = WorkloadInfo {
    name: "queue",
    summary: "enqueue and dequeue; checked for linearizability: each element once, first in, first out",
    like: None,
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::Recipe {
        client: || Box::new(Queue),
        misuse: "returns the first element also if another client has removed it",
    },
    build: |setup| drained(round).checked_by("queue", setup),
};

/// For message brokers, which deliver again what was not acknowledged.
pub(crate) const AT_LEAST_ONCE: WorkloadInfo = WorkloadInfo {
    name: "queue-at-least-once",
    summary: "the operations of `queue`; no element is lost, but one may come twice or out of order",
    like: Some("queue"),
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| drained(round_with_backlog).checked_by("total-queue", setup),
};

const DIRECTORY: &str = "/grudge/queue";

/// Returns rounds of one operation each. At the end the workers drain the queue, which reveals lost elements.
fn drained(round: fn(&mut Round<'_>) -> Vec<Invocation>) -> Rounds {
    Rounds::of(round).ending_with("dequeue", Value::is_null)
}

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    // Periods in which the queue grows take turns with periods in which it runs empty.
    let is_growing = round.number % 200 < 60;
    let enqueues_in_four = if is_growing { 3 } else { 1 };

    let enqueues = round.last || round.rng.random_ratio(enqueues_in_four, 4);
    vec![if enqueues { round.call("enqueue") } else { Invocation::new("dequeue") }]
}

/// Draws a round in a cycle of 30 s: the queue fills, stays full, and is drained. A fault can only take what it holds.
fn round_with_backlog(round: &mut Round<'_>) -> Vec<Invocation> {
    let enqueues_in_eight = match round.elapsed.as_secs() % 30 {
        0..8 => 7,
        8..24 => 4,
        _ => 0,
    };

    let enqueues = round.last || round.rng.random_ratio(enqueues_in_eight, 8);
    vec![if enqueues { round.call("enqueue") } else { Invocation::new("dequeue") }]
}

struct Queue;

#[async_trait]
impl Recipe for Queue {
    async fn perform(
        &mut self,
        store: &mut dyn Coordinator,
        call: &Invocation,
        misuse: bool,
    ) -> Attempt<Option<Value>> {
        if call.f == "enqueue" {
            // The node is persistent, since an element has to outlive its producer.
            store.create(DIRECTORY, &call.value.to_string(), Life::Persistent).await?;
            return Ok(Some(call.value.clone()));
        }

        // A server that lags would show an empty queue.
        store.sync().await?;

        while let Some(first) = store.children(DIRECTORY, Watching::No).await?.first() {
            // Several clients may see the same first element, but only one can delete it. The others look again; with
            // the planted mistake they return it as well.
            if store.delete(&first.path).await? || misuse {
                return Ok(Some(decode(first.label().as_bytes())));
            }
        }

        Ok(Some(Value::Null))
    }
}
