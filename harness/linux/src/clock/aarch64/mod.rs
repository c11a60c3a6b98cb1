//! What clock faults need to know of arm64.

pub(super) mod code;
pub mod prologue;
pub(super) mod thread_state;

use nix::libc;

use super::vdso::Functions;
use crate::registers::CALL_INSTRUCTION;
use crate::seccomp::Rule;

/// The functions of this processor's vDSO (vdso(7)).
pub const FUNCTIONS: Functions =
    Functions { clock_gettime: "__kernel_clock_gettime", gettimeofday: "__kernel_gettimeofday", time: None };

/// The system calls with which a program begins. Thread-local storage needs none here, so they depend on the runtime:
/// glibc and musl register their first thread, and Go, which can do without them, counts the processors.
pub(super) const FIRST_CALLS: &[Rule] = &[
    Rule::Every(libc::SYS_set_tid_address),
    Rule::With { number: libc::SYS_sched_getaffinity, index: 1, value: GO_AFFINITY_BYTES },
];

/// The size of the set of processors that Go asks for. It tells that call from the many that a JVM makes.
const GO_AFFINITY_BYTES: i32 = 8192;

/// `svc #0`, the instruction that makes a system call.
const SYSTEM_CALL: u32 = CALL_INSTRUCTION as u32;
/// Length of every instruction in bytes.
const INSTRUCTION: usize = 4;
