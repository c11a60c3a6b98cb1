//! Stands in for Linux on other systems, so that the crates above compile there as they are.
//!
//! Only the names that those crates use are here. Runs that need Linux are refused before they come this far
//! ([`IS_LINUX`](crate::IS_LINUX)), so nearly all of them fail, or are types that have no values. The few that other commands
//! need are in [`kernel`], and do real work.
#![allow(missing_docs, reason = "each item is documented where Linux has it")]

pub mod clock;
pub mod container;
pub mod disk;
pub mod kernel;
pub mod net;
pub mod seccomp;
pub mod simulation;

use std::io;

/// The field of a type that has no values. It is private, so that the code that handles them draws no warnings.
#[derive(Clone, Debug)]
enum Never {}

const NEEDS_LINUX: &str = "this needs Linux";

/// Fails as all does that needs Linux.
fn refuse<T, E: From<io::Error>>() -> Result<T, E> {
    Err(io::Error::new(io::ErrorKind::Unsupported, NEEDS_LINUX).into())
}

/// Does the same for a function whose error is a sentence.
fn refuse_in_words<T>() -> Result<T, String> {
    Err(NEEDS_LINUX.to_owned())
}

pub fn hold(_thread: i32) -> io::Result<()> {
    refuse()
}
