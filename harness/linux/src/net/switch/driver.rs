//! The thread that moves frames between the socket and the core.

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::sys::time::TimeSpec;

use super::core::SwitchCore;
use super::frame::Frame;
use super::ports::Ports;
use super::socket::FrameSocket;
use super::{LinkConditions, PacketCounters};
use crate::mutex;
use crate::net::address::{EXEMPT, LAST, Link, Links};

/// Number of frames that the thread reads or writes before it turns to the other.
const BATCH: usize = 64;
/// The most frames that another thread reads for it: senders may be as fast as the reader.
const MAX_BACKLOG: usize = 2_048;
/// Longer than any frame, also one that was sent before its sender was told to split large segments.
const MAX_FRAME: usize = 1 << 17;

/// A switch with its thread. Dropping it ends the thread.
pub(in crate::net) struct RunningSwitch {
    pub switch: Arc<Switch>,
    thread: Option<JoinHandle<()>>,
}

/// The part of a switch that its thread shares with those who change and measure it.
pub(in crate::net) struct Switch {
    socket: FrameSocket,
    ports: Ports,
    state: Mutex<State>,
    /// The number of changes of the network so far.
    changes: AtomicU64,
    /// Wakes the thread when it should look at the core again.
    wakeup: EventFd,
    is_done: AtomicBool,
    began: Instant,
}

struct State {
    core: SwitchCore,
    treated: Links,
    /// Links over which no frame is passed on, not even one that was delayed on them before.
    cut: Links,
    buffer: Vec<u8>,
}

impl RunningSwitch {
    /// Starts a switch in the namespace of the calling thread. It treats no link yet.
    pub(in crate::net) fn start(seed: u64, ports: Ports) -> io::Result<RunningSwitch> {
        let state =
            State { core: SwitchCore::new(seed), treated: Links::new(), cut: Links::new(), buffer: vec![0; MAX_FRAME] };
        let switch = Arc::new(Switch {
            socket: FrameSocket::open(&ports.filter(&Links::new()))?,
            ports,
            state: Mutex::new(state),
            changes: AtomicU64::new(0),
            wakeup: EventFd::from_flags(EfdFlags::EFD_NONBLOCK | EfdFlags::EFD_CLOEXEC)?,
            is_done: AtomicBool::new(false),
            began: Instant::now(),
        });

        let shared = Arc::clone(&switch);
        let thread = thread::Builder::new().name("switch".to_owned()).spawn(move || shared.run())?;
        Ok(RunningSwitch { switch, thread: Some(thread) })
    }
}

impl Deref for RunningSwitch {
    type Target = Switch;

    fn deref(&self) -> &Switch {
        &self.switch
    }
}

impl Drop for RunningSwitch {
    fn drop(&mut self) {
        self.announce_change();
        self.is_done.store(true, Ordering::SeqCst);

        let woken = self.wakeup.write(1);
        let joined = self.thread.take().map(JoinHandle::join);
        if woken.is_err() || matches!(joined, Some(Err(_))) {
            tracing::warn!("the switch for packet faults did not stop cleanly");
        }
    }
}

impl Switch {
    /// Tells measurements that the network is about to change.
    pub(in crate::net) fn announce_change(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);

        // Nobody waits for their packets any more, and thousands that are released at once would delay all others.
        self.state().core.discard(Frame::is_probe);
    }

    /// Returns the number of changes that were announced.
    pub(in crate::net) fn changes(&self) -> u64 {
        self.changes.load(Ordering::SeqCst)
    }

    /// Treats exactly these links from now on.
    pub(in crate::net) fn treat(&self, conditions: &BTreeMap<Link, LinkConditions>) -> io::Result<()> {
        let treated: Links = conditions.keys().copied().collect();
        let mut state = self.state();
        self.socket.set_filter(&self.ports.filter(&treated))?;

        // The firewall has dropped the originals of frames that wait in the socket, also on links that end now.
        let links_before = std::mem::take(&mut state.treated);
        state.treated = links_before.union(&treated).copied().collect();
        state.core.apply_conditions(conditions);
        self.read(&mut state, MAX_BACKLOG);
        state.treated = treated;

        drop(state);
        Ok(self.wakeup.write(1).map(drop)?)
    }

    /// Cuts exactly these links.
    pub(in crate::net) fn cut(&self, links: &Links) {
        self.state().cut.clone_from(links);
    }

    /// Reads the frames that wait in the socket, so that a fast sender does not fill it while the thread is stalled.
    pub(in crate::net) fn catch_up(&self) -> io::Result<()> {
        self.read(&mut self.state(), MAX_BACKLOG);
        Ok(self.wakeup.write(1).map(drop)?)
    }

    /// Returns the counters of all packets so far.
    pub(in crate::net) fn counters(&self) -> PacketCounters {
        let mut state = self.state();
        state.core.count_overflows(self.socket.take_overflows());
        state.core.counters()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        mutex::lock(&self.state)
    }

    fn run(&self) {
        while !self.is_done.load(Ordering::SeqCst) {
            let mut state = self.state();
            self.read(&mut state, BATCH);

            let now = self.began.elapsed();
            let mut due: Vec<(Link, Frame)> = std::iter::from_fn(|| state.core.due(now)).take(2 * BATCH).collect();
            due.retain(|(link, _)| !state.cut.contains(link));
            let next = state.core.next_due();

            // The lock is free meanwhile, so that a busy switch does not keep a fault from ending.
            drop(state);
            due.into_iter().for_each(|((_, to), frame)| self.deliver(frame, to));

            if let Err(error) = self.wait(next.map(|due| due.saturating_sub(self.began.elapsed()))) {
                tracing::error!("the switch for packet faults stopped: {error}");
                return;
            }
        }
    }

    /// Hands at most so many frames to the core, each once for every treated link that it is sent over.
    fn read(&self, state: &mut State, at_most: usize) {
        for _ in 0..at_most {
            let (length, place) = match self.socket.receive(&mut state.buffer) {
                Ok(received) => received,
                Err(Errno::EAGAIN) => return,
                Err(error) => {
                    tracing::debug!("the switch for packet faults has missed a frame: {error}");
                    continue;
                }
            };

            let Some(frame) = Frame::new(&state.buffer[..length]) else { continue };
            let now = self.began.elapsed();
            for link in self.ports.links_of(&frame, place, &state.treated) {
                match frame.class() {
                    _ if state.cut.contains(&link) => {}
                    Some(EXEMPT) => state.core.pass(now, link, frame.clone()),
                    Some(LAST) => state.core.pass_last(now, link, frame.clone()),
                    _ => state.core.receive(now, link, frame.clone()),
                }
            }
        }
    }

    fn deliver(&self, mut frame: Frame, to: usize) {
        let device = self.ports.address(&mut frame, to);
        if let Err(error) = self.socket.send(&frame, device) {
            tracing::debug!("the kernel refused a packet of {} bytes: {error}", frame.packet().len());
        }
    }

    /// Waits until there is a frame, a change, or something due.
    fn wait(&self, at_most: Option<Duration>) -> nix::Result<()> {
        let ready = |fd| PollFd::new(fd, PollFlags::POLLIN);
        let mut both = [ready(self.socket.as_fd()), ready(self.wakeup.as_fd())];
        match ppoll(&mut both, at_most.map(TimeSpec::from_duration), None) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error),
        }

        match self.wakeup.read() {
            Ok(_) | Err(Errno::EAGAIN) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
