//! The instructions that tell a program of the real machine without a system call. They are made to fault.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use grudge_linux::mutex::lock;
use nix::libc;
use syscalls::Sysno;

use crate::halt::Halt;
use crate::tracee::{Emulated, Injector, Registers, Tracee};

/// The option of arch_prctl(2) that allows or forbids `cpuid`.
const ARCH_SET_CPUID: u64 = 0x1012;

/// The instruction `cpuid`.
pub(super) const CPUID: [u8; 2] = [0x0f, 0xa2];

/// The cycles of the simulated processor in a nanosecond.
const CYCLES: u128 = 2;

/// Returns true if this processor and kernel can make `cpuid` fault. Without that, programs learn that there are
/// instructions for random numbers, whose results no seed fixes.
pub fn can_trap_cpuid() -> bool {
    // Allowing the instruction changes nothing. The kernel refuses even that if it cannot forbid it.
    allow_cpuid(true)
}

/// Makes `cpuid` fault in a program that is about to begin, if that can be done.
pub(crate) fn prepare_program(program: &Injector, traps_cpuid: bool) -> Result<(), Halt> {
    if traps_cpuid {
        program.call(Sysno::arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0])?;
    }
    Ok(())
}

/// Returns the bits that programs must not see in an entry of their auxiliary vector. Here they ask `cpuid` instead.
pub(crate) fn hidden_features(_key: u64) -> u64 {
    0
}

/// Allows or forbids `cpuid` to the calling thread. Returns false if the kernel refuses.
pub(super) fn allow_cpuid(is_allowed: bool) -> bool {
    // SAFETY: the call takes no pointer.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(is_allowed)) == 0 }
}

/// An instruction that reads the time-stamp counter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CounterRead {
    /// `rdtsc`
    Plain,
    /// `rdtscp`, which also names the core.
    WithCore,
}

impl CounterRead {
    /// Decodes the instruction whose bytes `byte` returns. It asks for none beyond its end.
    pub(super) fn decode(byte: impl Fn(usize) -> u8) -> Option<CounterRead> {
        if byte(0) != 0x0f {
            return None;
        }

        match byte(1) {
            0x31 => Some(CounterRead::Plain),
            0x01 if byte(2) == 0xf9 => Some(CounterRead::WithCore),
            _ => None,
        }
    }

    pub(super) fn length(self) -> u64 {
        if self == CounterRead::Plain { 2 } else { 3 }
    }
}

/// Executes the instruction at which a thread with these registers has faulted, if it is one of these.
pub(crate) fn emulate(tracee: Tracee, registers: &mut Registers, now: Duration) -> Option<Emulated> {
    let code: [u8; 3] = tracee.read_mapped(registers.rip);
    if code.starts_with(&CPUID) {
        let answer = identify(registers.rax as u32, registers.rcx as u32);
        [registers.rax, registers.rbx, registers.rcx, registers.rdx] = answer.map(u64::from);
        registers.rip += CPUID.len() as u64;
        return Some(Emulated::Identity);
    }

    let read = CounterRead::decode(|offset| code[offset])?;

    let cycles = (now.as_nanos() * CYCLES) as u64;
    registers.rax = cycles & 0xffff_ffff;
    registers.rdx = cycles >> 32;
    if read == CounterRead::WithCore {
        registers.rcx = 0;
    }
    registers.rip += read.length();
    Some(Emulated::Counter)
}

/// Answers `cpuid` as the processor does, but without the number of its core and without what would not repeat
/// (Intel's manual, volume 2A, table 3-8).
fn identify(leaf: u32, subleaf: u32) -> [u32; 4] {
    const RDRAND: u32 = 1 << 30;
    const RDSEED: u32 = 1 << 18;
    const TRANSACTIONS: u32 = 1 << 4 | 1 << 11;
    const RDPID: u32 = 1 << 22;
    const WAITPKG: u32 = 1 << 5;

    // Each program asks the same questions when it starts, and a virtual machine is slow to answer.
    static ANSWERS: Mutex<BTreeMap<[u32; 2], CpuidResult>> = Mutex::new(BTreeMap::new());

    // SAFETY: every x86-64 processor has the instruction.
    #[allow(unused_unsafe, reason = "older compilers need it")]
    let real = *lock(&ANSWERS).entry([leaf, subleaf]).or_insert_with(|| unsafe { __cpuid_count(leaf, subleaf) });
    let [eax, ebx, ecx, edx] = [real.eax, real.ebx, real.ecx, real.edx];

    match (leaf, subleaf) {
        (1, _) => [eax, ebx & 0x00ff_ffff, ecx & !RDRAND, edx],
        (7, 0) => [eax, ebx & !(RDSEED | TRANSACTIONS), ecx & !(RDPID | WAITPKG), edx],
        (0xb | 0x1f | 0x8000_0026, _) => [eax, ebx, ecx, 0],
        (0x8000_001e, _) => [0, ebx & !0xff, ecx & !0xff, edx],
        _ => [eax, ebx, ecx, edx],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simulated_processor_has_no_instruction_for_random_numbers() {
        assert_eq!(identify(1, 0)[2] >> 30 & 1, 0, "rdrand");
        assert_eq!(identify(7, 0)[1] >> 18 & 1, 0, "rdseed");
    }
}
