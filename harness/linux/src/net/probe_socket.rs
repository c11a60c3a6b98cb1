//! The datagrams of reachability probes, and the links over which they have arrived.

use std::future::Future;
use std::net::{SocketAddr, UdpSocket as StdUdpSocket};
use std::sync::Mutex;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::address::Links;

/// Deadline for links that should deliver.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which datagrams are repeated until then.
pub const REPEAT: Duration = Duration::from_millis(20);
/// Length of a datagram: round, sender and receiver, 8 bytes each.
const DATAGRAM: usize = 24;

/// A datagram socket that sends and receives probes.
pub struct ProbeSocket(UdpSocket);

impl ProbeSocket {
    /// Takes a socket that does not block.
    pub fn new(socket: StdUdpSocket) -> std::io::Result<ProbeSocket> {
        Ok(ProbeSocket(UdpSocket::from_std(socket)?))
    }

    /// Returns the port to which it is bound.
    pub fn port(&self) -> std::io::Result<u16> {
        Ok(self.0.local_addr()?.port())
    }

    /// Sends one datagram. One that the kernel refuses to send counts as lost.
    pub async fn send(&self, round: u64, (from, to): (usize, usize), address: SocketAddr) {
        let mut datagram = [0; DATAGRAM];
        let (places, _) = datagram.as_chunks_mut();
        for (place, number) in places.iter_mut().zip([round, from as u64, to as u64]) {
            *place = number.to_be_bytes();
        }
        drop(timeout(REPEAT, self.0.send_to(&datagram, address)).await);
    }

    /// Reports the links of this round's datagrams, without end; datagrams of earlier rounds are ignored.
    pub async fn listen(&self, round: u64, heard: impl Fn((usize, usize))) {
        let mut datagram = [0; DATAGRAM];
        loop {
            let Ok((DATAGRAM, _)) = self.0.recv_from(&mut datagram).await else { continue };
            let (words, _) = datagram.as_chunks();
            let mut numbers = words.iter().copied().map(u64::from_be_bytes);
            let Some(its_round) = numbers.next() else { continue };
            let Some(from) = numbers.next() else { continue };
            let Some(to) = numbers.next() else { continue };

            if its_round == round
                && let Ok(from) = usize::try_from(from)
                && let Ok(to) = usize::try_from(to)
            {
                heard((from, to));
            }
        }
    }
}

/// The links over which datagrams have arrived in one round.
#[derive(Default)]
pub struct DeliveredLinks {
    seen: Mutex<Links>,
    news: Notify,
}

impl DeliveredLinks {
    /// Records that a datagram has arrived over this link.
    pub fn note(&self, link: (usize, usize)) {
        self.seen.lock().expect("no holder panics").insert(link);
        self.news.notify_one();
    }

    /// Returns the links between so many parties over which nothing arrives. Calls `send` repeatedly to send over
    /// links. When all other links have delivered, waits for `grace` on those that should be silent.
    pub async fn silent<F: Future<Output = ()>>(
        &self,
        parties: usize,
        expected: &Links,
        grace: Duration,
        send: impl Fn(Vec<(usize, usize)>) -> F,
    ) -> Links {
        let all: Links =
            (0..parties).flat_map(|from| (0..parties).map(move |to| (from, to))).filter(|(a, b)| a != b).collect();
        let open: Links = all.difference(expected).copied().collect();
        let deadline = Instant::now() + DELIVERY_TIMEOUT;

        loop {
            send(expected.iter().chain(&open).copied().collect()).await;
            let repeat = (Instant::now() + REPEAT).min(deadline);
            match timeout_at(repeat, self.all_of(&open)).await {
                Ok(()) => break sleep(grace).await,
                Err(_) if Instant::now() >= deadline => break,
                Err(_) => {}
            }
        }

        all.difference(&self.seen.lock().expect("no holder panics")).copied().collect()
    }

    async fn all_of(&self, links: &Links) {
        while !links.is_subset(&self.seen.lock().expect("no holder panics")) {
            self.news.notified().await;
        }
    }
}
