//! What clock faults need to know of x86-64.

pub(super) mod code;
pub mod prologue;
pub(super) mod thread_state;

use nix::libc;

use super::vdso::Functions;
use crate::seccomp::Rule;

/// The functions of this processor's vDSO (vdso(7)).
pub const FUNCTIONS: Functions =
    Functions { clock_gettime: "__vdso_clock_gettime", gettimeofday: "__vdso_gettimeofday", time: Some("__vdso_time") };

/// The system calls with which a program begins: each sets up its thread-local storage.
pub(super) const FIRST_CALLS: &[Rule] = &[Rule::With { number: libc::SYS_arch_prctl, index: 0, value: ARCH_SET_FS }];

/// From arch_prctl(2).
const ARCH_SET_FS: i32 = 0x1002;
