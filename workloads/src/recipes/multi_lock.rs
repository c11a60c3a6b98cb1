//! Several fair locks at once, all or none. Every client takes them in the same order, so none waits in a circle.

use async_trait::async_trait;
use rand::RngExt;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const MULTI_LOCK: WorkloadInfo = WorkloadInfo {
    name: "lock-multi",
    summary: "two locks at once, all or none",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe {
        client: || holder(MultiLock),
        misuse: "goes on when it has waited in vain for a lock after the first",
    },
    build: |setup| Rounds::of(round).checked_by("holds", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    let count = round.options.keys.unwrap_or(round.options.workers).max(2);

    // The locks are in ascending order, which rules out a deadlock.
    let second = round.rng.random_range(1..count);
    let first = round.rng.random_range(0..second);

    LockRequest { locks: vec![first, second], ..LockRequest::draw(round) }.then_release()
}

struct MultiLock;

#[async_trait]
impl LockRecipe for MultiLock {
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool> {
        for nth in 0..contender.request.locks.len() {
            let own = contender.line_up(nth, "lock").await?;
            let acquired = contender.await_turn(&own, |other| *other < own).await?;

            // One missing lock fails the request, and the caller frees those that were taken. The planted mistake is
            // content with the first.
            if !acquired {
                return Ok(misuse && nth > 0);
            }
        }

        Ok(true)
    }
}
