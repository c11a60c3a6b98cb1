//! The application of committed entries.
//!
//! A large command is executed in pieces, on a copy of the state that then replaces the original. Later entries wait
//! only until its changes are decided: its reads are a query beside the log, and a sweep writes its tombstones.

use std::collections::VecDeque;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{Entry, ReplicatedLog};
use grudge_nodes_core::replica::{ClientId, ReplicaEvent, Time};
use grudge_nodes_core::storage::snapshot::report_if_due;

use super::{KvOutput, KvReplica};
use crate::kv::KvState;
use crate::kv::api::{Error, KvResponse};
use crate::kv::command::{Command, Operation};
use crate::kv::config::BatchScale;
use crate::kv::mvcc::Survey;
use crate::kv::state::{Audience, Query};
use crate::kv::work::{BYTES_PER_LOOK, Job};

/// The pieces of work that a step spends on entries. They get more than other work, since reads wait for them.
const PIECES_PER_STEP: usize = 2;
/// With so many unswept deletions, further large commands wait. Each slows every read a little.
const MAX_UNSWEPT: usize = 256;

/// The committed entries that are not applied yet.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    entries: VecDeque<Entry>,
    /// The execution of the first entry, if that is large.
    job: Option<Job<Executed>>,
    /// The work that this step may still spend on entries.
    allowance: usize,
}

/// A large command, with its result and the state after it.
struct Executed {
    command: Command,
    result: Result<KvResponse, Error>,
    state: KvState,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn renew_allowance(&mut self, batches: BatchScale) {
        self.allowance = PIECES_PER_STEP * batches.piece();
    }

    fn charge(&mut self, work: usize) {
        self.allowance = self.allowance.saturating_sub(work);
    }
}

impl<L: ReplicatedLog> KvReplica<L> {
    /// Applies an entry, or leaves it to the next ticks.
    pub(super) fn on_committed(&mut self, now: Time, entry: Entry, out: &mut Vec<KvOutput<L>>) {
        if !self.backlog.is_empty() || !self.try_apply(now, &entry, out) {
            self.backlog.entries.push_back(entry);
        }
    }

    /// Does the next piece of all work that changes the state.
    pub(super) fn continue_applying(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        if self.backlog.job.is_some() && !self.try_apply_first(now, out) {
            return;
        }

        // While a job runs, this work would be lost with the state that the job replaces.
        self.state.sweep(self.config.batches().piece());
        self.serve_watches(out);
        self.purge();

        while self.try_apply_first(now, out) {}
    }

    /// Frees some compacted versions, unless watches still need them.
    fn purge(&mut self) {
        let store = self.state.store();
        if !self.watchers.needs_history() || store.retained() == store.compacted() {
            self.state.purge();
        }
    }

    fn try_apply_first(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) -> bool {
        let Some(entry) = self.backlog.entries.pop_front() else { return false };

        let is_applied = self.try_apply(now, &entry, out);
        if !is_applied {
            self.backlog.entries.push_front(entry);
        }
        is_applied
    }

    /// Works on the next entry. Returns true if it is applied, and its client and the watches are served.
    fn try_apply(&mut self, now: Time, entry: &Entry, out: &mut Vec<KvOutput<L>>) -> bool {
        if self.backlog.allowance == 0 {
            return false;
        }
        if self.backlog.job.is_some() {
            return self.advance_large(now, entry, out);
        }

        self.backlog.charge(entry.data.len() / BYTES_PER_LOOK);
        let Some(command) = command_of(entry) else {
            self.move_to(now, entry, out);
            return true;
        };

        if let Some(work) = self.state.small_work(&command.operation) {
            self.backlog.charge(work);
            self.move_to(now, entry, out);
            self.apply_small(now, command, out);
            return true;
        }

        self.begin_large(command, Command::surveys_in(&entry.data));
        self.advance_large(now, entry, out)
    }

