//! Loops in which a thread waits for another without a system call.
//!
//! A thread that computes for long is interrupted, and followed instruction by instruction. If its registers and the
//! memory that it changes go through the same values again, only another thread can end its loop. It is then left at one
//! fixed point of that cycle, so the real moment of the interruption leaves no trace. Any other thread goes on as if
//! nothing had happened.
//!
//! That does not work if the loop counts its rounds, saves the processor's flags or is too long, or if the thread
//! ignores SIGTRAP or has SIGTRAP or SIGCONT pending. Most such loops need a second world (`world/busy_loops.rs`).

use std::ops::ControlFlow::{self, Break, Continue};

use nix::libc;

use super::operand::{self, MAX_INSTRUCTION_BYTES};
use super::stepping::{self, Instruction};
use super::{Registers, quick_poll};
use crate::arch::CallRegisters;
use crate::halt::Halt;
use crate::tracee::{Stop, Tracee};

/// The most instructions of a cycle.
const MAX_LENGTH: usize = 200;

/// The further rounds that must be like the first.
const ROUNDS: usize = 2;

/// The flags of the processor that tell of the interruption: trap and resume.
const FLAGS_OF_TRACING: u64 = 1 << 8 | 1 << 16;

/// A thread before one instruction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    address: u64,
    /// The flags and the general registers.
    registers: [u64; 17],
    /// A hash of the registers for vectors and floating-point numbers.
    vectors: u32,
    /// The bytes that the instruction is about to change, if it computes with them.
    operand: [u8; 8],
    /// Set if the program could notice a single step over it.
    is_telling: bool,
}

/// A loop that changes nothing.
#[derive(Clone)]
pub(crate) struct Cycle {
    /// The state before each of its instructions. The thread is left at the first, which is the lowest.
    states: Vec<State>,
}

/// The place at which a thread has ceased to make progress.
pub(crate) enum Arrival {
    At(Stop),
    In(Cycle),
}

/// The end of a look at a thread: its arrival, or none if it computes.
type Finding = Option<Arrival>;

/// Waits until a thread takes the SIGSTOP that it was sent. Returns another stop that comes first; the SIGSTOP then follows it.
pub(crate) fn await_interruption(tracee: Tracee) -> Result<Option<Stop>, Halt> {
    loop {
        match tracee.wait()? {
            Stop::Signal(libc::SIGSTOP) => return Ok(None),
            // The kernel must not make a call while a signal is pending, so the thread steps back.
            Stop::Call => tracee.set_registers(&tracee.registers()?.before_call())?,
            Stop::Edge => quick_poll::reveal(tracee)?,
            other => return Ok(Some(other)),
        }
        tracee.resume(0)?;
    }
}

/// Finds out whether a thread that stands still is in a cycle. Returns none if it computes.
pub(crate) fn examine(tracee: Tracee) -> Result<Finding, Halt> {
    if stepping::is_in_call(tracee)? {
        return Ok(None);
    }

    stepping::with_traps(tracee, || {
        let mut states = vec![state_of(tracee)?];
        loop {
            match step(tracee, &states[states.len() - 1])? {
                Continue(state) if state == states[0] => break,
                Continue(_) if states.len() == MAX_LENGTH => return Ok(None),
                Continue(state) => states.push(state),
                Break(finding) => return Ok(finding),
            }
        }

        // The last round ends early, at the lowest state.
        let lowest = (0..states.len()).min_by_key(|index| states[*index]).expect("there is a first state");
        for length in [states.len(); ROUNDS].into_iter().chain([lowest]) {
            if let Break(finding) = follow(tracee, &states, length)? {
                return Ok(finding);
            }
        }

        states.rotate_left(lowest);
        Ok(Some(Arrival::In(Cycle { states })))
    })
}

/// Lets a thread that was left in a cycle make one more round. Returns none if it has left the cycle and computes.
pub(crate) fn go_round(tracee: Tracee, cycle: Cycle) -> Result<Finding, Halt> {
    stepping::with_traps(tracee, || match follow(tracee, &cycle.states, cycle.states.len())? {
        Continue(()) => Ok(Some(Arrival::In(cycle))),
        Break(finding) => Ok(finding),
    })
}

/// Makes so many steps from the first of these states, for as long as each leads to the next.
fn follow(tracee: Tracee, states: &[State], steps: usize) -> Result<ControlFlow<Finding>, Halt> {
    for (state, next) in states.iter().zip(states.iter().cycle().skip(1)).take(steps) {
        match step(tracee, state)? {
            Continue(state) if state == *next => {}
            Continue(_) => return Ok(Break(None)),
            Break(finding) => return Ok(Break(finding)),
        }
    }
    Ok(Continue(()))
}

/// Executes the instruction of a thread in this state, unless the program could notice the difference.
fn step(tracee: Tracee, state: &State) -> Result<ControlFlow<Finding, State>, Halt> {
    if state.is_telling {
        return Ok(Break(None));
    }

    match stepping::step(tracee)? {
        None => state_of(tracee).map(Continue),
        Some(other) => Ok(Break(Some(Arrival::At(other)))),
    }
}

fn state_of(tracee: Tracee) -> Result<State, Halt> {
    let all = tracee.registers()?;
    let Registers { rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15, .. } = all;
    let flags = all.eflags & !FLAGS_OF_TRACING;
    let registers = [flags, rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15];

    let code: [u8; MAX_INSTRUCTION_BYTES] = tracee.read_mapped(all.rip);
    let operand = operand::changed_by(&code, &all).map(|address| tracee.read_mapped(address)).unwrap_or_default();

    let is_telling = Instruction::of(&code) != Instruction::Ordinary;
    Ok(State { address: all.rip, registers, vectors: hash_of_vectors(tracee)?, operand, is_telling })
}

fn hash_of_vectors(tracee: Tracee) -> Result<u32, Halt> {
    // The sets of linux/elf.h: that of `xsave`, and its first part for a processor without that.
    const EXTENDED: usize = 0x202;
    const LEGACY: usize = 2;
    // These bytes tell how the registers were last saved, and not what they hold.
    const HEADER: std::ops::Range<usize> = 464..576;

    let mut bytes = [0_u8; 4_096];
    let mut buffer = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };

    // SAFETY: the request writes at most the bytes of the buffer, and their number.
    let mut fetch = |set| unsafe { tracee.request(libc::PTRACE_GETREGSET as _, set, &raw mut buffer as usize) };
    fetch(EXTENDED).or_else(|_| fetch(LEGACY))?;

    bytes[HEADER].fill(0);
    Ok(crc32fast::hash(&bytes))
}
