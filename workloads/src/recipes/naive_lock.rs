//! The naive lock: all clients try to create one ephemeral node, and watch it if it exists. Every release wakes all of
//! them for one to win: the herd effect.

use async_trait::async_trait;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::Rounds;
use crate::client::Program;
use crate::operation::Attempt;
use crate::workload::WorkloadInfo;

pub(crate) const NAIVE_LOCK: WorkloadInfo = WorkloadInfo {
    name: "lock-naive",
    summary: "a lock of one node that all waiters watch; counts the wake-ups of the herd",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe { client: || holder(NaiveLock), misuse: "takes a wake-up for the lock" },
    build: |setup| Rounds::of(|round| LockRequest::draw(round).then_release()).checked_by("holds", setup),
};

struct NaiveLock;

#[async_trait]
impl LockRecipe for NaiveLock {
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool> {
        let path = contender.path(0);

        // Only one client can create the node, and that client holds the lock.
        while !contender.store.claim(&path).await? {
            if !contender.await_deletion(&path).await? {
                return Ok(false);
            }

            // The deletion wakes every waiter, so each has to claim the node again. The planted mistake does not.
            if misuse {
                break;
            }
        }

        contender.nodes.push(path);
        Ok(true)
    }
}
