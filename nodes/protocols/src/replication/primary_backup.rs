//! A primary with synchronous backups (Alsberg and Day, "A principle for resilient sharing of distributed resources",
//! 1976).
//!
//! # Promise
//!
//! Linearizable registers, and every acknowledged write on every disk. A backup that does not answer stops all writes;
//! without the primary, reads stop too.
//!
//! # How
//!
//! The first node is the primary, and the others forward their clients' requests to it. It numbers each update, logs
//! it, and sends it to the backups. When all have logged it, the primary applies it and answers. It serves reads from
//! the updates that it has applied.
//!
//! # Left out
//!
//! Failover. A backup cannot tell a dead primary from a cut link, so taking over safely needs consensus.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::replica::request_id::{AppliedRequests, RequestId};
use grudge_nodes_core::replica::{NodeId, ReplicaEvent, Time};
use grudge_nodes_core::service::registers::RegisterOp;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io, Service};
use serde::{Deserialize, Serialize};

use crate::parts;

/// Interval at which updates are sent again.
const RESEND_INTERVAL: Duration = Duration::from_millis(100);
/// Time without progress after which the primary refuses updates, so that they do not pile up.
const STALL_TIMEOUT: Duration = Duration::from_millis(400);
/// Maximum number of updates in one message.
const MAX_BATCH: usize = 64;

/// A client's request, with the key and the operation on it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Update(RequestId, String, RegisterOp);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum BackupMessage {
    /// From the primary: the updates after this number.
    Copy { after: u64, updates: Vec<Update> },
    /// From a backup: the updates up to this number are durable there.
    Logged { through: u64 },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum BackupRecord {
    Checkpoint(Registers),
    Update(Update),
    /// The updates up to this number are applied.
    Applied(u64),
    /// Keys and values of the checkpoint before it, so that no record grows with the state.
    Values(Vec<(String, String)>),
}

/// The state that all nodes reach by applying the same updates.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Registers {
    values: BTreeMap<String, String>,
    requests: AppliedRequests,
    applied: u64,
}

#[derive(Debug, Default)]
pub(crate) struct PrimaryBackup {
    state: Registers,
    /// The size of the state when it was last reported.
    state_size: usize,
    /// The updates that are logged and not applied.
    logged: VecDeque<Update>,
    /// Only at the primary: the last update that each node has logged, itself included.
    backups: BTreeMap<NodeId, u64>,
    /// The last time at which the primary applied an update, or had none to wait for.
    last_progress: Time,
}

impl PrimaryBackup {
    /// Returns the number of the last logged update.
    fn last(&self) -> u64 {
        self.state.applied + self.logged.len() as u64
    }

    /// Applies the logged updates up to this number.
    fn apply(&mut self, io: &mut Io<Self>, through: u64) {
        while self.state.applied < through
            && let Some(update) = self.logged.pop_front()
        {
            if let Some(event) =
                ReplicaEvent::encoded_state_if_due(self.state.applied, &mut self.state_size, &self.state)
            {
                io.report(event);
            }

            self.state.applied += 1;
            let digest = crc32fast::hash(&encode(&update)).into();
            io.report(ReplicaEvent::Applied { position: self.state.applied, digest });

            // A forwarded request may have arrived twice, with a restart in between.
            let Update(id, key, operation) = update;
            if self.state.requests.first_time(id) {
                let response = operation.apply(self.state.values.entry(key).or_default());

                // Only the primary answers.
                if !self.backups.is_empty() {
                    io.reply(id, response);
                }
            }
        }
    }

    /// Sends a backup the updates after those that it has logged.
    fn send_updates(&self, io: &mut Io<Self>, backup: NodeId) {
        let after = self.backups[&backup];
        if after < self.last() {
            let acknowledged = (after - self.state.applied) as usize;
            let updates = parts::take(self.logged.iter().skip(acknowledged).take(MAX_BATCH).cloned());
            io.send(backup, BackupMessage::Copy { after, updates });
        }
    }

    /// Logs and applies the primary's updates, as a backup.
    fn on_copy(&mut self, io: &mut Io<Self>, after: u64, updates: Vec<Update>) {
        // Updates are taken in the primary's order only: known ones are skipped, and a batch behind a gap is dropped.
        if let Some(known) = self.last().checked_sub(after).filter(|known| *known < updates.len() as u64) {
            let new = &updates[known as usize..];
            self.logged.extend(new.iter().cloned());

            // A backup serves no reads, so it can apply an update before the others have it.
            io.persist(new.iter().cloned().map(BackupRecord::Update).chain([BackupRecord::Applied(self.last())]));
            self.apply(io, self.last());
        }

        // The acknowledgement waits for the write. It is sent for a repeated batch too, since the first one may be
        // lost.
        io.send(io.nodes[0], BackupMessage::Logged { through: self.last() });
    }

