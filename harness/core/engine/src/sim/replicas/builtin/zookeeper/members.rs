//! Changes of the members of simulated ZooKeeper servers, by `reconfig`.

use grudge_nodes::protocols::zab::{Configuration, Member, MemberRole, Members};
use grudge_nodes::replica::NodeId;
use grudge_nodes::replica::address::HostPort;
use grudge_nodes::runtime::sim::World;
use grudge_nodes::stores::znode::{ClientOp, Connect, MemberChange, Reconfig, ZkReplica, ZkRequest};
use grudge_testbed::fault::Standing;
use grudge_workloads::client::zookeeper::SUPER_USER;
use grudge_workloads::client::zookeeper::transport::Request;

use super::convert;
use crate::sim::replicas::protocol::Administrator;

const CLIENT_PORT: u16 = 2181;

#[derive(Default)]
pub(super) struct ZooKeeperAdministrator {
    /// The latest committed configuration that any server has shown.
    known: Option<Configuration>,
    /// The member that was removed last, as it was then.
    removed: Option<Member>,
}

impl Administrator<ZkReplica> for ZooKeeperAdministrator {
    fn observe(&mut self, world: &World<ZkReplica>) {
        let shown = world.live().into_iter().map(|(_, replica)| replica.configuration());
        let latest = shown.filter(|shown| shown.change.is_none()).max_by_key(|shown| shown.version);

        if let Some(latest) = latest.filter(|it| self.known.as_ref().is_none_or(|known| it.version > known.version)) {
            self.known = Some(latest.clone());
        }
    }

    fn has(&self, world: &World<ZkReplica>, node: NodeId, standing: Standing) -> bool {
        let Some(known) = &self.known else { return false };
        let member = known.members.0.get(&node);

        match standing {
            Standing::Absent => member.is_none(),
            Standing::Listed => member.is_some(),
            Standing::Joined => {
                member == self.removed.as_ref() && world.replica(node).is_some_and(ZkReplica::is_serving)
            }
        }
    }

    fn requests(&mut self, node: NodeId, standing: Standing) -> Vec<ZkRequest> {
        let Some(known) = &self.known else { return Vec::new() };
        let mut members = known.members.clone();
        let removed = self.removed.clone().map(|member| (node, member));

        // An observer can be added although it does not run, since no quorum needs it.
        match standing {
            Standing::Absent => {
                self.removed = members.0.remove(&node).map(with_client_address);

                // A workload may have made it the last voter meanwhile. It then hands its vote on.
                if members.voters().next().is_none() {
                    for member in members.0.values_mut() {
                        member.role = MemberRole::Participant;
                    }
                }
            }
            Standing::Listed => {
                members.0.extend(removed.map(|(id, it)| (id, Member { role: MemberRole::Observer, ..it })))
            }
            Standing::Joined => members.0.extend(removed),
        }
        if members == known.members {
            return Vec::new();
        }

        // The workload `reconfig` tests the other form of the request.
        let whole_list = || MemberChange::Replace(members.listing(known.version));
        let change = amendment(&known.members, &members).unwrap_or_else(whole_list);
        let from_version = known.version.0.cast_signed();
        vec![
            ZkRequest::Connect(Connect { last_zxid_seen: 0, timeout_ms: 0, resume: None }),
            ZkRequest::Op { xid: 1, op: convert::request(Request::Authenticate { credential: SUPER_USER }) },
            ZkRequest::Op { xid: 2, op: ClientOp::Reconfig(Reconfig { change, from_version }) },
        ]
    }
}

fn with_client_address(member: Member) -> Member {
    Member { client: Some(HostPort { port: CLIENT_PORT, ..member.peer.clone() }), ..member }
}

/// Returns the incremental form of a change. That needs the client address of each server that it names.
fn amendment(old: &Members, new: &Members) -> Option<MemberChange> {
    let changed = new.0.iter().filter(|(id, member)| old.0.get(id) != Some(member));
    let joining = changed.map(|(id, member)| member.client.as_ref().map(|_| format!("server.{}={member}", id.0)));
    let leaving = old.0.keys().filter(|id| !new.0.contains_key(id)).map(|id| id.0.to_string());

    Some(MemberChange::Amend {
        joining: joining.collect::<Option<Vec<_>>>()?.join(","),
        leaving: leaving.collect::<Vec<_>>().join(","),
    })
}
