//! The processor's own breakpoints, which belong to one thread and change no code (`hw_break_set` in
//! arch/arm64/kernel/ptrace.c).

use grudge_linux::registers::RegisterSet;

use crate::halt::Halt;
use crate::tracee::stepping::{self, Instruction, Stepper};
use crate::tracee::{CONTROL, Stop, Tracee};

/// `NT_ARM_HW_BREAK`. Its first byte is the number of breakpoints that the processor has.
const BREAKPOINTS: RegisterSet = RegisterSet(0x402);

/// Each one that is used takes some work of the kernel at every switch of threads.
const MAX_BREAKPOINTS: usize = 4;

/// Arm recommends that an exclusive store follows its load within 128 bytes.
const MAX_EXCLUSIVE_LENGTH: usize = 32;

/// The control word that enables a breakpoint for the four bytes of an instruction of a program.
const ENABLED: u64 = 0xf << 5 | 2 << 1 | 1;

/// Lets a thread stop before the instructions at these addresses, as far as there are registers. Linux passes the breakpoints on
/// to no new thread and no new program.
pub(crate) fn set_breakpoints(tracee: Tracee, mut addresses: impl Iterator<Item = u64>) -> Result<(), Halt> {
    let mut words = vec![0];
    for _ in 0..read(tracee)?.len() {
        words.extend(addresses.next().map_or([0, 0], |address| [address, ENABLED]));
    }

    let bytes: Vec<u8> = words.into_iter().flat_map(u64::to_ne_bytes).collect();
    BREAKPOINTS.write(tracee.0, &bytes).map_err(Halt::at(CONTROL))
}

/// Lets a thread that one of them has stopped get past it. Returns another stop to which it comes instead. It would otherwise
/// stop there again at once.
pub(crate) fn leave_breakpoint(tracee: Tracee) -> Result<Option<Stop>, Halt> {
    let addresses = read(tracee)?;
    set_breakpoints(tracee, std::iter::empty())?;

    let stop = stepping::with_traps(tracee, || step_past(tracee))?;
    set_breakpoints(tracee, addresses.into_iter().filter(|address| *address != 0))?;
    Ok(stop)
}

/// Executes the next instruction. If that is an exclusive load, its store would fail after the step, so it goes on up to there.
fn step_past(tracee: Tracee) -> Result<Option<Stop>, Halt> {
    let mut stepper = Stepper::new(tracee);
    let breakpoint = stepper.position()?.address();

    for _ in 0..MAX_EXCLUSIVE_LENGTH {
        if let Some(stop) = stepper.step()? {
            return Ok(Some(stop));
        }

        let next = stepper.position()?;
        if !stepper.monitor.is_armed() || next.address() == breakpoint || next.instruction() != Instruction::Ordinary {
            break;
        }
    }
    Ok(None)
}

/// Returns the address in each register that can be used. It is 0 in one that is not.
fn read(tracee: Tracee) -> Result<Vec<u64>, Halt> {
    let mut words = [[0; size_of::<u64>()]; 1 + 2 * MAX_BREAKPOINTS];
    BREAKPOINTS.read(tracee.0, words.as_flattened_mut()).map_err(Halt::at(CONTROL))?;

    let [[count, ..], registers @ ..] = words;
    Ok(registers.into_iter().step_by(2).take(count.into()).map(u64::from_ne_bytes).collect())
}
