//! The [hook](crate::clock::code) for x86-64, by the System V calling convention.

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
    ".long .Lclock_time - .Lclock_slots",
    ".balign 64",
    ".Lclock_slots:",
    ".skip 2 * {STRIDE}",
    ".Lclock_selector:",
    ".byte 0",
    ".balign 16, 0xcc",
    // int clock_gettime(clockid_t edi, struct timespec *rsi)
    ".Lclock_gettime:",
    "push rdi",
    "push rsi",
    "sub rsp, 8",
    "call .Lclock_end",
    "mov rsi, [rsp + 8]",
    "mov edi, [rsp + 16]",
    "test eax, eax",
    "jnz 9f",
    "cmp edi, 11",
    "ja 9f",
    // r8: offset of the group's parameters in a block
    "mov r8d, {WALL}",
    "mov ecx, {WALL_CLOCKS}",
    "bt ecx, edi",
    "jc 2f",
    "mov r8d, {MONOTONIC}",
    "mov ecx, {MONOTONIC_CLOCKS}",
    "bt ecx, edi",
    "jnc 9f",
    // r11: the true time in nanoseconds
    "2:",
    "imul r11, [rsi], 1000000000",
    "add r11, [rsi + 8]",
    // r9: the block in use; rcx: the time since the clock's start
    "movzx r9d, byte ptr [rip + .Lclock_selector]",
    "imul r9d, r9d, {STRIDE}",
    "lea rcx, [rip + .Lclock_slots]",
    "add r9, rcx",
    "mov rcx, r11",
    "sub rcx, [r9 + rdi * 8 + {STARTS}]",
    // rax: the deviation, by the slope of the offset function or, before the start, by that of the approach
    "mov rax, [r9 + r8 + 16]",
    "cmovs rax, [r9 + r8]",
    "imul rcx",
    "shrd rax, rdx, 32",
    "add rax, [r9 + r8 + 8]",
    // plus the strobe, from the start on
    "test rcx, rcx",
    "js 3f",
    "mov rsi, [r9 + r8 + 32]",
    "test rsi, rsi",
    "jz 3f",
    "xchg rax, rcx",
    "xor edx, edx",
    "div rsi",
    "test al, 1",
    "mov rax, rcx",
    "jnz 3f",
    "add rax, [r9 + r8 + 24]",
    "3:",
    "test rax, rax",
    "jz 9f",
    "add rax, r11",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "mov rsi, [rsp + 8]",
    "mov [rsi], rax",
    "mov [rsi + 8], rdx",
    "xor eax, eax",
    "9:",
    "add rsp, 24",
    "ret",
    ".balign 16, 0xcc",
    // int gettimeofday(struct timeval *rdi, struct timezone *rsi): the zone, if requested, by the system call
    ".Lclock_gettimeofday:",
    "test rsi, rsi",
    "jz 2f",
    "push rdi",
    "xor edi, edi",
    "mov eax, {SYS_GETTIMEOFDAY}",
    "syscall",
    "pop rdi",
    "test eax, eax",
    "jnz 4f",
    "2:",
    "test rdi, rdi",
    "jz 3f",
    "push rdi",
    "sub rsp, 16",
    "mov rsi, rsp",
    "xor edi, edi",
    "call .Lclock_gettime",
    "mov rdi, [rsp + 16]",
    "mov rcx, [rsp]",
    "mov rax, [rsp + 8]",
    "add rsp, 24",
    "mov [rdi], rcx",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [rdi + 8], rax",
    "3:",
    "xor eax, eax",
    "4:",
    "ret",
    ".balign 16, 0xcc",
    // time_t time(time_t *rdi)
    ".Lclock_time:",
    "push rdi",
    "sub rsp, 16",
    "mov rsi, rsp",
    "mov edi, {CLOCK_REALTIME_COARSE}",
    "call .Lclock_gettime",
    "mov rax, [rsp]",
    "mov rdi, [rsp + 16]",
    "add rsp, 24",
    "test rdi, rdi",
    "jz 2f",
    "mov [rdi], rax",
    "2:",
    "ret",
    ".balign 16, 0xcc",
    ".Lclock_end:",
    ".popsection",
    STRIDE = const STRIDE,
    WALL = const WALL,
    MONOTONIC = const MONOTONIC,
    STARTS = const STARTS,
    WALL_CLOCKS = const WALL_CLOCKS,
    MONOTONIC_CLOCKS = const MONOTONIC_CLOCKS,
    SYS_GETTIMEOFDAY = const nix::libc::SYS_gettimeofday,
    CLOCK_REALTIME_COARSE = const nix::libc::CLOCK_REALTIME_COARSE,
);

/// Returns `clock_gettime` as a system call. The hook calls it where the original's first instructions cannot be moved.
pub fn system_call() -> Vec<u8> {
    let number = u32::try_from(nix::libc::SYS_clock_gettime).expect("system calls have small numbers");

    // mov eax, number; syscall; ret
    let mut bytes = vec![0xb8];
    bytes.extend(number.to_le_bytes());
    bytes.extend([0x0f, 0x05, 0xc3]);
    bytes
}

/// Encodes a jump between two offsets within two gigabytes.
pub(super) fn jump(from: usize, to: usize) -> [u8; 5] {
    // The distance of `jmp rel32` counts from the end of the instruction.
    let distance = i32::try_from(to.cast_signed() - (from + 5).cast_signed()).expect("both lie in one small mapping");
    let [a, b, c, d] = distance.to_le_bytes();
    [0xe9, a, b, c, d]
}

/// Makes the processor run the code that was just written here. This one does so by itself.
pub fn make_runnable(_: &[u8]) {}

/// Encodes a jump to any address.
#[cfg(test)]
pub fn far_jump(to: u64) -> Vec<u8> {
    // mov rax, to; jmp rax
    [[0x48, 0xb8].as_slice(), &to.to_le_bytes(), &[0xff, 0xe0]].concat()
}
