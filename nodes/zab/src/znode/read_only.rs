//! Read-only mode: a server that has had no leader for a while serves reads, to the clients that accept that.
//!
//! Its sessions exist only in their connections, which are closed as soon as there is a leader again.

use std::time::Duration;

use grudge_nodes_core::replica::{ClientId, Time};

use super::connection::ConnectionPhase;
use super::op::{Connect, ZkReply};
use super::service::{ServerRole, ServiceEffect, ZkService};
use super::txn::{Replay, SessionTxn, ZkState};
use crate::zab::Zab;

/// The time that an election gets before read-only mode begins, as in ZooKeeper; or a tick, if that is longer.
const GRACE: Duration = Duration::from_secs(2);

impl ZkService {
    pub(super) fn is_read_only(&self, now: Time) -> bool {
        self.config.options.has_read_only_mode
            && matches!(self.role, ServerRole::Looking { since } if now >= since + GRACE.max(self.config.tick))
    }

    /// Opens a session that no other server knows of, or takes one over without asking the leader.
    pub(super) fn open_read_only(&mut self, client: ClientId, connect: &Connect, out: &mut Vec<ServiceEffect>) {
        let (session, password) = connect.resume.unwrap_or_else(|| self.draw_session());
        if self.state.sessions.get(&session).is_some_and(|stored| stored.password != password) {
            out.push(ServiceEffect::Reply { client, reply: ZkReply::Expired });
            return self.close(client, out);
        }

        if let Some(connection) = self.connections.get_mut(&client) {
            connection.phase = ConnectionPhase::Open(session);
        }

        let timeout_ms = self.config.session_timeout(connect.timeout_ms);
        out.push(ServiceEffect::Reply { client, reply: ZkReply::ConnectedReadOnly { session, password, timeout_ms } });
    }

    /// Gives a server that has had no leader since its start the state of its whole log. As in ZooKeeper, that may
    /// include the last proposals, which may never be committed.
    pub(super) fn preview(&mut self, zab: &Zab, snapshot: Option<&ZkState>) {
        self.is_preview = true;
        self.state = snapshot.cloned().unwrap_or_default();

        for (zxid, payload) in zab.logged() {
            if let Ok(txn) = SessionTxn::decode(payload) {
                self.state.apply(zxid.0 as i64, &txn, Replay::Normal);
            }
        }
    }

    /// Discards the preview, since the broadcast delivers from the start.
    pub(super) fn end_preview(&mut self) {
        if std::mem::take(&mut self.is_preview) {
            self.state = ZkState::default();
        }
    }
}