    /// Handles a backup's acknowledgement, as the primary.
    fn on_logged(&mut self, io: &mut Io<Self>, backup: NodeId, through: u64) {
        if through > self.last() || self.backups.get(&backup).is_none_or(|known| *known >= through) {
            return;
        }

        self.backups.insert(backup, through);
        self.send_updates(io, backup);

        // An update takes effect only when all nodes have logged it, so the slowest one sets the pace.
        let everywhere = self.backups.values().copied().min().unwrap_or(through);
        if everywhere > self.state.applied {
            // Reads must not go back after a restart.
            io.persist([BackupRecord::Applied(everywhere)]);
            self.apply(io, everywhere);
            self.last_progress = io.now;
        }
    }
}

impl Service for PrimaryBackup {
    type Message = BackupMessage;
    type Record = BackupRecord;
    type Timer = ();

    fn recover(io: &mut Io<Self>, records: Vec<BackupRecord>) -> Result<Self, String> {
        let mut node = PrimaryBackup { last_progress: io.now, ..PrimaryBackup::default() };
        for record in records {
            match record {
                BackupRecord::Checkpoint(state) => {
                    io.report(ReplicaEvent::Restored { position: state.applied });
                    node.state = state;
                }

                BackupRecord::Values(values) => node.state.values.extend(values),
                BackupRecord::Update(update) => node.logged.push_back(update),
                BackupRecord::Applied(through) => node.apply(io, through),
            }
        }

        if io.me == io.nodes[0] {
            // All nodes have the applied updates. The later ones are sent again.
            node.backups = io.nodes.iter().map(|backup| (*backup, node.state.applied)).collect();
            io.report(ReplicaEvent::Leading { epoch: 1 });
            node.timer(io, ());
        } else {
            io.report(ReplicaEvent::Following { epoch: 1, leader: io.nodes[0] });
        }

        Ok(node)
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let (key, operation) = RegisterOp::parse(request)?;
        let primary = io.nodes[0];

        // The primary never changes, and applies each update before it is acknowledged, so it can read by itself. A
        // backup may show an update too early.
        if matches!(operation, RegisterOp::Read) && (io.me == primary || io.has_bug(Bug::PrimaryBackupLocalRead)) {
            return Ok(Some(HttpResponse::ok(self.state.values.get(&key).cloned().unwrap_or_default())));
        }

        if io.me != primary {
            io.forward(primary, id, request);
            return Ok(None);
        }

        if self.logged.is_empty() {
            self.last_progress = io.now;
        } else if io.now > self.last_progress + STALL_TIMEOUT {
            // A forwarded request may have been logged in an earlier incarnation, so its outcome is unknown.
            return Err(HttpResponse::text(if id.node == primary { 503 } else { 504 }, "backup-silent"));
        }

        let update = Update(id, key, operation);
        let before = self.last();
        io.persist([BackupRecord::Update(update.clone())]);
        self.logged.push_back(update);

        // A backup that is behind gets it with its next batch.
        for (backup, _) in self.backups.iter().filter(|(_, logged)| **logged == before) {
            self.send_updates(io, *backup);
        }

        Ok(None)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: BackupMessage) {
        match message {
            BackupMessage::Copy { after, updates } if from == io.nodes[0] => self.on_copy(io, after, updates),
            BackupMessage::Copy { .. } => {}
            BackupMessage::Logged { through } => self.on_logged(io, from, through),
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, (): ()) {
        for backup in self.backups.keys() {
            self.send_updates(io, *backup);
        }

        io.after(RESEND_INTERVAL, ());
    }

    fn checkpoint(&self) -> Option<Vec<BackupRecord>> {
        let mut state = self.state.clone();
        let values = parts::split(std::mem::take(&mut state.values).into_iter()).map(BackupRecord::Values);
        let logged = self.logged.iter().cloned().map(BackupRecord::Update);

        Some([BackupRecord::Checkpoint(state)].into_iter().chain(values).chain(logged).collect())
    }
}
