//! The code of the world's [vDSO](crate::tracee::vdso), and the names by which programs find it (vdso(7)).

use std::arch::global_asm;
use std::mem::offset_of;

use syscalls::Sysno;

use crate::tracee::vdso::{CLOCKS, CODE, ROOM, Times, WALL_CLOCKS};

pub(crate) const MACHINE: u16 = nix::libc::EM_X86_64;

/// The version of all functions.
pub(crate) const VERSION: &str = "LINUX_2.6";

global_asm!(
    ".pushsection .rodata",
    ".globl grudge_vdso_code",
    ".hidden grudge_vdso_code",
    "grudge_vdso_code:",
    ".Lgrudge_vdso:",
    "    .short .Lgrudge_clock_gettime - .Lgrudge_vdso, .Lgrudge_gettimeofday - .Lgrudge_vdso",
    "    .short .Lgrudge_time - .Lgrudge_vdso, .Lgrudge_getcpu - .Lgrudge_vdso, .Lgrudge_end - .Lgrudge_vdso",
    //
    ".Lgrudge_clock_gettime:",
    "    lea r8, [rip + .Lgrudge_vdso]",
    "    sub r8, {code}",
    "    cmp edi, 11",
    "    ja 3f",
    "    mov ecx, {clocks}",
    "    bt ecx, edi",
    "    jnc 3f",
    "    mov rax, [r8 + {used}]",
    "    add rax, [r8 + {step}]",
    "    cmp rax, [r8 + {limit}]",
    "    ja 3f",
    "    mov [r8 + {used}], rax",
    "    mov ecx, {wall_clocks}",
    "    bt ecx, edi",
    "    jnc 2f",
    "    add r8, {wall}",
    "2:  add rax, [r8]",
    "    xor edx, edx",
    "    mov ecx, 1000000000",
    "    div rcx",
    "    mov [rsi], rax",
    "    mov [rsi + 8], rdx",
    "    xor eax, eax",
    "    ret",
    "3:  mov eax, {call}",
    "    syscall",
    "    ret",
    //
    ".Lgrudge_gettimeofday:",
    "    test rsi, rsi",
    "    jz 2f",
    "    mov qword ptr [rsi], 0",
    "2:  test rdi, rdi",
    "    jz 3f",
    "    mov rsi, rdi",
    "    xor edi, edi",
    "    call .Lgrudge_clock_gettime",
    "    mov rax, [rsi + 8]",
    "    xor edx, edx",
    "    mov ecx, 1000",
    "    div rcx",
    "    mov [rsi + 8], rax",
    "3:  xor eax, eax",
    "    ret",
    //
    ".Lgrudge_time:",
    "    push rdi",
    "    sub rsp, 16",
    "    mov rsi, rsp",
    "    xor edi, edi",
    "    call .Lgrudge_clock_gettime",
    "    pop rax",
    "    pop rdx",
    "    pop rdi",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov [rdi], rax",
    "2:  ret",
    //
    ".Lgrudge_getcpu:",
    "    xor eax, eax",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov [rdi], eax",
    "2:  test rsi, rsi",
    "    jz 3f",
    "    mov [rsi], eax",
    "3:  ret",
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

/// The functions, in the order of the table at the beginning of the code.
pub(crate) const FUNCTIONS: [&str; 4] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time", "__vdso_getcpu"];
