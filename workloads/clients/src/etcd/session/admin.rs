//! The requests of `etcd-api` to the services Cluster and Maintenance.

use grudge_checkers_invariants::etcd::{AdminRequest, Answer, KvHash, Member, Reply};
use grudge_etcd_api::etcdserverpb as wire;

use super::Session;
use super::calls::answer;
use crate::{Effect, RequestError};

impl Session {
    pub(super) async fn administer(&mut self, effect: Effect, request: &AdminRequest) -> Result<Answer, RequestError> {
        let mut cluster = self.cluster()?;
        let mut maintenance = self.maintenance()?;

        let reply = match *request {
            AdminRequest::MemberList => {
                let request = wire::MemberListRequest { linearizable: true };
                members(self.request(effect, cluster.member_list(request)).await?.members)
            }
            AdminRequest::MemberAdd(ref url) => {
                let request = wire::MemberAddRequest { peer_ur_ls: vec![url.clone()], is_learner: true };
                members(self.request(effect, cluster.member_add(request)).await?.members)
            }
            AdminRequest::MemberPromote(id) => {
                members(self.request(effect, cluster.member_promote(wire::MemberPromoteRequest { id })).await?.members)
            }
            AdminRequest::MemberRemove(id) => {
                members(self.request(effect, cluster.member_remove(wire::MemberRemoveRequest { id })).await?.members)
            }

            AdminRequest::MoveLeader(target_id) => {
                self.request(effect, maintenance.move_leader(wire::MoveLeaderRequest { target_id })).await?;
                Reply::Done
            }
            AdminRequest::Defragment => {
                self.request(effect, maintenance.defragment(wire::DefragmentRequest {})).await?;
                Reply::Done
            }
            AdminRequest::HashKv(revision) => {
                let response = self.request(effect, maintenance.hash_kv(wire::HashKvRequest { revision })).await?;
                Reply::Hash(KvHash { hash: response.hash, compacted: response.compact_revision })
            }
        };

        // etcd leaves the headers of most of these empty.
        Ok(answer(None, reply))
    }
}

fn members(members: Vec<wire::Member>) -> Reply {
    let member = |it: wire::Member| Member {
        id: it.id,
        url: it.peer_ur_ls.into_iter().next().unwrap_or_default(),
        learner: it.is_learner,
    };
    Reply::Members(members.into_iter().map(member).collect())
}
