//! The fair lock: clients line up by sequential nodes, and each watches the one before it. A node is labelled with its
//! owner, as client libraries do to find it again after a lost answer.

use async_trait::async_trait;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::Rounds;
use crate::client::Program;
use crate::client::coordinator::Child;
use crate::operation::Attempt;
use crate::workload::WorkloadInfo;

pub(crate) const FAIR_LOCK: WorkloadInfo = WorkloadInfo {
    name: "lock-fair",
    summary: "a lock with a line of sequential nodes; one holder at a time, in the order of arrival",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe {
        client: || holder(FairLock),
        misuse: "orders the nodes by their names instead of their numbers",
    },
    build: |setup| Rounds::of(|round| LockRequest::draw(round).then_release()).checked_by("holds", setup),
};

struct FairLock;

#[async_trait]
impl LockRecipe for FairLock {
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool> {
        let label = format!("owner{}", contender.request.hold % 10);
        let own = contender.line_up(0, &label).await?;

        // Only the number gives the order of arrival. A name begins with its label, so with the planted mistake a
        // latecomer can sort before the holder.
        let is_ahead = |other: &Child| if misuse { other.path < own.path } else { other.number < own.number };
        contender.await_turn(&own, is_ahead).await
    }
}
