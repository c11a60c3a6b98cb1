//! A cluster's members, by the service `Cluster`.

use std::future::Future;
use std::net::SocketAddr;

use async_trait::async_trait;
use grudge_etcd_api::etcdserverpb as pb;
use grudge_etcd_api::etcdserverpb::cluster_client::ClusterClient;
use tonic::{Response, Status};

use super::link::EtcdConnection;
use super::session::Session;
use crate::error::RequestError;
use crate::operations::RealSession as _;
use crate::{Effect, Member, Membership, Target};

/// Prefix of a peer's address.
const SCHEME: &str = "http://";

/// An administrator of etcd.
pub(crate) struct Members;

#[async_trait]
impl Membership for Members {
    async fn members(&self, asked: &Target) -> Result<Vec<Member>, String> {
        let ask = |mut cluster: ClusterClient<EtcdConnection>| async move {
            cluster.member_list(pb::MemberListRequest::default()).await
        };
        let answer = call_once(asked, Effect::None, ask).await?;
        answer.members.iter().map(member).collect()
    }

    async fn remove(&self, asked: &Target, id: u64) -> Result<(), String> {
        let request = pb::MemberRemoveRequest { id };
        let ask = |mut cluster: ClusterClient<EtcdConnection>| async move { cluster.member_remove(request).await };
        call_once(asked, Effect::Write, ask).await.map(drop)
    }

    async fn add(&self, asked: &Target, peer: SocketAddr) -> Result<(), String> {
        let request = pb::MemberAddRequest { peer_ur_ls: vec![format!("{SCHEME}{peer}")], is_learner: false };
        let ask = |mut cluster: ClusterClient<EtcdConnection>| async move { cluster.member_add(request).await };
        call_once(asked, Effect::Write, ask).await.map(drop)
    }
}

/// Makes one call over a connection of its own.
async fn call_once<T, F>(
    asked: &Target,
    effect: Effect,
    ask: impl FnOnce(ClusterClient<EtcdConnection>) -> F,
) -> Result<T, String>
where
    F: Future<Output = Result<Response<T>, Status>> + Send,
{
    let mut session = Session::open(asked).await?;
    let called = match session.cluster() {
        Ok(cluster) => session.request(effect, ask(cluster)).await,
        Err(error) => Err(error),
    };
    called.map_err(RequestError::token)
}

/// Converts a member of the API.
fn member(member: &pb::Member) -> Result<Member, String> {
    let peer = member.peer_ur_ls.first().and_then(|url| url.strip_prefix(SCHEME)?.parse().ok());
    let peer = peer.ok_or_else(|| format!("bad-peer-url-{}", member.peer_ur_ls.join("-")))?;

    // A member that was added has no name until it has started and announced itself.
    let joined = !member.name.is_empty() && !member.is_learner;
    Ok(Member { id: member.id, peer, joined })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_without_a_name_has_not_joined() {
        let of = |url: &str, name: &str| {
            member(&pb::Member {
                id: 7,
                name: name.to_owned(),
                peer_ur_ls: vec![url.to_owned()],
                client_ur_ls: Vec::new(),
                is_learner: false,
            })
        };

        let peer = "10.42.0.3:2380".parse().expect("an address");
        assert_eq!(of("http://10.42.0.3:2380", "n3"), Ok(Member { id: 7, peer, joined: true }));
        assert_eq!(of("http://10.42.0.3:2380", ""), Ok(Member { id: 7, peer, joined: false }));
        assert_eq!(of("unix://n3", "n3"), Err("bad-peer-url-unix://n3".to_owned()));
    }
}
