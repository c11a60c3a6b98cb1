//! The file system in which the paths of a program and of its libraries are valid.

use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result};
use nix::unistd::Pid;

use crate::batch::Batch;
use crate::container::{Container, ContainerId};
use crate::files::{FileId, open_place};
use crate::loan::Lender;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Container,
    /// The process has loaded the tracer's own program before it has entered its container, as an init does. An image
    /// has other libraries at those paths, or none.
    Tracer,
}

impl Origin {
    pub(crate) fn of(pid: Pid, container: &Container) -> Result<Origin> {
        let program_of = |pid: Pid| FileId::of(open_place(format!("/proc/{pid}/exe"))?);

        let has_entered = container.id() != ContainerId::OF_TRACER && program_of(pid)? == program_of(Pid::this())?;
        Ok(if has_entered { Origin::Tracer } else { Origin::Container })
    }

    /// Lets a process open a file under its lowest free number. The tracer can lend it only one for reading, and the
    /// result must be kept until the batch has run.
    pub(crate) fn open(self, batch: &mut Batch, lender: Lender, path: &Path, access: i32) -> Result<Option<File>> {
        match self {
            Origin::Container => {
                batch.open(path, access);
                Ok(None)
            }
            Origin::Tracer => {
                let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
                lender.give(batch, &file);
                Ok(Some(file))
            }
        }
    }
}
