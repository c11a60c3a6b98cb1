//! Ctrl-C for long searches: the first one ends the search early and keeps its results, a second one ends the program
//! at once.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use grudge_linux::sandbox::heeded_signals;
use nix::errno::Errno;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, raise, sigaction, signal};
use nix::unistd::write;

/// A second signal within so many milliseconds of the first is the same request: `timeout` sends two at once.
const SAME_REQUEST_MILLIS: u64 = 500;

static INSTALLED: OnceLock<Instant> = OnceLock::new();
static REQUESTED: AtomicBool = AtomicBool::new(false);
/// Time of the first signal, in milliseconds after [`install_handlers`].
static FIRST_SIGNAL: AtomicU64 = AtomicU64::new(0);

/// Installs handlers that only record the first Ctrl-C (or SIGTERM), unless this program was started with that signal
/// ignored.
///
/// # Errors
/// The signal handlers cannot be installed.
pub fn install_handlers() -> io::Result<()> {
    INSTALLED.get_or_init(Instant::now);
    let action = SigAction::new(SigHandler::Handler(on_signal), SaFlags::SA_RESTART, SigSet::empty());
    for signal in heeded_signals()? {
        // SAFETY: the handler reads a clock, stores values, writes to a file descriptor and raises a signal, which
        // may happen at any moment.
        unsafe { sigaction(signal, &action) }?;
    }

    Ok(())
}

/// Returns whether Ctrl-C was pressed.
#[must_use]
pub fn requested() -> bool {
    REQUESTED.load(Ordering::Relaxed)
}

extern "C" fn on_signal(number: i32) {
    let now = INSTALLED.get().map_or(0, |installed| u64::try_from(installed.elapsed().as_millis()).unwrap_or(u64::MAX));

    if !REQUESTED.swap(true, Ordering::Relaxed) {
        FIRST_SIGNAL.store(now, Ordering::Relaxed);

        // The interrupted code may still have to read the error number of its own call.
        let error = Errno::last_raw();
        let _ = write(io::stderr(), b"\ngrudge: stopping; a second Ctrl-C ends it at once\n");
        Errno::set_raw(error);
    } else if now.saturating_sub(FIRST_SIGNAL.load(Ordering::Relaxed)) > SAME_REQUEST_MILLIS
        && let Ok(number) = Signal::try_from(number)
    {
        // The signal is delivered when this handler returns, and ends the program.
        // SAFETY: the default action runs no code of this process, and signal(2) may be called in a handler.
        let _ = unsafe { signal(number, SigHandler::SigDfl) }.and_then(|_| raise(number));
    }
}
