//! Leader election: the first candidate of a line leads, and the number of its node is its term. Some leaders crash
//! instead of resigning, and have a successor when their session expires.

use async_trait::async_trait;
use rand::RngExt;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::client::coordinator::Watching;
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const ELECTION: WorkloadInfo = WorkloadInfo {
    name: "election",
    summary: "leader election with leaders that resign or crash; one at a time, with growing terms",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe {
        client: || holder(Election),
        misuse: "leads as soon as the candidate before it is gone",
    },
    build: |setup| Rounds::of(round).checked_by("holds", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    // Crashes are rare, since each leaves the group without a leader until the session expires.
    let crashes = !round.last && round.rng.random_ratio(1, 100);
    let end = if crashes { "crash" } else { "release" };
    LockRequest::draw(round).then(&["prove", "prove", "prove", end])
}

struct Election;

#[async_trait]
impl LockRecipe for Election {
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool> {
        let own = contender.line_up(0, "candidate").await?;

        // The predecessor may withdraw while an earlier candidate still leads. The planted mistake takes that for its
        // own turn, and does not read the line again.
        if misuse {
            let line = contender.line(&own, Watching::No).await?;
            if let Some(predecessor) = line.into_iter().rfind(|other| *other < own) {
                return contender.await_deletion(&predecessor.path).await;
            }
        }

        contender.await_turn(&own, |other| *other < own).await
    }
}