    /// Makes an entry the last applied one. Its command changes the state right after that.
    fn move_to(&mut self, now: Time, entry: &Entry, out: &mut Vec<KvOutput<L>>) {
        // Terms never decrease along the log, so a proposal of an earlier term can no longer be committed.
        if entry.at.term > self.applied.term {
            self.fail_proposals_before(entry.at.term, Error::LeaderChanged, out);
        }

        if !self.state.store().is_deleting() {
            out.extend(report_if_due(self.applied.index, &self.state).map(KvOutput::Event));
        }

        self.applied = entry.at;
        self.growth.add(&entry.data);

        // Kv-index-early (etcd issue 13766): takes a snapshot between updating the index and applying the entry.
        if self.has_bug(Bug::KvIndexEarly) {
            self.compact(now);
        }

        out.push(KvOutput::Event(ReplicaEvent::Applied { position: entry.at.index, digest: entry.digest() }));
        self.begin_countdown(now, entry.at.term);
    }

    fn apply_small(&mut self, now: Time, mut command: Command, out: &mut Vec<KvOutput<L>>) {
        let client = self.take_client(&mut command);
        let audience = if client.is_some() { Audience::Client } else { Audience::Nobody };

        let result = self.state.admit(command.id).and_then(|()| self.state.execute(&command.operation, audience));
        self.update_countdown(now, &result, &command.operation);
        if matches!(result, Ok(KvResponse::Compact)) {
            self.backlog.charge(self.config.batches().piece());
            self.purge();
        }

        if let Some(client) = client {
            self.reply(client, result, out);
        }
        self.serve_watches(out);
    }

    /// Starts the job for a large command, unless it has to wait for the sweep.
    fn begin_large(&mut self, command: Command, surveys: Vec<Survey>) {
        // Without a pause between large deletions, no snapshot could ever be taken.
        let unswept = self.state.store().unswept_revisions().len();
        if unswept >= MAX_UNSWEPT || (unswept > 0 && self.is_snapshot_due()) {
            return;
        }

        let mut state = self.state.clone();
        self.backlog.job = Some(Job::new(async move |meter| {
            let result = match state.admit(command.id) {
                Ok(()) => state.decide(&command.operation, surveys, &meter).await,
                Err(error) => Err(error),
            };
            Executed { command, result, state }
        }));
    }

    fn advance_large(&mut self, now: Time, entry: &Entry, out: &mut Vec<KvOutput<L>>) -> bool {
        let executed = self.backlog.job.as_mut().and_then(|job| job.advance(&mut self.backlog.allowance));
        let Some(Executed { mut command, result, state }) = executed else { return false };
        self.backlog.job = None;

        self.move_to(now, entry, out);
        let before = std::mem::replace(&mut self.state, state);
        self.update_countdown(now, &result, &command.operation);

        match (self.take_client(&mut command), result) {
            (Some(client), Ok(_)) => self.queue_query(now, client, Query::Execute(command.operation), before),
            (Some(client), Err(error)) => self.reply(client, Err(error), out),
            (None, _) => self.garbage.push(Box::new(before)),
        }

        self.serve_watches(out);
        true
    }

    /// Returns the client that waits for a command at this replica, and restores the filters of the command's reads.
    fn take_client(&mut self, command: &mut Command) -> Option<ClientId> {
        if !self.is_own(command.id) {
            return None;
        }

        let proposal = self.proposals.remove(&command.id.seq)?;
        if let Some(request) = proposal.txn {
            command.operation = Operation::Txn(*request);
        }
        Some(proposal.client)
    }
}

/// Decodes an entry. A new leader's first entry has no command, nor has a change of the members.
fn command_of(entry: &Entry) -> Option<Command> {
    if !entry.is_command() {
        return None;
    }

    let command = Command::decode(&entry.data);
    if command.is_none() {
        tracing::error!(index = entry.at.index, "skipped a command that cannot be decoded");
    }
    command
}
