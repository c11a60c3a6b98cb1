//! Pipes without a name, with the bytes that wait in them.

use std::fs::{File, Metadata};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, fchown};

use anyhow::Result;
use nix::fcntl::{FcntlArg, SpliceFFlags, fcntl, tee};
use rustix::fs::OFlags;

use crate::files::reopen;

pub(super) struct Pipe {
    pub metadata: Metadata,
    capacity: i32,
    waiting: Vec<u8>,
}

/// A pipe that was made again. Each of its descriptions is opened from this, which is closed afterwards.
pub(super) struct NewPipe {
    reader: File,
    _writer: io::PipeWriter,
}

impl Pipe {
    /// Looks at a pipe by one of its ends, and takes nothing out of it.
    pub(super) fn read(end: &OwnedFd) -> Result<Pipe> {
        let reader = reopen(end, OFlags::RDONLY | OFlags::NONBLOCK)?;
        let capacity = fcntl(&reader, FcntlArg::F_GETPIPE_SZ)?;

        let mut waiting = Vec::new();
        if rustix::io::ioctl_fionread(&reader)? > 0 {
            let (mut copy, to_copy) = io::pipe()?;
            fcntl(&to_copy, FcntlArg::F_SETPIPE_SZ(capacity))?;
            tee(&reader, to_copy, capacity as usize, SpliceFFlags::SPLICE_F_NONBLOCK)?;
            copy.read_to_end(&mut waiting)?;
        }
        Ok(Pipe { metadata: reader.metadata()?, capacity, waiting })
    }

    pub(super) fn create(&self) -> Result<NewPipe> {
        let (reader, mut writer) = io::pipe()?;
        fcntl(&writer, FcntlArg::F_SETPIPE_SZ(self.capacity))?;
        writer.write_all(&self.waiting)?;

        // Programs open `/dev/stdout` by its name.
        let reader = File::from(OwnedFd::from(reader));
        fchown(&reader, Some(self.metadata.uid()), Some(self.metadata.gid()))?;
        reader.set_permissions(self.metadata.permissions())?;
        Ok(NewPipe { reader, _writer: writer })
    }
}

impl NewPipe {
    pub(super) fn open(&self, flags: OFlags) -> Result<OwnedFd> {
        Ok(reopen(&self.reader, flags)?.into())
    }
}
