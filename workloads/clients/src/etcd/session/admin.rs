//! The requests of `etcd-api` to the services Cluster and Maintenance.

use grudge_checkers_apis::etcd::{AdminRequest, KvHash, Member, Reply};
use grudge_etcd_api::etcdserverpb as wire;

use super::Session;
use crate::{Effect, RequestError};

pub(super) async fn call(session: &mut Session, effect: Effect, request: &AdminRequest) -> Result<Reply, RequestError> {
    let mut cluster = session.cluster()?;
    let mut maintenance = session.maintenance()?;

    Ok(match *request {
        AdminRequest::MemberList => {
            let request = wire::MemberListRequest { linearizable: true };
            members(session.request(effect, cluster.member_list(request)).await?.members)
        }
        AdminRequest::MemberAdd(ref url) => {
            let request = wire::MemberAddRequest { peer_ur_ls: vec![url.clone()], is_learner: true };
            members(session.request(effect, cluster.member_add(request)).await?.members)
        }
        AdminRequest::MemberPromote(id) => {
            members(session.request(effect, cluster.member_promote(wire::MemberPromoteRequest { id })).await?.members)
        }
        AdminRequest::MemberRemove(id) => {
            members(session.request(effect, cluster.member_remove(wire::MemberRemoveRequest { id })).await?.members)
        }

        AdminRequest::MoveLeader(target_id) => {
            session.request(effect, maintenance.move_leader(wire::MoveLeaderRequest { target_id })).await?;
            Reply::Done
        }
        AdminRequest::Defragment => {
            session.request(effect, maintenance.defragment(wire::DefragmentRequest {})).await?;
            Reply::Done
        }
        AdminRequest::HashKv(revision) => {
            let response = session.request(effect, maintenance.hash_kv(wire::HashKvRequest { revision })).await?;
            Reply::Hash(KvHash { hash: response.hash, compacted: response.compact_revision })
        }
    })
}

fn members(members: Vec<wire::Member>) -> Reply {
    let member = |it: wire::Member| Member {
        id: it.id,
        url: it.peer_ur_ls.into_iter().next().unwrap_or_default(),
        learner: it.is_learner,
    };
    Reply::Members(members.into_iter().map(member).collect())
}
