//! Sends [numbered bursts](super::packet_probe) over links, and reads what arrives.
//!
//! Each sample opens raw sockets of its own, in each node's namespace and for the clients in the hub, so any number can
//! be taken at once. Their protocol has no transport that drops damaged packets, so a flipped bit is seen as such.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, Type};

use super::address::{EXEMPT, LAST, Link, PROBE_PROTOCOL, address_of, party};
use super::error::NetError;
use super::packet_probe::{Burst, BurstArrivals, HEADER, MIN_PAYLOAD, ProbePayload, Role, Sample, opened};
use super::switch::{PacketCounters, Switch, enlarge_buffer};
use super::{Samples, Wait, inside};

/// Number of packets sent before those that have arrived are read.
const BATCH: u32 = 32;
/// Deadline of a sentinel, beyond the time for which its link may hold it up.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which sentinels are repeated until then: a full socket loses them, too.
const REPEAT: Duration = Duration::from_millis(200);
/// Milliseconds between two looks whether the network has changed.
const POLL_INTERVAL: u8 = 5;
/// A burst that is sent in less time needs no rest after it.
const SHORT_BURST: Duration = Duration::from_millis(2);
/// Spreads the numbers of rounds, so that a flipped bit does not turn one into another.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

static ROUNDS: AtomicU64 = AtomicU64::new(1);
/// The number of brief samples that are being taken. The end of a fault may wait for one, so long samples give way.
static BRIEF_SAMPLES: AtomicUsize = AtomicUsize::new(0);

/// Measures a network until its next change.
#[derive(Clone)]
pub struct Sampler {
    namespaces: Arc<[OwnedFd]>,
    switch: Arc<Switch>,
    /// The number of changes before it was made.
    changes: u64,
}

/// One sample that is being taken.
struct Round {
    number: u64,
    /// The sockets of the nodes, and after them that of the clients.
    sockets: Vec<UdpSocket>,
    arrivals: BTreeMap<Link, BurstArrivals>,
    began: Instant,
}

impl Sampler {
    pub(super) fn new(namespaces: Vec<OwnedFd>, switch: Arc<Switch>) -> Sampler {
        Sampler { namespaces: namespaces.into(), changes: switch.changes(), switch }
    }

    /// Returns the counters of all packets that the switch has treated so far.
    pub fn counters(&self) -> PacketCounters {
        self.switch.counters()
    }

    /// Sends a burst over each of these links, which must not be cut, and counts what arrives. Returns `None` if the
    /// network has changed, since the counts then say nothing.
    pub async fn sample(&self, bursts: BTreeMap<Link, Burst>, wait: Wait) -> Result<Option<Samples>, NetError> {
        let sampler = self.clone();
        let take = move || {
            let brief = usize::from(wait == Wait::Briefly);
            BRIEF_SAMPLES.fetch_add(brief, Ordering::SeqCst);
            let samples = sampler.take(&bursts, wait);
            BRIEF_SAMPLES.fetch_sub(brief, Ordering::SeqCst);
            samples
        };

        let sampled = tokio::task::spawn_blocking(take).await;
        if self.is_outdated() { Ok(None) } else { Ok(Some(sampled.map_err(io::Error::other)??)) }
    }

    fn is_outdated(&self) -> bool {
        self.switch.changes() != self.changes
    }

    /// Takes a sample on a thread that may block. Gives up as soon as the network changes.
    fn take(&self, bursts: &BTreeMap<Link, Burst>, wait: Wait) -> io::Result<Samples> {
        let overflowed_before = self.counters().overflowed;
        let mut round = Round::open(&self.namespaces, bursts)?;
        for (link, burst) in bursts.iter().take_while(|_| !self.is_outdated()) {
            let began = Instant::now();
            self.send_burst(&mut round, *link, burst)?;
            if wait == Wait::ForAll {
                self.rest(&mut round, began.elapsed())?;
            }
        }

        let held_up = bursts.values().map(|burst| burst.held_up).max().unwrap_or_default();
        self.await_sentinels(&mut round, wait, held_up)?;

        let overflowed = self.counters().overflowed > overflowed_before;
        Ok(round.arrivals.iter().map(|(link, arrivals)| (*link, Sample { overflowed, ..arrivals.counted() })).collect())
    }

    fn send_burst(&self, round: &mut Round, link: Link, burst: &Burst) -> io::Result<()> {
        let began = round.began.elapsed();
        for number in 0..burst.packets {
            if number > 0 && number % BATCH == 0 {
                self.switch.catch_up()?;
                round.listen()?;
            }
            round.send(link, Role::Counted, number, burst.bytes)?;
        }

        let ended = round.began.elapsed();
        round.arrivals.get_mut(&link).expect("every link has an entry").sent = began..ended;
        round.send_sentinels(link)?;

        // Read now, so that arrivals do not wait for the bursts over other links.
        self.switch.catch_up()?;
        round.listen()
    }

