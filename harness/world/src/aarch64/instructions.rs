//! The instructions that tell a program of the real machine without a system call.
//!
//! Linux can make the counter fault since 6.12. It cannot do that to the registers for random numbers, `rndr` and `rndrrs`. But
//! many processors lack those, so programs first look for them in their auxiliary vector, where they are hidden.

use std::time::Duration;

use grudge_linux::registers::RegisterSet;
use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use crate::halt::Halt;
use crate::tracee::{CallRegisters, Emulated, Injector, Registers, Tracee};

/// The ticks of the simulated counter in a second. Armv8.6 prescribes this rate.
const TICKS: u64 = 1_000_000_000;

/// The instruction `mrs x0, …` for `cntfrq_el0`, `cntvct_el0` and `cntvctss_el0`. Its lowest bits name the register that is set.
const READ_RATE: u32 = 0xd53b_e000;
const READ_COUNTER: u32 = 0xd53b_e040;
const READ_COUNTER_IN_ORDER: u32 = 0xd53b_e0c0;
const DESTINATION: u32 = 0x1f;

/// An ability of the processor (Documentation/arch/arm64/elf_hwcaps.rst in Linux).
struct Feature {
    /// Its name in `/proc/cpuinfo`.
    name: &'static str,
    /// Its entry of the auxiliary vector, and its bit there.
    key: u64,
    bit: u32,
}

/// With the first, a program may read the registers that describe its core. They differ between cores, and tell of the second.
const HIDDEN: [Feature; 2] =
    [Feature { name: "cpuid", key: libc::AT_HWCAP, bit: 11 }, Feature { name: "rng", key: libc::AT_HWCAP2, bit: 16 }];

/// The keys with which the processor signs pointers: `NT_ARM_PACA_KEYS` and `NT_ARM_PACG_KEYS`, with their bytes.
const KEYS: [(RegisterSet, usize); 2] = [(RegisterSet(0x407), 64), (RegisterSet(0x408), 16)];

/// Returns true if this kernel can make the counter fault. Without that, a program that reads it sees the real time.
pub fn can_trap_cpuid() -> bool {
    let mut mode = 0;

    // SAFETY: the call writes one integer.
    unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) == 0 }
}

/// Does nothing, since Linux allows the counter again in each new program. [`prepare_program`] denies it there.
pub(crate) fn deny_counter() -> Result<(), Errno> {
    Ok(())
}

/// The world's own thread keeps its counter here, since a switch between threads that differ in this is cheap.
pub(crate) struct DeniedInstructions(());

impl DeniedInstructions {
    pub(crate) fn begin() -> DeniedInstructions {
        DeniedInstructions(())
    }
}

/// Makes the counter fault in a program that is about to begin, if that can be done.
///
/// It also gets fixed keys. The kernel has drawn them, and they would leave other bytes on its stack in each run.
pub(crate) fn prepare_program(program: &Injector, traps_counter: bool) -> Result<(), Halt> {
    if traps_counter {
        program.call(Sysno::prctl, [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0])?;
    }

    for (keys, length) in KEYS {
        // Older processors have none.
        let _ = keys.write(program.tracee.0, &vec![1; length]);
    }
    Ok(())
}

/// Returns the bits that programs must not see in an entry of their auxiliary vector.
pub(crate) fn hidden_features(key: u64) -> u64 {
    HIDDEN.iter().filter(|feature| feature.key == key).map(|feature| 1 << feature.bit).sum()
}

pub(super) fn is_hidden_feature(name: &str) -> bool {
    HIDDEN.iter().any(|feature| feature.name == name)
}

/// Executes the instruction at which a thread with these registers has faulted, if it is one of these.
pub(crate) fn emulate(tracee: Tracee, registers: &mut Registers, now: Duration) -> Option<Emulated> {
    let instruction = u32::from_le_bytes(tracee.read_mapped(registers.pc));
    let (emulated, value) = match instruction & !DESTINATION {
        READ_RATE => (Emulated::Identity, TICKS),
        READ_COUNTER | READ_COUNTER_IN_ORDER => (Emulated::Counter, now.as_nanos() as u64),
        _ => return None,
    };

    // The last number stands for no register.
    if let Some(destination) = registers.x.get_mut((instruction & DESTINATION) as usize) {
        *destination = value;
    }

    *registers = registers.at_instruction(registers.pc + size_of_val(&instruction) as u64);
    Some(emulated)
}
