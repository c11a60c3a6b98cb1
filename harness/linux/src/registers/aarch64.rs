//! The registers of arm64.

use nix::unistd::Pid;
use syscalls::Sysno;

use super::{CallRegisters, NO_CALL, RegisterSet};

/// The instruction `svc #0`, as a word that begins with it.
pub const CALL_INSTRUCTION: usize = 0xd400_0001;
const CALL_LENGTH: u64 = 4;

/// `NT_PRSTATUS` has the general registers, and `NT_ARM_SYSTEM_CALL` the number of the call that the kernel is to make.
const GENERAL: RegisterSet = RegisterSet(1);
const CALL_NUMBER: RegisterSet = RegisterSet(0x404);

/// The words of a `struct user_pt_regs`.
const WORDS: usize = 34;

/// The register in which a program passes the number of a call.
const NUMBER: usize = 8;

/// The register in which the kernel tells a tracer whether a call begins or ends (`ptrace_save_reg` in
/// arch/arm64/kernel/ptrace.c).
const HIDDEN: usize = 7;

/// The bits of the state that say by which kind of branch the next instruction was reached (`PSTATE.BTYPE`).
const KIND_OF_BRANCH: u64 = 3 << 10;

/// The general registers of a thread.
#[derive(Clone, Copy)]
pub struct Registers {
    /// `x0` to `x30`.
    pub x: [u64; 31],
    /// The top of the stack.
    pub sp: u64,
    /// The address of the next instruction.
    pub pc: u64,
    /// The flags, and the other state of the processor.
    pub pstate: u64,
    call_number: u64,
    is_64_bit: bool,
}

impl CallRegisters for Registers {
    fn call_number(&self) -> u64 {
        self.call_number
    }

    fn arguments(&self) -> [u64; 6] {
        std::array::from_fn(|index| self.x[index])
    }

    fn result(&self) -> i64 {
        self.x[0].cast_signed()
    }

    fn instruction(&self) -> u64 {
        self.pc
    }

    fn breakpoint(&self) -> u64 {
        self.pc
    }

    fn stack(&self) -> u64 {
        self.sp
    }

    fn is_64_bit(&self) -> bool {
        self.is_64_bit
    }

    fn at_instruction(self, address: u64) -> Self {
        // A guarded page accepts only some instructions after a branch.
        let pstate = if address == self.pc { self.pstate } else { self.pstate & !KIND_OF_BRANCH };
        Registers { pc: address, pstate, ..self }
    }

    fn with_call(mut self, number: Sysno, arguments: [u64; 6]) -> Self {
        self.x[..arguments.len()].copy_from_slice(&arguments);
        Registers { call_number: number.id() as u64, ..self }
    }

    fn with_next_call(mut self, number: Sysno, arguments: [u64; 6]) -> Self {
        self.x[NUMBER] = number.id() as u64;
        self.with_call(number, arguments).without_call()
    }

    fn with_result(mut self, result: i64) -> Self {
        self.x[0] = result.cast_unsigned();
        self
    }

    fn without_call(self) -> Self {
        Registers { call_number: NO_CALL, ..self }
    }

    fn before_call(self) -> Self {
        Registers { pc: self.pc - CALL_LENGTH, ..self.without_call() }
    }

    fn with_hidden_of(mut self, other: &Self) -> Self {
        self.x[HIDDEN] = other.x[HIDDEN];
        self
    }
}

/// Reads the registers of a thread that stands at a stop.
pub fn read(thread: Pid) -> nix::Result<Registers> {
    let mut words = [[0; size_of::<u64>()]; WORDS];
    let length = GENERAL.read(thread, words.as_flattened_mut())?;
    let [x @ .., sp, pc, pstate] = words.map(u64::from_ne_bytes);

    // A 32-bit program has fewer registers, and other sets.
    let is_64_bit = length == size_of_val(&words);
    let mut number = (NO_CALL as i32).to_ne_bytes();
    if is_64_bit {
        CALL_NUMBER.read(thread, &mut number)?;
    }

    let call_number = i64::from(i32::from_ne_bytes(number)).cast_unsigned();
    Ok(Registers { x, sp, pc, pstate, call_number, is_64_bit })
}

/// Replaces them.
pub fn write(thread: Pid, registers: &Registers) -> nix::Result<()> {
    let mut words = [0; WORDS];
    let [x @ .., sp, pc, pstate] = &mut words;
    *x = registers.x;
    [*sp, *pc, *pstate] = [registers.sp, registers.pc, registers.pstate];

    GENERAL.write(thread, words.map(u64::to_ne_bytes).as_flattened())?;
    CALL_NUMBER.write(thread, &(registers.call_number as i32).to_ne_bytes())
}

/// Reads only the [result](CallRegisters::result), which is faster.
pub fn read_result(thread: Pid) -> nix::Result<i64> {
    let mut first = [0; size_of::<i64>()];
    GENERAL.read(thread, &mut first)?;
    Ok(i64::from_ne_bytes(first))
}
