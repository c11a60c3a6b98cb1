//! A socket that is used only during a request.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::Network;
use super::codec::{self, Encoded};
use crate::access::Stream;
use crate::zookeeper::transport::{Answer, ConnectError, ConnectionState, Handshake, Link, NoReply, Reply, Request};
use crate::zookeeper::wire::{self, Malformed, SessionTicket};

pub(in crate::zookeeper) struct PlainSocket {
    pub(super) stream: Stream,
    state: ConnectionState<Bytes>,
    origin: Instant,
}

impl Link for PlainSocket {
    type Transport = Network;

    async fn open(
        network: &Network,
        server: usize,
        handshake: Handshake<'_>,
        deadline: Duration,
    ) -> Result<(PlainSocket, SessionTicket), ConnectError> {
        let connected = timeout_at(network.origin + deadline, connect(network, server, handshake)).await;
        connected.unwrap_or(Err(ConnectError::Late))
    }

    async fn ask(&mut self, request: Request<'_>, deadline: Duration) -> Result<Reply<Answer>, NoReply> {
        let Encoded { op, body } = codec::encode(request);
        let frame = wire::request(self.state.begin_request(), op, &body);

        match timeout_at(self.origin + deadline, exchange(&mut self.stream, &frame)).await {
            Ok(Ok(frame)) => codec::deliver(&mut self.state, frame),
            Ok(Err(_)) => return Err(NoReply::Lost),
            Err(_) => return Err(NoReply::Late),
        }

        // It has neither pinged nor set a watch, so nothing but the reply can come.
        codec::decode(op, self.state.take_reply().unwrap_or(Err(NoReply::Malformed))?)
    }
}

async fn connect(
    network: &Network,
    server: usize,
    handshake: Handshake<'_>,
) -> Result<(PlainSocket, SessionTicket), ConnectError> {
    let connected = network.access.connect(network.addresses[server], None).await;
    let mut stream = connected.map_err(|_| ConnectError::Refused)?;

    let request = wire::connect(handshake.last_zxid_seen, handshake.ttl_ms(), handshake.ticket);
    let response = exchange(&mut stream, &request).await.map_err(|_| ConnectError::Closed)?;
    let ticket =
        wire::connected(response).map_err(|Malformed| ConnectError::Malformed)?.ok_or(ConnectError::Expired)?;

    Ok((PlainSocket { stream, state: ConnectionState::default(), origin: network.origin }, ticket))
}

async fn exchange(stream: &mut Stream, frame: &[u8]) -> std::io::Result<Bytes> {
    wire::send(stream, frame).await?;
    wire::receive(stream).await
}
