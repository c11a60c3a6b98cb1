//! The program as its caller sees it: exit codes, log lines, the status line, and the answer to Ctrl-C.

pub mod exit;
pub(crate) mod heading;
pub mod interrupt;
pub mod logging;
pub mod names;
pub(crate) mod program;
pub(crate) mod simulated;
pub(crate) mod status;
pub mod stop;
pub(crate) mod text;