    /// Only listens for a while after a burst that took this long, so that the switch keeps up and others get a turn.
    fn rest(&self, round: &mut Round, sending: Duration) -> io::Result<()> {
        let until = Instant::now() + 2 * sending.saturating_sub(SHORT_BURST);
        while !self.is_outdated() && (Instant::now() < until || BRIEF_SAMPLES.load(Ordering::SeqCst) > 0) {
            round.wait()?;
            round.listen()?;
        }

        Ok(())
    }

    fn await_sentinels(&self, round: &mut Round, wait: Wait, held_up: Duration) -> io::Result<()> {
        let deadline = Instant::now() + held_up + DELIVERY_TIMEOUT;
        let mut repeat = Instant::now() + REPEAT;
        let is_done = |arrivals: &BurstArrivals| arrivals.is_over || (wait == Wait::Briefly && arrivals.has_sentinel);

        while !self.is_outdated() {
            // The time is taken first, so that whatever has arrived during a stall of this thread is in time.
            let now = Instant::now();
            round.listen()?;

            let missing: Vec<Link> = round.arrivals.iter().filter(|(_, it)| !is_done(it)).map(|it| *it.0).collect();
            let Some((from, to)) = missing.first() else { break };
            if now >= deadline {
                let [from, to] = [from, to].map(|party| address_of(*party, self.namespaces.len()));
                let lost = format!("no packet arrives from {from} at {to}, although there is no partition");
                return Err(io::Error::other(lost));
            }

            if now >= repeat {
                missing.into_iter().try_for_each(|link| round.send_sentinels(link))?;
                repeat = now + REPEAT;
            }
            round.wait()?;
        }

        Ok(())
    }
}

impl Round {
    fn open(namespaces: &[OwnedFd], bursts: &BTreeMap<Link, Burst>) -> io::Result<Round> {
        // One thread visits all namespaces: on a busy machine each new one waits for a processor.
        let socket_in = |namespace| {
            setns(namespace, CloneFlags::CLONE_NEWNET)?;
            raw_socket()
        };
        let mut sockets: Vec<UdpSocket> = inside(namespaces[0].as_fd(), || namespaces.iter().map(socket_in).collect())?;
        sockets.push(raw_socket()?);

        let arrivals = bursts.iter().map(|(link, burst)| (*link, BurstArrivals::of(burst.packets as usize))).collect();
        let number = ROUNDS.fetch_add(1, Ordering::Relaxed).wrapping_mul(SPREAD);
        Ok(Round { number, sockets, arrivals, began: Instant::now() })
    }

    /// Sends the last sentinel first, so that it arrives first over a link that holds nothing up.
    fn send_sentinels(&self, link @ (from, _): Link) -> io::Result<()> {
        for (role, class) in [(Role::Last, LAST), (Role::Prompt, EXEMPT)] {
            setsockopt(&self.sockets[from], sockopt::Ipv4Tos, &i32::from(class))?;
            self.send(link, role, 0, 0)?;
        }

        Ok(setsockopt(&self.sockets[from], sockopt::Ipv4Tos, &0)?)
    }

    fn send(&self, (from, to): Link, role: Role, number: u32, bytes: usize) -> io::Result<()> {
        let probe = ProbePayload { round: self.number, number, role, sent: self.began.elapsed() };
        let packet = probe.written(bytes.max(HEADER + MIN_PAYLOAD) - HEADER);
        let address = SocketAddr::from((address_of(to, self.sockets.len() - 1), 0));

        match self.sockets[from].send_to(&packet, address) {
            Ok(_) => Ok(()),
            // The kernel's buffer is full: the packet counts as lost.
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock) => Ok(()),
            Err(error) if error.raw_os_error() == Some(nix::libc::ENOBUFS) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Waits briefly until there is something to read.
    fn wait(&self) -> io::Result<()> {
        let mut sockets: Vec<_> = self.sockets.iter().map(|it| PollFd::new(it.as_fd(), PollFlags::POLLIN)).collect();
        match poll(&mut sockets, POLL_INTERVAL) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads all that has arrived.
    fn listen(&mut self) -> io::Result<()> {
        let mut packet = [0; 2048];
        for (to, socket) in self.sockets.iter().enumerate() {
            loop {
                let length = match socket.recv(&mut packet) {
                    Ok(length) => length,
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                };

                let Some((from, payload)) = opened(&packet[..length]) else { continue };
                let Some(from) = party(from, self.sockets.len() - 1) else { continue };
                if let Some(arrivals) = self.arrivals.get_mut(&(from, to)) {
                    arrivals.note(self.number, payload, self.began.elapsed());
                }
            }
        }

        Ok(())
    }
}

fn raw_socket() -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::from(i32::from(PROBE_PROTOCOL))))?;
    enlarge_buffer(&socket)?;
    socket.set_nonblocking(true)?;
    // The standard library reads and writes any socket with Internet addresses.
    Ok(UdpSocket::from(OwnedFd::from(socket)))
}
