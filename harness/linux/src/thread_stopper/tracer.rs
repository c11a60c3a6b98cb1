//! The process that stops the thread.

use std::io::{self, Read, Write};
use std::process::exit;
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use procfs::process::{MMapPath, ProcState, Process};

use super::HELD;
use crate::resting_thread::{RestingThread, state_of};

/// Interval between two looks at a thread that has not stopped.
const POLL_INTERVAL: Duration = Duration::from_micros(100);

/// Stops a thread, prints `held`, and returns when the thread has died. Exits this process when standard input ends.
///
/// # Errors
/// The thread cannot be traced: it has ended, or another process traces it already.
pub fn hold(thread: i32) -> io::Result<()> {
    let thread = Pid::from_raw(thread);
    ptrace::seize(thread, ptrace::Options::empty())?;
    ptrace::interrupt(thread)?;
    if !wait_for_stop(thread)? {
        return Ok(());
    }

    let mut output = io::stdout().lock();
    writeln!(output, "{HELD}")?;
    output.flush()?;

    thread::spawn(|| {
        // Input is ignored; only its end matters.
        drop(io::stdin().read_to_end(&mut Vec::new()));
        exit(0);
    });

    // A dead thread stays a zombie until its tracer has waited for it, and so does its process.
    while is_alive(wait(thread)) {}
    Ok(())
}

/// Waits for the requested stop. Returns false if the thread has died before.
fn wait_for_stop(thread: Pid) -> io::Result<bool> {
    loop {
        match waitpid(thread, Some(WaitPidFlag::__WALL | WaitPidFlag::WNOHANG))? {
            // No clock could be changed while a thread is held in the code that reads it.
            WaitStatus::PtraceEvent(..) if is_in_vdso(thread) => {
                ptrace::cont(thread, None)?;
                thread::sleep(POLL_INTERVAL);
                ptrace::interrupt(thread)?;
            }
            WaitStatus::PtraceEvent(..) => return Ok(true),

            // A signal came first: it is delivered as without a tracer. Its stop may have used up the interrupt.
            WaitStatus::Stopped(_, signal) => {
                ptrace::interrupt(thread)?;
                ptrace::cont(thread, Some(signal).filter(|it| *it != Signal::SIGTRAP))?;
            }

            WaitStatus::StillAlive => match state_of(thread.as_raw()) {
                // It waits in the kernel, perhaps for a slow disk, and stops as soon as that is over.
                Some(ProcState::Waiting) => return Ok(true),
                Some(ProcState::Zombie) => return Ok(false),
                _ => thread::sleep(POLL_INTERVAL),
            },
            status if is_alive(Ok(status)) => {}
            _ => return Ok(false),
        }
    }
}

/// Returns true if a thread was stopped while it ran code of the vDSO.
fn is_in_vdso(thread: Pid) -> bool {
    let Some(RestingThread { call: None, instruction, .. }) = RestingThread::of(thread.as_raw()) else { return false };
    let Ok(maps) = Process::new(thread.as_raw()).and_then(|process| process.maps()) else { return false };
    maps.iter().any(|map| map.pathname == MMapPath::Vdso && (map.address.0..map.address.1).contains(&instruction))
}

fn wait(thread: Pid) -> Result<WaitStatus, Errno> {
    waitpid(thread, Some(WaitPidFlag::__WALL))
}

fn is_alive(waited: Result<WaitStatus, Errno>) -> bool {
    !matches!(waited, Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) | Err(_))
}
