//! What belongs to arm64.

use std::arch::global_asm;
use std::ops::Range;

use grudge_linux::registers::{RegisterSet, Registers};
use nix::libc;
use syscalls::Sysno;

use crate::batch::{Answers, Batch, CODE_BYTES, END_MARK};

/// The set that has the registers for vectors.
pub(crate) const VECTORS: RegisterSet = RegisterSet::FLOATING_POINT;

/// The other sets, of which only the first exists on every processor. The matrix of SME and the shadow stack are not saved.
pub(crate) const FURTHER_SETS: &[RegisterSet] = &[
    RegisterSet(0x401), // NT_ARM_TLS: the pointer to the thread's own variables
    RegisterSet(0x405), // NT_ARM_SVE: the long vectors
    RegisterSet(0x407), // NT_ARM_PACA_KEYS: the keys that sign pointers
    RegisterSet(0x408), // NT_ARM_PACG_KEYS
    RegisterSet(0x40a), // NT_ARM_PAC_ENABLED_KEYS
    RegisterSet(0x409), // NT_ARM_TAGGED_ADDR_CTRL: whether calls take pointers with tags
    RegisterSet(0x40e), // NT_ARM_FPMR: the format of 8-bit numbers
    RegisterSet(0x40f), // NT_ARM_POE: the rights of each key of pkeys(7)
];

/// The handler of a signal returns to code in the kernel's vDSO, and the kernel remembers where that is.
pub(crate) const NEEDS_KERNEL_VDSO: bool = true;

// The loop of a batch. Its list begins at x19 and ends at x20.
//
// It makes the last call with the x0 that the thread had before. The kernel keeps a copy of that to restart the call, and a tracer
// can change the call but not the copy. It also leaves x7 alone, which a tracer cannot set at every stop.
global_asm!(
    ".pushsection .rodata",
    ".balign 4",
    ".globl grudge_batch_code",
    ".hidden grudge_batch_code",
    "grudge_batch_code:",
    "    mov x21, x0",
    "2:  cmp x19, x20",
    "    b.hs 3f",
    "    ldp x8, x0, [x19]",
    "    ldp x1, x2, [x19, #16]",
    "    ldp x3, x4, [x19, #32]",
    "    ldp x5, x22, [x19, #48]",
    "    svc #0",
    "    str x0, [x19, #64]",
    "    add x19, x19, #72",
    "    cmn x0, #4095",
    "    b.lo 2b",
    "    cbnz x22, 2b",
    "3:  mov x0, x21",
    "    mov x8, #{mark}",
    "    svc #0",
    "    brk #0",
    ".org grudge_batch_code + {length}",
    ".popsection",
    mark = const END_MARK.id(),
    length = const CODE_BYTES,
);

/// Tells the loop where its list is.
pub(crate) fn with_list(mut registers: Registers, list: Range<u64>) -> Registers {
    registers.x[19] = list.start;
    registers.x[20] = list.end;
    registers
}

/// Returns the address above which memory belongs to the kernel. It depends on how that was built, and every stack lies just
/// below it.
pub(crate) fn end_of_memory() -> u64 {
    // SAFETY: the call takes no pointer.
    let on_stack = unsafe { libc::getauxval(libc::AT_RANDOM) };
    on_stack.next_power_of_two()
}

/// The instructions that fault in a thread, and not in a new one.
#[derive(Clone, Copy, Default)]
pub(crate) struct Traps {
    has_counter: bool,
}

impl Traps {
    /// Adds the question for them. Returns the function that reads the answer.
    pub(crate) fn ask(batch: &mut Batch) -> impl FnOnce(&Answers) -> Traps + use<> {
        let mode = batch.room(1);
        batch.attempt(Sysno::prctl, &[libc::PR_GET_TSC as u64, mode]);
        move |answers| Traps { has_counter: answers.words(mode) == [libc::PR_TSC_SIGSEGV as u64] }
    }

    pub(crate) fn restore(self, batch: &mut Batch) {
        if self.has_counter {
            batch.control(libc::PR_SET_TSC, &[libc::PR_TSC_SIGSEGV as u64]);
        }
    }
}
