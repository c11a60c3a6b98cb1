//! No file system is served.

use std::path::Path;

pub fn serve(_folder: &Path) -> anyhow::Result<()> {
    super::refuse()
}

pub mod sync_calls {
    use std::path::Path;

    use nix::errno::Errno;

    use crate::seccomp::{Call, Rule};

    pub const RULES: [Rule; 0] = [];

    pub fn handle(_: &Call, _folder: &Path) -> Result<(), Errno> {
        Err(Errno::ENOSYS)
    }
}
