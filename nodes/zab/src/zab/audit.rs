//! The invariants of the broadcast that the simulator audits.

use grudge_nodes_core::replica::audit::{Audit, ensure};

use super::leader::{Leader, LeaderPhase};
use super::{Zab, ZabRole, ZabStatus, Zxid};

impl Zab {
    /// Checks a peer by itself, and beside the one that has delivered most.
    pub(crate) fn audit(&self, foremost: &Zab) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);
        let log = &self.core.log;

        rule(self.core.durable <= self.core.writes(), "only writes that were issued count as durable")?;

        let mut unsettled = log.configurations().skip(1);
        rule(unsettled.all(|it| log.has_contained(it.version)), "uncommitted members come from the log")?;

        let committed = foremost.configuration().version;
        let has_settled = committed > self.delivered() || log.settled().version >= committed;
        rule(has_settled, "a peer knows the members that its delivered transactions have made")?;

        let is_in_sync = match &self.role {
            ZabRole::Silent | ZabRole::Looking(_) => false,
            ZabRole::Following(follower) => follower.is_in_sync(),
            ZabRole::Leading(leader) => matches!(leader.phase, LeaderPhase::Broadcast(_)),
        };
        rule(is_in_sync == (self.status() != ZabStatus::Looking), "a peer serves just in the phase of broadcast")?;

        match &self.role {
            ZabRole::Leading(leader) if is_in_sync => self.audit_leader(leader),
            _ => Ok(()),
        }
    }

    /// Checks that no delivered transaction depends on who happens to take part in the next election.
    pub(crate) fn audit_candidacy<'a>(&self, foremost: &Zab, peers: impl Iterator<Item = &'a Zab>) -> Audit {
        // Peers with other members would first learn the latest ones from each other.
        let takes_part =
            |peer: &Zab| !peer.core.abstains() && peer.core.log.latest().version == foremost.configuration().version;
        if self.core.log.last() >= foremost.delivered() || !takes_part(self) {
            return Ok(());
        }

        let supporters = peers.filter(|peer| takes_part(peer) && peer.core.own_vote() <= self.core.own_vote());
        let supporters: Vec<_> = supporters.map(|peer| peer.core.config.id).collect();

        let could_win = self.core.is_candidate() && self.core.log.latest().is_quorum(|id| supporters.contains(&id));
        ensure(self.core.config.id, !could_win, "a peer that could win an election has all delivered transactions")
    }

    fn audit_leader(&self, leader: &Leader) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);
        let last = self.core.log.last();

        rule(leader.committed == self.delivered(), "a leader delivers what it commits")?;
        rule(leader.durable.unwrap_or(Zxid::ZERO) <= last, "only transactions of the log count as durable")?;
        rule(leader.links.values().all(|link| link.sent <= last), "a leader sends only transactions of its log")
    }

    /// Checks that a peer has caught up with the one that has delivered most, and has nothing left to do.
    pub(crate) fn audit_at_rest(&self, foremost: &Zab) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);

        rule(self.status() != ZabStatus::Looking, "each peer has a leader")?;
        rule(self.delivered() == foremost.delivered(), "each peer delivers all transactions")?;
        rule(self.delivered() == self.core.log.last(), "each transaction is committed or truncated")?;
        rule(self.core.durable == self.core.writes(), "each write counts as durable")?;

        let latest = self.core.log.latest();
        rule(latest.change.is_none(), "a change of members is completed")?;
        rule(latest.members.voters().eq(foremost.configuration().members.voters()), "all peers know the same voters")
    }
}
