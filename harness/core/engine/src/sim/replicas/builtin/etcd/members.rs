//! Changes of the members of simulated key-value replicas, as `etcdctl member` makes them.

use grudge_nodes::replica::NodeId;
use grudge_nodes::replica::address::HostPort;
use grudge_nodes::replica::replicated_log::ReplicatedLog;
use grudge_nodes::replica::roster::{MemberChange, Roster, Suffrage};
use grudge_nodes::runtime::sim::World;
use grudge_nodes::stores::kv::KvReplica;
use grudge_nodes::stores::kv::api::{AdminRequest, KvRequest};
use grudge_testbed::fault::Standing;

use crate::sim::replicas::protocol::Administrator;

#[derive(Default)]
pub(super) struct EtcdAdministrator {
    /// The latest committed members that any replica has shown.
    known: Option<Roster>,
    /// The addresses of the member that was removed last.
    addresses: Vec<HostPort>,
}

impl<L: ReplicatedLog> Administrator<KvReplica<L>> for EtcdAdministrator {
    fn observe(&mut self, world: &World<KvReplica<L>>) {
        // A node that asks to join knows no members.
        let shown = world.live().into_iter().map(|(_, replica)| replica.roster()).filter(|it| !it.seats.is_empty());
        let latest = shown.max_by_key(|shown| shown.version);

        if let Some(latest) = latest.filter(|it| self.known.as_ref().is_none_or(|known| it.version > known.version)) {
            self.known = Some(latest.clone());
        }
    }

    fn has(&self, world: &World<KvReplica<L>>, node: NodeId, standing: Standing) -> bool {
        let Some(known) = &self.known else { return false };
        let member = known.member_at(node);

        match standing {
            Standing::Absent => member.is_none(),
            Standing::Listed => {
                known.seats.values().any(|seat| seat.addresses == self.addresses && seat.suffrage != Suffrage::Learner)
            }
            Standing::Joined => {
                // The leader gives it its vote, which a workload may take away again at once.
                let is_promoted = member.is_some_and(|id| known.seats[&id].suffrage != Suffrage::Staging);
                is_promoted && world.replica(node).is_some_and(|replica| replica.log().leader().is_some())
            }
        }
    }

    fn requests(&mut self, node: NodeId, standing: Standing) -> Vec<KvRequest> {
        let Some(known) = &self.known else { return Vec::new() };

        let change = match (standing, known.member_at(node)) {
            // A workload may have made it the last voter. It then hands its vote on first.
            (Standing::Absent, Some(id)) if known.voters().eq([(id, node)]) => {
                let others = known.started().map(|(_, other)| other).filter(|other| *other != node);
                MemberChange::SetVoters { nodes: others.collect(), version: Some(known.version) }
            }
            (Standing::Absent, Some(id)) => {
                self.addresses.clone_from(&known.seats[&id].addresses);
                MemberChange::Remove(id)
            }
            (Standing::Listed, _) => MemberChange::Add { addresses: self.addresses.clone(), is_learner: false },
            (Standing::Absent, None) | (Standing::Joined, _) => return Vec::new(),
        };

        vec![KvRequest::Admin(AdminRequest::Change(change))]
    }
}
