//! The code of the world's [vDSO](crate::tracee::vdso), and the names by which programs find it (vdso(7)).

use std::arch::global_asm;
use std::mem::offset_of;

use syscalls::Sysno;

use crate::tracee::vdso::{CLOCKS, CODE, ROOM, Times, WALL_CLOCKS};

pub(crate) const MACHINE: u16 = nix::libc::EM_AARCH64;

/// The version of all functions.
pub(crate) const VERSION: &str = "LINUX_2.6.39";

/// The functions, in the order of the table at the beginning of the code.
pub(crate) const FUNCTIONS: [&str; 2] = ["__kernel_clock_gettime", "__kernel_gettimeofday"];

// Neither function uses the stack.
global_asm!(
    ".pushsection .rodata",
    ".balign 4",
    ".globl grudge_vdso_code",
    ".hidden grudge_vdso_code",
    "grudge_vdso_code:",
    ".Lgrudge_vdso:",
    "    .short .Lgrudge_clock_gettime - .Lgrudge_vdso, .Lgrudge_gettimeofday - .Lgrudge_vdso",
    "    .short .Lgrudge_end - .Lgrudge_vdso, 0",
    //
    ".Lgrudge_clock_gettime:",
    "    adr x2, .Lgrudge_vdso",
    "    mov x3, #{code}",
    "    sub x2, x2, x3",
    "    cmp w0, #11",
    "    b.hi 3f",
    "    mov w3, #{clocks}",
    "    lsr w3, w3, w0",
    "    tbz w3, #0, 3f",
    "    ldr x4, [x2, #{used}]",
    "    ldr x3, [x2, #{step}]",
    "    add x4, x4, x3",
    "    ldr x3, [x2, #{limit}]",
    "    cmp x4, x3",
    "    b.hi 3f",
    "    str x4, [x2, #{used}]",
    "    mov w3, #{wall_clocks}",
    "    lsr w3, w3, w0",
    "    tbz w3, #0, 2f",
    "    add x2, x2, #{wall}",
    "2:  ldr x3, [x2]",
    "    add x4, x4, x3",
    "    mov w3, #(1000000000 & 0xffff)",
    "    movk w3, #(1000000000 >> 16), lsl #16",
    "    udiv x2, x4, x3",
    "    msub x3, x2, x3, x4",
    "    stp x2, x3, [x1]",
    "    mov x0, #0",
    "    ret",
    "3:  mov x8, #{call}",
    "    svc #0",
    "    ret",
    //
    ".Lgrudge_gettimeofday:",
    "    cbz x1, 2f",
    "    str xzr, [x1]",
    "2:  cbz x0, 3f",
    "    mov x1, x0",
    "    mov x0, #0",
    "    mov x9, x30",
    "    bl .Lgrudge_clock_gettime",
    "    mov x30, x9",
    "    ldr x2, [x1, #8]",
    "    mov x3, #1000",
    "    udiv x2, x2, x3",
    "    str x2, [x1, #8]",
    "3:  mov x0, #0",
    "    ret",
    ".Lgrudge_end:",
    ".popsection",
    code = const ROOM + CODE,
    clocks = const CLOCKS,
    wall_clocks = const WALL_CLOCKS,
    wall = const offset_of!(Times, wall),
    used = const offset_of!(Times, used),
    step = const offset_of!(Times, step),
    limit = const offset_of!(Times, limit),
    call = const Sysno::clock_gettime.id(),
);
