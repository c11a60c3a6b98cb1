//! The sockets of DNS: UDP, and TCP on the same port for answers that fit no datagram.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::wire::{self, MAX_DATAGRAM_BYTES, Received, Transport};
use super::{DnsAnswer, DnsStatus};
use crate::runtime::driver::{self, Handle};
use crate::runtime::{connections, tasks};
use crate::service::HttpReplica;

/// Maximum number of datagrams that wait for their answers. Further ones are dropped, and their clients ask again.
const MAX_DATAGRAMS: usize = 1024;
/// Time in which a client must send its next query over TCP and take the reply.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(in crate::service) struct DnsServer {
    datagrams: UdpSocket,
    streams: TcpListener,
}

impl DnsServer {
    pub async fn bind(address: SocketAddr) -> anyhow::Result<DnsServer> {
        let streams = driver::listen("DNS queries", address).await?;
        let datagrams = UdpSocket::bind(address).await;
        let datagrams = datagrams.with_context(|| format!("cannot listen for DNS queries over UDP on {address}"))?;

        Ok(DnsServer { datagrams, streams })
    }

    /// Answers queries until the process ends.
    pub async fn run(self, handle: Handle<HttpReplica>, max_connections: usize) -> Infallible {
        tasks::spawn(serve_datagrams(handle.clone(), Arc::new(self.datagrams)));
        connections::accept(self.streams, max_connections, |stream, _| serve_stream(handle.clone(), stream)).await
    }
}

async fn serve_datagrams(handle: Handle<HttpReplica>, socket: Arc<UdpSocket>) {
    let mut waiting = JoinSet::new();
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES.into()];
    loop {
        // An error concerns one datagram only.
        let Ok((length, client)) = socket.recv_from(&mut buffer).await else { continue };

        while waiting.try_join_next().is_some() {}
        if waiting.len() < MAX_DATAGRAMS {
            let query = buffer[..length].to_vec();
            tasks::spawn_in(&mut waiting, serve_datagram(handle.clone(), socket.clone(), client, query));
        }
    }
}

async fn serve_datagram(handle: Handle<HttpReplica>, socket: Arc<UdpSocket>, client: SocketAddr, query: Vec<u8>) {
    if let Some(reply) = answer(&handle, &query, Transport::Udp).await
        && let Err(error) = socket.send_to(&reply, client).await
    {
        tracing::debug!(%error, "cannot send a DNS reply");
    }
}

async fn serve_stream(handle: Handle<HttpReplica>, mut stream: TcpStream) {
    while let Ok(Ok(())) = timeout(EXCHANGE_TIMEOUT, exchange(&handle, &mut stream)).await {}
}

/// Answers one query over TCP, where each packet follows its length.
async fn exchange(handle: &Handle<HttpReplica>, stream: &mut TcpStream) -> io::Result<()> {
    let length = stream.read_u16().await?;
    if length > MAX_DATAGRAM_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut query = vec![0; length.into()];
    stream.read_exact(&mut query).await?;

    let reply = answer(handle, &query, Transport::Tcp).await.ok_or(io::ErrorKind::InvalidData)?;
    let length = u16::try_from(reply.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), &reply[..]].concat()).await
}

async fn answer(handle: &Handle<HttpReplica>, packet: &[u8], transport: Transport) -> Option<Vec<u8>> {
    let query = match wire::receive(packet, transport) {
        Received::Query(query) => query,
        Received::Invalid(reply) => return Some(reply),
        Received::Ignored => return None,
    };

    // The text of an error, such as a timeout, is no answer in JSON.
    let response = handle.ask(query.question.request()).await.ok()?;
    let answer = serde_json::from_slice(&response.body).unwrap_or_else(|_| DnsAnswer::empty(DnsStatus::Failed));
    query.reply(&answer)
}
