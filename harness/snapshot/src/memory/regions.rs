//! The mappings of a process, as proc_pid_smaps(5) lists them.

use std::ffi::OsStr;
use std::fs;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use anyhow::{Context, Result};
use nix::libc;
use nix::sys::stat::makedev;
use nix::unistd::Pid;

use crate::arch;
use crate::files::FileId;

/// One mapping.
pub(super) struct Region {
    pub addresses: Range<u64>,
    /// Its `PROT_*`.
    pub rights: i32,
    pub is_shared: bool,
    /// Its inode is 0 for private memory without a file, and the id for a segment of System V.
    pub file: FileId,
    pub offset: u64,
    pub path: PathBuf,
    /// Set if it has pages that belong to no file.
    pub has_own_pages: bool,
    /// Its key of pkeys(7).
    pub key: u64,
    /// Its `VmFlags`.
    flags: String,
}

impl Region {
    pub(super) fn all_of(pid: Pid) -> Result<Vec<Region>> {
        let text = fs::read(format!("/proc/{pid}/smaps"))?;
        let mut regions: Vec<Region> = Vec::new();

        for line in text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            match regions.last_mut().filter(|_| line[0].is_ascii_uppercase()) {
                Some(region) => region.add_field(str::from_utf8(line)?)?,
                None => regions.push(Region::parse(line).context("the kernel describes a mapping in an unknown way")?),
            }
        }

        regions.retain(|region| region.addresses.end <= arch::end_of_memory());
        Ok(regions)
    }

    fn parse(line: &[u8]) -> Option<Region> {
        let mut columns = line.splitn(6, |byte| *byte == b' ');
        let mut next = || str::from_utf8(columns.next()?).ok();
        let hexadecimal = |text: &str| u64::from_str_radix(text, 16).ok();

        let (start, end) = next()?.split_once('-')?;
        let letters = next()?;
        let offset = hexadecimal(next()?)?;
        let (major, minor) = next()?.split_once(':')?;
        let inode = next()?.parse().ok()?;

        let right = |letter, right| if letters.contains(letter) { right } else { libc::PROT_NONE };
        Some(Region {
            addresses: hexadecimal(start)?..hexadecimal(end)?,
            rights: right('r', libc::PROT_READ) | right('w', libc::PROT_WRITE) | right('x', libc::PROT_EXEC),
            is_shared: letters.ends_with('s'),
            file: FileId { device: makedev(hexadecimal(major)?, hexadecimal(minor)?), inode },
            offset,
            path: OsStr::from_bytes(columns.next().unwrap_or_default().trim_ascii_start()).into(),
            has_own_pages: false,
            key: 0,
            flags: String::new(),
        })
    }

    fn add_field(&mut self, line: &str) -> Result<()> {
        match line.split_once(':') {
            Some(("Anonymous" | "Swap", size)) => self.has_own_pages |= size.trim() != "0 kB",
            Some(("ProtectionKey", key)) => self.key = key.trim().parse()?,
            Some(("VmFlags", flags)) => self.flags = flags.to_owned(),
            _ => {}
        }
        Ok(())
    }

    /// Returns true if it has the flag with these two letters.
    pub(super) fn has_flag(&self, flag: &str) -> bool {
        self.flags.split(' ').any(|other| other == flag)
    }

    /// Returns true if it is the kernel's vDSO, and programs cannot do without that.
    pub(super) fn is_needed_vdso(&self) -> bool {
        arch::NEEDS_KERNEL_VDSO && self.path.as_os_str() == "[vdso]"
    }

    pub(super) fn length(&self) -> u64 {
        self.addresses.end - self.addresses.start
    }
}
