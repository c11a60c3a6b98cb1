//! The [hook](crate::clock::code) for arm64, by its procedure call standard.
//!
//! Only direct branches lead into it, so it needs no marks for a processor that checks branch targets.

use std::arch::asm;

use nix::libc;

use super::SYSTEM_CALL;
use crate::clock::code::{MONOTONIC_CLOCKS, WALL_CLOCKS};
use crate::clock::param_block::{MONOTONIC, STARTS, STRIDE, WALL};

std::arch::global_asm!(
    ".pushsection .rodata.grudge_clock, \"a\", @progbits",
    ".balign 64",
    ".globl grudge_clock_hook",
    ".hidden grudge_clock_hook",
    "grudge_clock_hook:",
    ".long .Lclock_end - .Lclock_slots",
    ".long .Lclock_selector - .Lclock_slots",
    ".long .Lclock_gettime - .Lclock_slots",
    ".long .Lclock_gettimeofday - .Lclock_slots",
    ".long 0",
    ".balign 64",
    ".Lclock_slots:",
    ".skip 2 * {STRIDE}",
    ".Lclock_selector:",
    ".byte 0",
    ".balign 4",
    // int clock_gettime(clockid_t w0, struct timespec *x1)
    ".Lclock_gettime:",
    "stp x29, x30, [sp, #-32]!",
    "mov x29, sp",
    "stp x0, x1, [sp, #16]",
    "bl .Lclock_end",
    "ldp x2, x1, [sp, #16]",
    "cbnz w0, 9f",
    "cmp w2, #11",
    "b.hi 9f",
    // x8: offset of the group's parameters in a block
    "mov x8, #{WALL}",
    "mov w3, #{WALL_CLOCKS}",
    "lsr w3, w3, w2",
    "tbnz w3, #0, 2f",
    "mov x8, #{MONOTONIC}",
    "mov w3, #{MONOTONIC_CLOCKS}",
    "lsr w3, w3, w2",
    "tbz w3, #0, 9f",
    // x10: a second; x11: the true time, both in nanoseconds
    "2:",
    "mov x10, #(1000000000 & 0xffff)",
    "movk x10, #(1000000000 >> 16), lsl #16",
    "ldp x3, x4, [x1]",
    "madd x11, x3, x10, x4",
    // x9: the block in use; x12: the time since the clock's start, whose sign stays in the flags
    "adr x9, .Lclock_slots",
    "ldrb w3, [x9, #(2 * {STRIDE})]",
    "mov x4, #{STRIDE}",
    "madd x9, x3, x4, x9",
    "add x3, x9, w2, uxtw #3",
    "ldr x3, [x3, #{STARTS}]",
    "subs x12, x11, x3",
    // x3: the deviation, by the slope of the offset function or, before the start, by that of the approach
    "add x8, x9, x8",
    "ldp x3, x4, [x8]",
    "ldp x5, x6, [x8, #16]",
    "csel x5, x3, x5, mi",
    "mul x3, x5, x12",
    "smulh x5, x5, x12",
    "extr x3, x5, x3, #32",
    "add x3, x3, x4",
    // plus the strobe, from the start on
    "b.mi 3f",
    "ldr x7, [x8, #32]",
    "cbz x7, 3f",
    "udiv x7, x12, x7",
    "tbnz x7, #0, 3f",
    "add x3, x3, x6",
    "3:",
    "cbz x3, 9f",
    "add x11, x11, x3",
    "udiv x3, x11, x10",
    "msub x4, x3, x10, x11",
    "stp x3, x4, [x1]",
    "9:",
    "ldp x29, x30, [sp], #32",
    "ret",
    // int gettimeofday(struct timeval *x0, struct timezone *x1): the zone, if requested, by the system call
    ".Lclock_gettimeofday:",
    "mov x2, x0",
    "mov x0, #0",
    "cbz x1, 2f",
    "mov x8, #{SYS_GETTIMEOFDAY}",
    "svc #0",
    "cbnz w0, 3f",
    "2:",
    "cbz x2, 3f",
    // w0 is 0, which is CLOCK_REALTIME.
    "stp x29, x30, [sp, #-48]!",
    "mov x29, sp",
    "str x2, [sp, #16]",
    "add x1, sp, #32",
    "bl .Lclock_gettime",
    "ldr x2, [sp, #16]",
    "ldp x3, x4, [sp, #32]",
    "mov x5, #1000",
    "udiv x4, x4, x5",
    "stp x3, x4, [x2]",
    "ldp x29, x30, [sp], #48",
    "3:",
    "ret",
    ".Lclock_end:",
    ".popsection",
    STRIDE = const STRIDE,
    WALL = const WALL,
    MONOTONIC = const MONOTONIC,
    STARTS = const STARTS,
    WALL_CLOCKS = const WALL_CLOCKS,
    MONOTONIC_CLOCKS = const MONOTONIC_CLOCKS,
    SYS_GETTIMEOFDAY = const libc::SYS_gettimeofday,
);

/// Returns `clock_gettime` as a system call. The hook calls it where the original's first instructions cannot be moved.
pub fn system_call() -> Vec<u8> {
    let number = u32::try_from(libc::SYS_clock_gettime).expect("system calls have small numbers");

    // mov x8, number; svc #0; ret
    [0xd280_0008 | number << 5, SYSTEM_CALL, 0xd65f_03c0].map(u32::to_le_bytes).concat()
}

/// Makes the processor run the code that was just written here: its cache of instructions does not follow that of data.
pub fn make_runnable(code: &[u8]) {
    let cache_type: usize;
    // SAFETY: Linux lets every program read this register.
    unsafe { asm!("mrs {}, ctr_el0", out(reg) cache_type, options(nomem, nostack, preserves_flags)) };

    // The register has the shortest line of each cache, as the logarithm of a number of words.
    let line = 4 << (cache_type & 0xf).min(cache_type >> 16 & 0xf);
    let range = code.as_ptr_range();
    let lines = || (range.start.addr() / line * line..range.end.addr()).step_by(line);

    // SAFETY: the lines are mapped, and none of these instructions changes what they hold.
    unsafe {
        lines().for_each(|at| asm!("dc cvau, {}", in(reg) at, options(nostack, preserves_flags)));
        asm!("dsb ish", options(nostack, preserves_flags));
        lines().for_each(|at| asm!("ic ivau, {}", in(reg) at, options(nostack, preserves_flags)));
        asm!("dsb ish", "isb", options(nostack, preserves_flags));
    }
}

/// Encodes a jump to any address.
#[cfg(test)]
pub fn far_jump(to: u64) -> Vec<u8> {
    // ldr x16, .+8; br x16
    [[0x5800_0050, 0xd61f_0200].map(u32::to_le_bytes).as_flattened(), &to.to_le_bytes()].concat()
}
