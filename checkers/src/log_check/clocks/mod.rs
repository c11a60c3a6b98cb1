//! Solves for the clocks of a log: finds offsets within the skew under which its checker says `valid`.
//!
//! The checker is the oracle of a counterexample-guided search (Solar-Lezama et al., "Combinatorial sketching for finite
//! programs", 2006). Each counterexample teaches a [lesson](lessons): one of the operations in it must not have come
//! before another. A [local search](local_search) then moves the [offsets] so that they meet all lessons so far, and
//! the checker is asked again. It begins with the first few operations, and lets clocks drift if nothing else helps.
//!
//! A lesson may be wrong, which only costs time: `valid` rests on the checker and on an order that keeps the log's own.
//! The proof that no steady clocks fit is separate, and rests on [pins].

mod account;
mod constraint;
mod correlation;
mod dice;
mod flow;
mod lessons;
mod local_search;
mod offsets;
mod overtaking;
mod pins;
mod solver;
mod stale_reads;
mod sums;
mod times;

pub use account::ClockOffset;
pub(super) use account::{ClockQuestion, account_for};
pub(super) use offsets::Offsets;
pub(super) use solver::{Solution, solve};
pub(super) use times::Times;
