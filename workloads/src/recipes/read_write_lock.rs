//! The read/write lock: one line, in which a reader waits for the writers before it, and a writer for all before it.

use async_trait::async_trait;
use rand::RngExt;

use super::holder::{Contender, LockRecipe, LockRequest, holder};
use super::rounds::{Round, Rounds};
use crate::client::Program;
use crate::client::coordinator::Child;
use crate::operation::{Attempt, Invocation};
use crate::workload::WorkloadInfo;

pub(crate) const READ_WRITE_LOCK: WorkloadInfo = WorkloadInfo {
    name: "lock-read-write",
    summary: "a lock for many readers or one writer, in the order of arrival",
    like: None,
    declared: super::holder::OPERATIONS,
    takes_locks: true,
    program: Program::Recipe { client: || holder(ReadWriteLock), misuse: "lets a writer wait only for writers" },
    build: |setup| Rounds::of(round).checked_by("holds", setup),
};

fn round(round: &mut Round<'_>) -> Vec<Invocation> {
    let shared = round.rng.random_ratio(2, 3);
    LockRequest { shared, ..LockRequest::draw(round) }.then_release()
}

struct ReadWriteLock;

#[async_trait]
impl LockRecipe for ReadWriteLock {
    async fn acquire(&self, contender: &mut Contender<'_>, misuse: bool) -> Attempt<bool> {
        let shared = contender.request.shared;
        let label = if shared { "read" } else { "write" };
        let own = contender.line_up(0, label).await?;

        // A reader may pass earlier readers, and a writer nobody (Hunt et al., "ZooKeeper", 2010, section 2.4). The
        // planted mistake lets writers pass readers, too.
        let passes_readers = shared || misuse;
        let blocks = |other: &Child| *other < own && !(passes_readers && other.label() == "read");
        contender.await_turn(&own, blocks).await
    }
}
