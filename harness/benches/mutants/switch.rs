//! The switch of the mutants. `build.py` adds it to a copy of `grudge-nodes-core`; no release has it.
//!
//! A mutant *acts* when its code takes another way than the original would. That is reported once on standard error, so
//! that a mutant which no run has reached can be told from one whose effect no check has seen.

#![allow(missing_docs)]

use std::sync::atomic::{AtomicBool, Ordering};

const MAX_MUTANTS: usize = 1 << 14;
/// With this choice, no mutant is active.
const NONE: u32 = u32::MAX - 1;
/// With this one neither, but each reports if it would have acted.
const SURVEY: u32 = u32::MAX;

#[repr(C)]
struct Choice {
    marker: [u8; 16],
    mutant: u32,
}

/// `runs.py` finds this by its marker, and writes a number into a copy of the binary. A variable of the environment
/// would not reach the nodes of a simulation of programs.
static CHOICE: Choice = Choice { marker: *b"grudge-mutant-is", mutant: NONE };
static HAS_ACTED: [AtomicBool; MAX_MUTANTS] = [const { AtomicBool::new(false) }; MAX_MUTANTS];

/// Returns true if this mutant is the active one. It is called where that makes a difference.
#[inline]
pub fn acts(mutant: u32) -> bool {
    // SAFETY: the pointer is made of a reference. The read is volatile, since the file differs from the source.
    let chosen = unsafe { std::ptr::read_volatile(&raw const CHOICE.mutant) };
    if chosen != mutant && chosen != SURVEY {
        return false;
    }

    if !HAS_ACTED[mutant as usize].load(Ordering::Relaxed) {
        report(mutant, chosen);
    }
    chosen == mutant
}

#[cold]
fn report(mutant: u32, chosen: u32) {
    HAS_ACTED[mutant as usize].store(true, Ordering::Relaxed);

    // A search would take the line in a node's log for a cue.
    let is_node = std::env::args().nth(1).is_some_and(|command| command == "node");
    if chosen == SURVEY || !is_node {
        let line = format!("mutant {mutant} acts\n");
        eprint!("{line}");
    }
}

#[inline]
pub fn never(mutant: u32, condition: bool) -> bool {
    condition && !acts(mutant)
}

#[inline]
pub fn always(mutant: u32, condition: bool) -> bool {
    condition || acts(mutant)
}

/// Compares two values, and gives the other answer if they are equal: `<` becomes `<=`, and `>=` becomes `>`.
#[inline]
pub fn boundary<A: PartialOrd<B> + ?Sized, B: ?Sized>(
    mutant: u32,
    left: &A,
    right: &B,
    compare: fn(&A, &B) -> bool,
) -> bool {
    compare(left, right) != (left == right && acts(mutant))
}

/// Returns the result of `min` or `max`. One mutant always returns the first operand, and the other the second.
#[inline]
pub fn limit<T: PartialEq>(mutants: [u32; 2], first: T, second: T, prefers_second: fn(&T, &T) -> bool) -> T {
    let takes_second =
        if prefers_second(&first, &second) { !acts(mutants[0]) } else { first != second && acts(mutants[1]) };
    if takes_second { second } else { first }
}
