//! The headings under which the help texts list their options.

pub const SYSTEM: &str = "System under test";
pub const LOAD: &str = "Load";
pub const FAULTS: &str = "Faults";
pub const HOSTS: &str = "Remote hosts";
pub const OUTPUT: &str = "Output";
