//! The reentrant lock: a fair lock whose holder counts how often it has entered.

use async_trait::async_trait;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const REENTRANT_LOCK: WorkloadInfo = WorkloadInfo {
    name: "lock-reentrant",
    summary: "a lock that its holder enters twice; it is held until the last release",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe {
        client: || holder(ReentrantLock),
        misuse: "frees the lock when it leaves the inner section",
    },
    build: |setup| Rounds::of(round).checked_by("holds", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    // The proofs after the `exit` show whether the outer section is still protected.
    LockRequest::draw(round).then(&["reenter", "prove", "exit", "prove", "prove", "release"])
}

struct ReentrantLock;

#[async_trait]
impl LockRecipe for ReentrantLock {
    async fn acquire(&self, contender: &mut Contender<'_>, _misuse: bool) -> Attempt<bool> {
        let own = contender.line_up(0, "lock").await?;
        contender.await_turn(&own, |other| *other < own).await
    }

    fn frees(&self, depth: u32, misuse: bool) -> bool {
        // Only the outermost exit may release the lock. With the planted mistake, every exit does.
        depth == 0 || misuse
    }
}
