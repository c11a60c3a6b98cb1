//! The services Lock and Election over gRPC. Their few messages are those of `nodes/etcd/proto/`.

use std::time::Duration;

use grudge_checkers_apis::etcd::{Answer, Candidacy, QueueRequest, Reply, Turn};
use grudge_etcd_api::etcdserverpb::ResponseHeader;
use grudge_etcd_api::mvccpb::KeyValue;
use http::uri::PathAndQuery;
use prost::Message;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use super::Session;
use crate::etcd::from_wire;
use crate::operation::BAD_REPLY;
use crate::{Effect, RequestError};

/// The time after which a waiter gives up.
const PATIENCE: Duration = Duration::from_millis(500);

/// The request of `Lock` and `Campaign`. Those of `Unlock` and `Leader` have only its first field.
#[derive(Clone, PartialEq, Message)]
struct NameRequest {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(int64, tag = "2")]
    lease: i64,
    #[prost(string, tag = "3")]
    value: String,
}

/// The request of `Proclaim`. That of `Resign` has only its first field.
#[derive(Clone, PartialEq, Message)]
struct LeaderRequest {
    #[prost(message, optional, tag = "1")]
    leader: Option<LeaderKey>,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Clone, PartialEq, Message)]
struct LeaderKey {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    key: String,
    #[prost(int64, tag = "3")]
    created: i64,
    #[prost(int64, tag = "4")]
    lease: i64,
}

/// Each response is a header, and at most one key or message.
#[derive(Clone, PartialEq, Message)]
struct Response {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(bytes = "vec", tag = "2")]
    content: Vec<u8>,
}

impl Session {
    pub(super) async fn about_queues(
        &mut self,
        effect: Effect,
        request: &QueueRequest,
    ) -> Result<Answer, RequestError> {
        let named = |name: &str| NameRequest { name: name.to_owned(), ..NameRequest::default() };

        let response = match request {
            QueueRequest::Lock(candidacy) => self.wait_in_queue("/v3lockpb.Lock/Lock", candidacy).await?,
            QueueRequest::Unlock(key) => self.invoke(effect, "/v3lockpb.Lock/Unlock", named(key)).await?,
            QueueRequest::Campaign(candidacy) => {
                self.wait_in_queue("/v3electionpb.Election/Campaign", candidacy).await?
            }
            QueueRequest::Leader(name) => self.invoke(effect, "/v3electionpb.Election/Leader", named(name)).await?,
            QueueRequest::Resign(leader) => {
                self.invoke(effect, "/v3electionpb.Election/Resign", of_leader(leader, "")).await?
            }
            QueueRequest::Proclaim(proclamation) => {
                let message = of_leader(&proclamation.leader, &proclamation.value);
                self.invoke(effect, "/v3electionpb.Election/Proclaim", message).await?
            }
        };

        let reply =
            reply(request, &response.content).ok_or_else(|| RequestError::Ambiguous(effect, BAD_REPLY.to_owned()))?;
        Ok(from_wire::with_header(response.header, reply))
    }

    async fn wait_in_queue(&mut self, method: &'static str, candidacy: &Candidacy) -> Result<Response, RequestError> {
        let Candidacy { name, lease, value } = candidacy.clone();
        let waited = timeout(PATIENCE, self.invoke(Effect::Write, method, NameRequest { name, lease, value })).await;

        // The server makes several requests for a waiter, so even a refusal may come after its key was put.
        match waited {
            Ok(Err(RequestError::Rejected(token))) => Err(RequestError::Ambiguous(Effect::Write, token)),
            Ok(answered) => answered,
            Err(_) => Err(RequestError::Ambiguous(Effect::Write, "gave-up".to_owned())),
        }
    }

    async fn invoke<M: Message + 'static>(
        &mut self,
        effect: Effect,
        method: &'static str,
        message: M,
    ) -> Result<Response, RequestError> {
        let channel = self.channel()?;
        let mut client = Grpc::with_origin(channel.link.clone(), channel.origin.clone());

        let call = async move {
            client.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;
            let codec = ProstCodec::<M, Response>::default();
            client.unary(Request::new(message), PathAndQuery::from_static(method), codec).await
        };
        self.request(effect, call).await
    }
}

fn of_leader(leader: &Turn, value: &str) -> LeaderRequest {
    let Turn { name, key, created, lease } = leader.clone();
    LeaderRequest { leader: Some(LeaderKey { name, key, created, lease }), value: value.to_owned() }
}

fn reply(request: &QueueRequest, content: &[u8]) -> Option<Reply> {
    Some(match request {
        QueueRequest::Lock(_) => Reply::Turn(Turn { key: str::from_utf8(content).ok()?.to_owned(), ..Turn::default() }),
        QueueRequest::Campaign(_) => {
            let LeaderKey { name, key, created, lease } = LeaderKey::decode(content).ok()?;
            Reply::Turn(Turn { name, key, created, lease })
        }
        QueueRequest::Leader(_) => Reply::Leader(from_wire::pair(KeyValue::decode(content).ok()?)),
        QueueRequest::Unlock(_) | QueueRequest::Proclaim(_) | QueueRequest::Resign(_) => Reply::Done,
    })
}
