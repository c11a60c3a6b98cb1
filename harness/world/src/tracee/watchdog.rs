//! Notices a thread that does not come to its next stop. Real time only ever ends a run; it never changes one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::gettid;

use super::Tracee;
use crate::abi::Itimerspec;
use crate::time;

/// The interval between two ticks.
const TICK: Duration = Duration::from_millis(20);

/// The ticks after which a thread that sleeps in the kernel is given up. A disk wakes no thread from such a sleep, so a
/// slow machine does not count towards them.
const MAX_SLEEPING_TICKS: u32 = 150;

/// The CPU time after which a thread is first suspected of spinning. It is suspected again whenever that time has doubled.
const FIRST_SUSPICION: Duration = Duration::from_millis(20);

/// The CPU time that a thread may use between two stops when the user no longer waits.
const SHORT_LIMIT: Duration = Duration::from_secs(2);

static TICKS: AtomicU64 = AtomicU64::new(0);

/// Interrupts the waits of the calling thread at regular intervals, until it is dropped.
pub(crate) struct Ticker {
    /// Absent while it is stopped.
    timer: Option<i32>,
    seen: u64,
}

impl Ticker {
    pub(crate) fn start() -> Result<Ticker, Errno> {
        let mut ticker = Ticker { timer: None, seen: 0 };
        ticker.resume()?;
        Ok(ticker)
    }

    /// Starts one that is stopped, also in a child process.
    pub(crate) fn resume(&mut self) -> Result<(), Errno> {
        extern "C" fn count(_: i32) {
            TICKS.fetch_add(1, Ordering::Relaxed);
        }

        // SAFETY: zeros are a valid `struct sigevent`.
        let mut event: libc::sigevent = unsafe { std::mem::zeroed() };
        event.sigev_signo = libc::SIGALRM;
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_notify_thread_id = gettid().as_raw();

        let times = Itimerspec { interval: time::timespec(TICK), value: time::timespec(TICK) };
        let mut timer = 0_i32;

        // SAFETY: the handler only changes an atomic, and the pointers lead to the structures that the calls expect.
        unsafe {
            sigaction(Signal::SIGALRM, &SigAction::new(SigHandler::Handler(count), SaFlags::empty(), SigSet::empty()))?;
            Errno::result(libc::syscall(libc::SYS_timer_create, libc::CLOCK_MONOTONIC, &event, &raw mut timer))?;
            Errno::result(libc::syscall(libc::SYS_timer_settime, timer, 0, &times, 0_usize))?;
        }

        self.timer = Some(timer);
        Ok(())
    }

    pub(crate) fn stop(&mut self) {
        if let Some(timer) = self.timer.take() {
            // SAFETY: the timer is this one's own.
            unsafe { libc::syscall(libc::SYS_timer_delete, timer) };
        }
    }

    /// Returns true if there was a tick since the last call.
    pub(crate) fn has_ticked(&mut self) -> bool {
        let ticks = TICKS.load(Ordering::Relaxed);
        std::mem::replace(&mut self.seen, ticks) != ticks
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A way in which a thread fails to stop.
#[derive(Clone, Copy)]
pub(crate) enum Stuck {
    /// It has computed beyond its limit.
    Computing,
    Sleeping,
}

/// Watches one wait for one thread.
pub(crate) struct Watchdog {
    tracee: Tracee,
    /// The CPU time that it may use.
    limit: Duration,
    /// Its CPU time at the first look.
    first: Option<Duration>,
    last: Option<Duration>,
    sleeping_ticks: u32,
    /// The CPU time since the first look at which it was last suspected.
    suspected: Duration,
}

impl Watchdog {
    pub(crate) fn new(tracee: Tracee, limit: Duration) -> Watchdog {
        Watchdog { tracee, limit, first: None, last: None, sleeping_ticks: 0, suspected: Duration::ZERO }
    }

    pub(crate) fn lose_patience(&mut self) {
        self.limit = self.limit.min(SHORT_LIMIT);
    }

    /// Returns the CPU time that the thread had used when it was last suspected.
    pub(crate) fn computed(&self) -> Duration {
        self.suspected
    }

    /// Looks at the thread at a tick. Returns true if it is suspected of spinning.
    pub(crate) fn look(&mut self) -> Result<bool, Stuck> {
        let Some(Usage { used, is_sleeping }) = Usage::of(self.tracee) else { return Ok(false) };

        let is_asleep = is_sleeping && self.last.replace(used) == Some(used);
        self.sleeping_ticks = if is_asleep { self.sleeping_ticks + 1 } else { 0 };
        if self.sleeping_ticks > MAX_SLEEPING_TICKS {
            return Err(Stuck::Sleeping);
        }

        let computed = used - *self.first.get_or_insert(used);
        if computed > self.limit {
            return Err(Stuck::Computing);
        }
        if computed < FIRST_SUSPICION.max(2 * self.suspected) {
            return Ok(false);
        }

        self.suspected = computed;
        Ok(true)
    }
}

/// What a thread does with the real processor.
struct Usage {
    used: Duration,
    is_sleeping: bool,
}

impl Usage {
    fn of(tracee: Tracee) -> Option<Usage> {
        let stat = tracee.proc_file(&format!("task/{}/stat", tracee.0)).ok()?;
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();

        // proc_pid_stat(5) counts in hundredths of a second.
        let used: u64 = fields.get(11..13)?.iter().flat_map(|field| field.parse::<u64>()).sum();
        Some(Usage { used: Duration::from_millis(10 * used), is_sleeping: fields[0] == "S" })
    }
}
