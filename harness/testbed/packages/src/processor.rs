//! The processors for which packages are built.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A processor, by the name that `uname -m` prints on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Processor {
    X86_64,
    Aarch64,
}

impl Processor {
    /// That of this machine.
    pub const THIS: Processor = if cfg!(target_arch = "aarch64") { Processor::Aarch64 } else { Processor::X86_64 };
}

impl fmt::Display for Processor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Processor::X86_64 => "x86_64",
            Processor::Aarch64 => "aarch64",
        })
    }
}
