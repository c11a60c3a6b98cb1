//! The semaphore: the first nodes of a line hold its permits. A waiter watches the whole line, since any of them may
//! go.

use async_trait::async_trait;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::client::coordinator::Watching;
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const SEMAPHORE: WorkloadInfo = WorkloadInfo {
    name: "semaphore",
    summary: "a lock with two permits; never more holders than that",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe {
        client: || holder(Semaphore),
        misuse: "counts the holders first, and creates its node afterwards",
    },
    build: |setup| Rounds::of(round).checked_by("holds", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    LockRequest { permits: Some(2), ..LockRequest::draw(round) }.then_release()
}

struct Semaphore;

#[async_trait]
impl LockRecipe for Semaphore {
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool> {
        let permits = contender.request.permits.unwrap_or(1);
        if misuse {
            return count_then_create(contender, permits).await;
        }

        // The node comes first: its number gives the client a place that no later one can take.
        let own = contender.line_up(0, "permit").await?;

        loop {
            // Any earlier client may be the next to leave, so the watch is on the whole line.
            let line = contender.line(&own, Watching::Yes).await?;
            let ahead = line.partition_point(|other| *other < own);
            if ahead < permits {
                return Ok(true);
            }

            if !contender.woken().await? {
                return Ok(false);
            }
        }
    }
}

/// Makes the planted mistake: several clients can count the same free permit before any of them has created its node.
async fn count_then_create(contender: &mut Contender<'_>, permits: usize) -> Attempt<bool> {
    while contender.store.children(&contender.path(0), Watching::Yes).await?.len() >= permits {
        if !contender.woken().await? {
            return Ok(false);
        }
    }

    contender.line_up(0, "permit").await?;
    Ok(true)
}
