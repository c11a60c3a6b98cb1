//! What belongs to x86-64.

use std::arch::global_asm;
use std::ops::Range;

use grudge_linux::registers::{RegisterSet, Registers};
use syscalls::Sysno;

use crate::batch::{Answers, Batch, CODE_BYTES, END_MARK};

/// The set that has the registers for vectors: that of the instruction `xsave`.
pub(crate) const VECTORS: RegisterSet = RegisterSet(0x202);

/// The sets that only some processors have.
pub(crate) const FURTHER_SETS: &[RegisterSet] = &[];

/// Programs bring their own code to return from the handler of a signal.
pub(crate) const NEEDS_KERNEL_VDSO: bool = false;

// The commands of arch_prctl(2) for the instruction `cpuid`, which a world lets fault.
const ARCH_GET_CPUID: u64 = 0x1011;
const ARCH_SET_CPUID: u64 = 0x1012;

// The loop of a batch. Its list begins at rbx and ends at rbp.
global_asm!(
    ".pushsection .rodata",
    ".globl grudge_batch_code",
    ".hidden grudge_batch_code",
    "grudge_batch_code:",
    "2:  cmp rbx, rbp",
    "    jae 3f",
    "    mov rax, [rbx]",
    "    mov rdi, [rbx + 8]",
    "    mov rsi, [rbx + 16]",
    "    mov rdx, [rbx + 24]",
    "    mov r10, [rbx + 32]",
    "    mov r8, [rbx + 40]",
    "    mov r9, [rbx + 48]",
    "    syscall",
    "    mov [rbx + 64], rax",
    "    add rbx, 72",
    "    cmp rax, -4095",
    "    jb 2b",
    "    cmp qword ptr [rbx - 16], 0",
    "    jne 2b",
    "3:  mov eax, {mark}",
    "    syscall",
    "    int3",
    ".org grudge_batch_code + {length}",
    ".popsection",
    mark = const END_MARK.id(),
    length = const CODE_BYTES,
);

/// Tells the loop where its list is.
pub(crate) fn with_list(registers: Registers, list: Range<u64>) -> Registers {
    Registers { rbx: list.start, rbp: list.end, ..registers }
}

/// Returns the address above which memory belongs to the kernel.
pub(crate) fn end_of_memory() -> u64 {
    0x7fff_ffff_f000
}

/// The instructions that fault in a thread, and not in a new one. That inherits the trap of the counter.
#[derive(Clone, Copy, Default)]
pub(crate) struct Traps {
    has_cpuid: bool,
}

impl Traps {
    /// Adds the question for them. Returns the function that reads the answer.
    pub(crate) fn ask(batch: &mut Batch) -> impl FnOnce(&Answers) -> Traps + use<> {
        let is_allowed = batch.attempt(Sysno::arch_prctl, &[ARCH_GET_CPUID]);
        move |answers| Traps { has_cpuid: answers.result(is_allowed) == Some(0) }
    }

    pub(crate) fn restore(self, batch: &mut Batch) {
        if self.has_cpuid {
            batch.call(Sysno::arch_prctl, &[ARCH_SET_CPUID, 0]);
        }
    }
}
