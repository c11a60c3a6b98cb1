//! Denies the world's own thread the time-stamp counter, as its programs are denied it.
//!
//! The kernel writes a control register whenever it switches between threads that differ in this, and in a virtual
//! machine each write is a fifth of the cost of a stop. The world seldom reads a real clock; when it does, the fault is
//! handled here.

use std::arch::x86_64::_rdtsc;
use std::ffi::c_void;
use std::sync::OnceLock;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use super::instructions::CounterRead;

/// The action that SIGSEGV had before; none if it cannot be handled.
static FORMER_ACTION: OnceLock<Option<SigAction>> = OnceLock::new();

/// Denies the counter to the calling thread until it is dropped. The thread must start no process meanwhile.
pub(crate) struct DeniedCounter(());

impl DeniedCounter {
    pub(crate) fn begin() -> DeniedCounter {
        let action =
            SigAction::new(SigHandler::SigAction(on_fault), SaFlags::SA_SIGINFO | SaFlags::SA_ONSTACK, SigSet::all());

        // SAFETY: the handler makes only plain system calls.
        if FORMER_ACTION.get_or_init(|| unsafe { sigaction(Signal::SIGSEGV, &action) }.ok()).is_some() {
            set_mode(libc::PR_TSC_SIGSEGV);
        }
        DeniedCounter(())
    }
}

impl Drop for DeniedCounter {
    fn drop(&mut self) {
        set_mode(libc::PR_TSC_ENABLE);
    }
}

/// Makes the counter fault for the calling thread, and for all programs that descend from it.
pub(crate) fn deny_counter() -> Result<(), Errno> {
    // SAFETY: the call takes no pointer.
    Errno::result(unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV) }).map(drop)
}

fn set_mode(mode: i32) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::prctl(libc::PR_SET_TSC, mode) };
}

/// Reads the counter in the place of the instruction that has faulted. Any other fault comes again, for the former action.
extern "C" fn on_fault(_: i32, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes both structures. It reports a forbidden instruction, which it has fetched, as its own doing.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        let code = registers[libc::REG_RIP as usize] as *const u8;
        let is_forbidden = (*info).si_code == libc::SI_KERNEL;

        let read = if is_forbidden { CounterRead::decode(|offset| *code.add(offset)) } else { None };
        let Some(read) = read else {
            if let Some(Some(former)) = FORMER_ACTION.get() {
                let _ = sigaction(Signal::SIGSEGV, former);
            }
            return;
        };

        set_mode(libc::PR_TSC_ENABLE);
        let cycles = _rdtsc();
        set_mode(libc::PR_TSC_SIGSEGV);

        registers[libc::REG_RAX as usize] = i64::from(cycles as u32);
        registers[libc::REG_RDX as usize] = i64::from((cycles >> 32) as u32);
        if read == CounterRead::WithCore {
            registers[libc::REG_RCX as usize] = 0;
        }
        registers[libc::REG_RIP as usize] += read.length().cast_signed();
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn the_real_clock_goes_on_without_the_counter() {
        let before = Instant::now();
        let denied = DeniedCounter::begin();
        let meanwhile = Instant::now();
        drop(denied);

        assert!(before <= meanwhile && meanwhile.duration_since(Instant::now()) == Duration::ZERO);
    }
}
