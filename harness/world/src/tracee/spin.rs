//! Loops in which a thread waits for another without a system call.
//!
//! A thread that computes for long is interrupted, and followed instruction by instruction. If its registers and the
//! memory that it changes go through the same values again, only another thread can end its loop. It is then left at one
//! fixed point of that cycle, so the real moment of the interruption leaves no trace. Any other thread goes on as if
//! nothing had happened.
//!
//! That does not work if the loop counts its rounds, has a [delicate](Instruction::Delicate) instruction or is too long, or if the
//! thread ignores SIGTRAP or has SIGTRAP or SIGCONT pending. Most such loops need a second world
//! (`world/busy_loops.rs`).

use std::ops::ControlFlow::{self, Break, Continue};

use nix::libc;

use super::stepping::{self, Instruction, Position, Stepper};
use super::{CallRegisters, Stop, Tracee, quick_poll};
use crate::arch::steps::{self, GeneralRegisters};
use crate::halt::Halt;

/// The further rounds that must be like the first.
const ROUNDS: usize = 2;

/// A thread before one instruction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    address: u64,
    registers: GeneralRegisters,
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

    let stepper = &mut Stepper::new(tracee);
    stepping::with_traps(tracee, || {
        let mut states = vec![state_of(stepper)?];
        loop {
            match step(stepper, &states[states.len() - 1])? {
                Continue(state) if state == states[0] => break,
                Continue(_) if states.len() == steps::MAX_CYCLE_LENGTH => return Ok(None),
                Continue(state) => states.push(state),
                Break(finding) => return Ok(finding),
            }
        }

        // The last round ends early, at the lowest state.
        let lowest = (0..states.len()).min_by_key(|index| states[*index]).expect("there is a first state");
        for length in [states.len(); ROUNDS].into_iter().chain([lowest]) {
            if let Break(finding) = follow(stepper, &states, length)? {
                return Ok(finding);
            }
        }

        states.rotate_left(lowest);
        Ok(Some(Arrival::In(Cycle { states })))
    })
}

/// Lets a thread that was left in a cycle make one more round. Returns none if it has left the cycle and computes.
pub(crate) fn go_round(tracee: Tracee, cycle: Cycle) -> Result<Finding, Halt> {
    stepping::with_traps(tracee, || match follow(&mut Stepper::new(tracee), &cycle.states, cycle.states.len())? {
        Continue(()) => Ok(Some(Arrival::In(cycle))),
        Break(finding) => Ok(finding),
    })
}

/// Makes so many steps from the first of these states, for as long as each leads to the next.
fn follow(stepper: &mut Stepper, states: &[State], steps: usize) -> Result<ControlFlow<Finding>, Halt> {
    for (state, next) in states.iter().zip(states.iter().cycle().skip(1)).take(steps) {
        match step(stepper, state)? {
            Continue(state) if state == *next => {}
            Continue(_) => return Ok(Break(None)),
            Break(finding) => return Ok(Break(finding)),
        }
    }
    Ok(Continue(()))
}

/// Executes the instruction of a thread in this state, unless the program could notice the difference.
fn step(stepper: &mut Stepper, state: &State) -> Result<ControlFlow<Finding, State>, Halt> {
    if state.is_telling {
        return Ok(Break(None));
    }

    match stepper.step()? {
        None => state_of(stepper).map(Continue),
        Some(other) => Ok(Break(Some(Arrival::At(other)))),
    }
}

fn state_of(stepper: &mut Stepper) -> Result<State, Halt> {
    let tracee = stepper.tracee;
    let Position { registers, code } = stepper.position()?;
    let operand = steps::changed_by(&code, &registers).map(|address| tracee.read_mapped(address));

    Ok(State {
        address: registers.instruction(),
        registers: steps::general_registers(&registers),
        vectors: steps::hash_of_vectors(tracee)?,
        operand: operand.unwrap_or_default(),
        is_telling: steps::instruction_of(&code) != Instruction::Ordinary,
    })
}
