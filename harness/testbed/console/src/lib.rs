//! The program as its caller sees it: exit codes, log lines, the status line, and the answer to Ctrl-C.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

pub mod exit;
pub mod foreground;
pub mod heading;
pub mod interrupt;
pub mod logging;
pub mod names;
pub mod program;
pub mod secret_mask;
pub mod simulated;
pub mod status;
pub mod stop;
pub mod text;
pub mod width;
