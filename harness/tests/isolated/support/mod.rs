//! Helpers that several groups of tests share.

#[path = "../../support/binary.rs"]
pub mod binary;
pub mod fixture;
pub mod forbid;
pub mod namespace;
#[path = "../../support/shown_output.rs"]
pub mod shown_output;
#[path = "../../support/standin.rs"]
pub mod standin;
