//! The invariants of the service that the simulator audits.

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::audit::{Audit, ensure};

use super::connection::{ConnectionPhase, ZkConnection};
use super::service::{ServerRole, ZkService};

impl ZkService {
    pub(super) fn audit(&self) -> Audit {
        let rule = |holds, rule| ensure(self.config.zab.id, holds, rule);

        let mut watchers = self.watches.clients();
        rule(watchers.all(|client| self.connections.contains_key(&client)), "watches end with their connection")?;

        let awaited = self.connections.values().flat_map(ZkConnection::tickets).count();
        rule(awaited == self.tickets.len(), "a connection waits for each ticket")?;

        match &self.role {
            // Sessions of read-only mode exist only in their connections.
            ServerRole::Looking { .. } => {
                let may_serve = self.config.options.has_read_only_mode;
                return rule(may_serve || self.connections.is_empty(), "a server without a leader has no clients");
            }
            ServerRole::Following => {
                let is_due = self.active_sessions.is_empty() || self.report_at < Time::MAX;
                rule(is_due, "a follower tells its leader of the sessions that are alive")?;
            }
            ServerRole::Leading(leader) => {
                rule(self.state.sessions.keys().all(|it| leader.will_end(*it)), "each session can expire")?;
            }
        }

        for (client, connection) in &self.connections {
            let ConnectionPhase::Open(session) = connection.phase else { continue };
            rule(self.attached.get(&session) == Some(client), "a session has one connection to a server")?;
            rule(self.state.sessions.contains_key(&session), "a connection ends with its session")?;
        }
        Ok(())
    }

    pub(super) fn audit_step(&self) -> Audit {
        let has_owners = self.state.tree.owners().all(|owner| self.state.sessions.contains_key(&owner));
        ensure(self.config.zab.id, has_owners, "ephemeral nodes end with their session")
    }

    pub(super) fn audit_at_rest(&self) -> Audit {
        let is_idle = |connection: &ZkConnection| connection.queue.is_empty() && connection.held.is_empty();
        let has_answered = self.tickets.is_empty() && self.connections.values().all(is_idle);
        ensure(self.config.zab.id, has_answered, "each request is answered")
    }
}
