//! Denies the world's own thread the time-stamp counter and `cpuid`, as its programs are denied them.
//!
//! The kernel writes a register of the processor whenever it switches between threads that differ in one of these. In a
//! virtual machine, those writes cost more than all the rest of a stop. The world seldom uses either instruction; when it
//! does, the fault is handled here.

use std::arch::x86_64::{__cpuid_count, _rdtsc};
use std::ffi::c_void;
use std::sync::OnceLock;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use super::instructions::{CPUID, CounterRead, allow_cpuid};

/// The action that SIGSEGV had before; none if it cannot be handled.
static FORMER_ACTION: OnceLock<Option<SigAction>> = OnceLock::new();

/// Denies both to the calling thread until it is dropped. The thread must start no process meanwhile.
pub(crate) struct DeniedInstructions(());

impl DeniedInstructions {
    pub(crate) fn begin() -> DeniedInstructions {
        let action =
            SigAction::new(SigHandler::SigAction(on_fault), SaFlags::SA_SIGINFO | SaFlags::SA_ONSTACK, SigSet::all());

        // SAFETY: the handler makes only plain system calls.
        if FORMER_ACTION.get_or_init(|| unsafe { sigaction(Signal::SIGSEGV, &action) }.ok()).is_some() {
            set_mode(libc::PR_TSC_SIGSEGV);
            allow_cpuid(false);
        }
        DeniedInstructions(())
    }
}

impl Drop for DeniedInstructions {
    fn drop(&mut self) {
        set_mode(libc::PR_TSC_ENABLE);
        allow_cpuid(true);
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

/// The general registers, as a handler of signals gets them.
type SavedRegisters = [libc::greg_t; 23];

/// Executes the instruction that has faulted. Any other fault comes again, for the former action.
extern "C" fn on_fault(_: i32, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes both structures. It reports a forbidden instruction, which it has fetched, as its own doing.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        let code = registers[libc::REG_RIP as usize] as *const u8;
        let is_forbidden = (*info).si_code == libc::SI_KERNEL;

        if is_forbidden && let Some(read) = CounterRead::decode(|offset| *code.add(offset)) {
            read_counter(registers, read);
        } else if is_forbidden && *code == CPUID[0] && *code.add(1) == CPUID[1] {
            identify(registers);
        } else if let Some(Some(former)) = FORMER_ACTION.get() {
            let _ = sigaction(Signal::SIGSEGV, former);
        }
    }
}

fn read_counter(registers: &mut SavedRegisters, read: CounterRead) {
    set_mode(libc::PR_TSC_ENABLE);
    // SAFETY: every x86-64 processor has the instruction.
    let cycles = unsafe { _rdtsc() };
    set_mode(libc::PR_TSC_SIGSEGV);

    registers[libc::REG_RAX as usize] = i64::from(cycles as u32);
    registers[libc::REG_RDX as usize] = i64::from((cycles >> 32) as u32);
    if read == CounterRead::WithCore {
        registers[libc::REG_RCX as usize] = 0;
    }
    registers[libc::REG_RIP as usize] += read.length().cast_signed();
}

fn identify(registers: &mut SavedRegisters) {
    allow_cpuid(true);
    // SAFETY: every x86-64 processor has the instruction.
    #[allow(unused_unsafe, reason = "older compilers need it")]
    let answer =
        unsafe { __cpuid_count(registers[libc::REG_RAX as usize] as u32, registers[libc::REG_RCX as usize] as u32) };
    allow_cpuid(false);

    registers[libc::REG_RAX as usize] = answer.eax.into();
    registers[libc::REG_RBX as usize] = answer.ebx.into();
    registers[libc::REG_RCX as usize] = answer.ecx.into();
    registers[libc::REG_RDX as usize] = answer.edx.into();
    registers[libc::REG_RIP as usize] += CPUID.len() as i64;
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn the_real_clock_goes_on_without_the_counter() {
        let before = Instant::now();
        let denied = DeniedInstructions::begin();
        let meanwhile = Instant::now();
        drop(denied);

        assert!(before <= meanwhile && meanwhile.duration_since(Instant::now()) == Duration::ZERO);
    }

    #[test]
    #[allow(unused_unsafe, reason = "older compilers need it")]
    fn the_processor_still_tells_its_maker() {
        // SAFETY: every x86-64 processor has the instruction.
        let maker = || unsafe { __cpuid_count(std::hint::black_box(0), 0) };
        let before = maker();

        let _denied = DeniedInstructions::begin();
        assert_eq!(maker(), before);
    }
}
