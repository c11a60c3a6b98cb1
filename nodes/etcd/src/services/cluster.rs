//! The Cluster service.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::roster::{ChangeRefusal, MAX_MEMBERS, MemberChange, MemberId, Suffrage};
use grudge_nodes_raft::kv::api::{AdminRequest, AdminResponse, Consistency, Error, KvMember};
use tonic::{Request, Response, Status};

use crate::api::etcdserverpb as wire;
use crate::error::status;
use crate::service::{EtcdService, GrpcResult, mismatch};

impl EtcdService {
    async fn list(&self, request: AdminRequest) -> Result<wire::MemberListResponse, Status> {
        match self.administer(request).await? {
            (header, AdminResponse::Members(list)) => Ok(wire::MemberListResponse {
                header: Some(header),
                members: list.members.into_iter().map(|member| self.member(member)).collect(),
                version: list.version,
            }),
            (_, other) => Err(mismatch(&other)),
        }
    }

    async fn change(&self, change: MemberChange) -> Result<wire::MemberListResponse, Status> {
        self.list(AdminRequest::Change(change)).await
    }

    fn member(&self, member: KvMember) -> wire::Member {
        let given = member.node().and_then(|node| Some((node, self.members.members.get(&node)?)));
        let KvMember { id, seat, profile } = member;

        // As in etcd, a member that has not published itself has neither a name nor addresses for clients.
        let (name, client_ur_ls) = profile.map(|profile| (profile.name, profile.client_urls)).unwrap_or_default();
        let listed = wire::Member {
            id: id.0,
            name,
            peer_ur_ls: seat.addresses.iter().map(HostPort::url).collect(),
            client_ur_ls,
            is_learner: seat.suffrage == Suffrage::Learner
                || (seat.suffrage == Suffrage::Staging && seat.holder.is_some()),
        };

        match given.filter(|_| seat.addresses.is_empty()) {
            Some((node, (peer, client))) => wire::Member {
                name: node.to_string(),
                peer_ur_ls: vec![format!("http://{peer}")],
                client_ur_ls: vec![format!("http://{client}")],
                ..listed
            },
            None => listed,
        }
    }
}

fn addresses(urls: &[String]) -> Result<Vec<HostPort>, Status> {
    let addresses: Option<_> = urls.iter().map(|url| HostPort::from_url(url)).collect();
    addresses.ok_or_else(|| status(Error::Members(ChangeRefusal::InvalidAddresses)))
}

#[tonic::async_trait]
impl wire::cluster_server::Cluster for EtcdService {
    async fn member_add(&self, call: Request<wire::MemberAddRequest>) -> GrpcResult<wire::MemberAddResponse> {
        let wire::MemberAddRequest { peer_ur_ls, is_learner } = call.into_inner();
        let list = self.change(MemberChange::Add { addresses: addresses(&peer_ur_ls)?, is_learner }).await?;

        let added = MemberId::added_at(list.version);
        let member = list.members.iter().find(|member| member.id == added.0).cloned();
        Ok(Response::new(wire::MemberAddResponse { header: list.header, member, members: list.members }))
    }

    async fn member_remove(&self, call: Request<wire::MemberRemoveRequest>) -> GrpcResult<wire::MemberRemoveResponse> {
        let list = self.change(MemberChange::Remove(MemberId(call.get_ref().id))).await?;
        Ok(Response::new(wire::MemberRemoveResponse { header: list.header, members: list.members }))
    }

    async fn member_update(&self, call: Request<wire::MemberUpdateRequest>) -> GrpcResult<wire::MemberUpdateResponse> {
        let wire::MemberUpdateRequest { id, peer_ur_ls } = call.into_inner();
        let list = self.change(MemberChange::Move(MemberId(id), addresses(&peer_ur_ls)?)).await?;
        Ok(Response::new(wire::MemberUpdateResponse { header: list.header, members: list.members }))
    }

    async fn member_list(&self, call: Request<wire::MemberListRequest>) -> GrpcResult<wire::MemberListResponse> {
        let consistency =
            if call.get_ref().linearizable { Consistency::Linearizable } else { Consistency::Serializable };
        self.list(AdminRequest::Members(consistency)).await.map(Response::new)
    }

    async fn member_promote(
        &self,
        call: Request<wire::MemberPromoteRequest>,
    ) -> GrpcResult<wire::MemberPromoteResponse> {
        let list = self.change(MemberChange::Promote(MemberId(call.get_ref().id))).await?;
        Ok(Response::new(wire::MemberPromoteResponse { header: list.header, members: list.members }))
    }

    async fn member_set_voters(
        &self,
        call: Request<wire::MemberSetVotersRequest>,
    ) -> GrpcResult<wire::MemberListResponse> {
        let wire::MemberSetVotersRequest { nodes, version } = call.into_inner();
        if nodes.len() > MAX_MEMBERS {
            return Err(status(Error::Members(ChangeRefusal::TooManyMembers)));
        }

        let nodes = nodes.into_iter().map(NodeId).collect();
        self.change(MemberChange::SetVoters { nodes, version }).await.map(Response::new)
    }
}
