//! The system calls by which the harness speaks to its world, and waits for it.

use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;

use nix::libc;
use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::{PRCTL_OPTION, Request, Topic, tell};

/// The longest answer in bytes.
const MAX_ANSWER_BYTES: usize = 1 << 20;

pub(super) fn exchange(request: &Request) -> io::Result<Vec<u8>> {
    let request = serde_json::to_vec(request)?;
    let mut answer = Vec::<u8>::with_capacity(MAX_ANSWER_BYTES);

    // SAFETY: the world reads the request and writes within the buffer. Linux itself refuses the option.
    let length =
        unsafe { libc::prctl(PRCTL_OPTION, request.as_ptr(), request.len(), answer.as_mut_ptr(), MAX_ANSWER_BYTES) };
    let length = usize::try_from(length).map_err(|_| io::Error::last_os_error())?;

    // SAFETY: the world has written so many bytes.
    unsafe { answer.set_len(length) };
    Ok(answer)
}

/// Waits for exactly this time. The timers of tokio are rounded up to milliseconds, in which nodes do a lot.
pub async fn sleep_exactly(time: Duration) -> io::Result<()> {
    let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK)?;

    // A time of zero would disarm it.
    timer.set(Expiration::OneShot(time.max(Duration::from_nanos(1)).into()), TimerSetTimeFlags::empty())?;

    // SAFETY: the descriptor is owned, and never changes.
    let timer = unsafe { AsyncFd::register_with_interest(timer.as_fd().try_clone_to_owned()?, Interest::READABLE) }?;
    timer.readable().await.map(drop)
}

/// The events of a topic, from the moment of its creation. The harness handles each before any node makes another call.
pub struct Subscription(AsyncFd<EventFd>);

impl Subscription {
    /// Subscribes to a topic.
    pub fn new(topic: Topic) -> io::Result<Subscription> {
        let counter = EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?;
        tell(&Request::Subscribe(topic, counter.as_raw_fd()))?;

        // SAFETY: the eventfd owns its descriptor, and never changes it.
        Ok(Subscription(unsafe { AsyncFd::register_with_interest(counter, Interest::READABLE) }?))
    }

    /// Waits for events, and returns their number since the last call.
    pub async fn next(&self) -> io::Result<u64> {
        self.0.async_io(Interest::READABLE, |counter| Ok(counter.read()?)).await
    }
}
