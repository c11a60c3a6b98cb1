//! The memory of a process: its mappings, and the pages that it has written.

mod origin;
pub(crate) mod pages;
mod regions;
pub(crate) mod system_v;

use std::fs;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use grudge_linux::files::{is_zero, reopened};
use nix::libc;
use nix::unistd::Pid;
pub(crate) use origin::Origin;
use pages::{Pages, Reader};
use regions::Region;
use rustix::fs::OFlags;
use syscalls::Sysno;

use crate::allowance::Allowance;
use crate::arch;
use crate::batch::{Batch, CallId, WORKSPACE};
use crate::container::{Container, ContainerId};
use crate::files::FileId;
use crate::files::nameless::{NamelessFiles, NamelessId};
use crate::loan::{FIRST_DESCRIPTOR, Lender};
use crate::tracee::Tracee;

/// Looking for the pages of a larger mapping would take too long. Sanitizers reserve terabytes.
const MAX_MAPPING_BYTES: u64 = 256 << 30;

/// The place in the workspace at which the kernel's vDSO waits, while the other memory of a process is replaced.
const PARKED_VDSO: u64 = WORKSPACE.end - (1 << 20);

/// The flags of proc_pid_smaps(5) that madvise(2) sets.
const ADVICE: [(&str, i32); 5] = [
    ("dc", libc::MADV_DONTFORK),
    ("wf", libc::MADV_WIPEONFORK),
    ("dd", libc::MADV_DONTDUMP),
    ("hg", libc::MADV_HUGEPAGE),
    ("nh", libc::MADV_NOHUGEPAGE),
];

/// Those that mmap(2) sets.
const MAP_FLAGS: [(&str, i32); 2] = [("gd", libc::MAP_GROWSDOWN), ("nr", libc::MAP_NORESERVE)];

pub(crate) struct Memory {
    mappings: Vec<Mapping>,
    pages: Pages,
}

struct Mapping {
    region: Region,
    backing: Backing,
}

/// The source of the pages of a mapping that are not saved.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backing {
    Zeros,
    /// The file at the path of its region.
    File(Origin),
    Nameless(NamelessId),
    SystemV,
    /// The kernel, which has mapped it at the start of the first process. It cannot be made, only moved.
    Vdso,
}

/// Reads the memory of one process.
struct Saver<'a> {
    reader: Reader,
    origin: Origin,
    container: &'a Container,
    nameless: &'a mut NamelessFiles,
    allowance: &'a Allowance,
    pages: Pages,
}

impl Saver<'_> {
    /// Finds what backs a region, and saves what that does not have.
    fn add(&mut self, mut region: Region) -> Result<Mapping> {
        let is_beside = region.addresses.end <= WORKSPACE.start || region.addresses.start >= WORKSPACE.end;
        ensure!(is_beside, "it has memory at {:#x}, which a snapshot needs", WORKSPACE.start);

        let Some(backing) = self.backing_of(&mut region)? else {
            // Java removes the libraries that it has unpacked, once they are loaded.
            self.save(region.addresses.clone(), Backing::Zeros)?;
            region.has_own_pages = true;
            return Ok(Mapping { region, backing: Backing::Zeros });
        };

        region.has_own_pages &= !region.is_shared;
        if region.has_own_pages {
            ensure!(region.length() <= MAX_MAPPING_BYTES, "it uses a mapping of {} GiB", region.length() >> 30);
            for part in self.reader.own_parts(region.addresses.clone())? {
                self.save(part, backing)?;
            }
        }
        Ok(Mapping { region, backing })
    }

    /// Returns none for a private mapping of a file that is gone.
    fn backing_of(&mut self, region: &mut Region) -> Result<Option<Backing>> {
        let name = region.path.as_os_str().as_bytes();

        if region.is_needed_vdso() {
            return Ok(Some(Backing::Vdso));
        }

        // The clocks in the kernel's own vDSO are hidden from the programs of a world, and so become memory that nobody uses.
        if !name.starts_with(b"/") {
            ensure!(region.file.inode == 0, "it has mapped {}", region.path.display());
            return Ok(Some(Backing::Zeros));
        }
        if name.starts_with(b"/SYSV") {
            let is_whole = region.offset == 0 && self.container.id() != ContainerId::OF_TRACER;
            ensure!(is_whole, "it has a part of a segment of System V, or one of the machine");
            return Ok(Some(Backing::SystemV));
        }
        if self.origin == Origin::Tracer && !region.is_shared && region.path.exists() {
            return Ok(Some(Backing::File(Origin::Tracer)));
        }
        if self.container.open(&region.path, OFlags::PATH).is_ok() {
            return Ok(Some(Backing::File(Origin::Container)));
        }
        if let Some(other) = self.other_name_of(region) {
            region.path = other;
            return Ok(Some(Backing::File(Origin::Container)));
        }

        match self.nameless.opened(region.file) {
            None if region.is_shared => Ok(Some(Backing::Nameless(self.copy_shared(region)?))),
            opened => Ok(opened.map(Backing::Nameless)),
        }
    }

    /// Looks for a file beside the removed name under which it was mapped. glibc's sem_open(3) leaves one there.
    fn other_name_of(&self, region: &Region) -> Option<PathBuf> {
        let parent = region.path.parent()?;
        let folder = self.container.open(parent, OFlags::PATH).ok()?;

        let is_same = |entry: &fs::DirEntry| {
            entry.metadata().is_ok_and(|it| FileId { device: it.dev(), inode: it.ino() } == region.file)
        };
        let found = fs::read_dir(reopened(&folder)).ok()?.flatten().find(is_same)?;
        Some(parent.join(found.file_name()))
    }

    fn save(&mut self, addresses: Range<u64>, backing: Backing) -> Result<()> {
        self.reader.read(addresses, |address, page| {
            if backing != Backing::Zeros || !is_zero(page) {
                self.allowance.take(page.len())?;
                self.pages.add(address, page);
            }
            Ok(())
        })
    }

    /// Copies shared memory of which nobody has a descriptor into a file that stands for it.
    fn copy_shared(&mut self, region: &Region) -> Result<NamelessId> {
        self.nameless.substitute(region.file, region.offset..region.offset + region.length(), |file| {
            self.reader.read(region.addresses.clone(), |address, page| {
                if !is_zero(page) {
                    self.allowance.take(page.len())?;
                    file.write_all_at(page, region.offset + (address - region.addresses.start))?;
                }
                Ok(())
            })
        })
    }
}

impl Memory {
    pub(crate) fn read(
        pid: Pid,
        origin: Origin,
        container: &Container,
        nameless: &mut NamelessFiles,
        allowance: &Allowance,
    ) -> Result<Memory> {
        let mut saver =
            Saver { reader: Reader::of(pid)?, origin, container, nameless, allowance, pages: Pages::default() };
        let mappings = Region::all_of(pid)?.into_iter().map(|region| saver.add(region)).collect::<Result<_>>()?;
        Ok(Memory { mappings, pages: saver.pages })
    }

    /// Returns an address of private code.
    pub(crate) fn some_code(&self) -> Result<u64> {
        let mut regions = self.mappings.iter().map(|mapping| &mapping.region);
        let code = regions.find(|region| region.rights & libc::PROT_EXEC != 0 && !region.is_shared);
        Ok(code.context("it has no code of its own")?.addresses.start)
    }

    /// Takes all memory from a process, but for its workspace.
    pub(crate) fn clear(pid: Pid, batch: &mut Batch) -> Result<()> {
        if arch::NEEDS_KERNEL_VDSO {
            let vdso = Region::all_of(pid)?.into_iter().find(Region::is_needed_vdso).context("it has no vDSO")?;
            move_memory(batch, vdso.addresses.start, PARKED_VDSO, vdso.length());
        }

        batch.call(Sysno::munmap, &[0, WORKSPACE.start]);
        batch.call(Sysno::munmap, &[WORKSPACE.end, arch::end_of_memory() - WORKSPACE.end]);
        Ok(())
    }

    /// Gives it to a process whose memory was cleared, and that has its keys of pkeys(7).
    pub(crate) fn restore(&self, tracee: Tracee, lender: Lender, nameless: &NamelessFiles) -> Result<()> {
        let mut batch = Batch::default();
        let mut lent = Vec::new();
        for same_file in self.mappings.chunk_by(Mapping::has_file_of) {
            let map_all = |batch: &mut Batch| same_file.iter().for_each(|mapping| mapping.map(batch));
            let Mapping { region, backing } = &same_file[0];

            match backing {
                Backing::Zeros | Backing::SystemV | Backing::Vdso => map_all(&mut batch),
                Backing::Nameless(id) => lender.lend(&mut batch, nameless.handle(*id), map_all),
                Backing::File(origin) => {
                    let access = if region.may_write_file() { libc::O_RDWR } else { libc::O_RDONLY };
                    lent.extend(origin.open(&mut batch, lender, &region.path, access)?);
                    map_all(&mut batch);
                    batch.call(Sysno::close, &[FIRST_DESCRIPTOR]);
                }
            }
        }
        batch.run(tracee)?;

        self.pages.write_to(tracee.0)?;

        let mut batch = Batch::default();
        self.mappings.iter().for_each(|mapping| mapping.complete(&mut batch));
        batch.run(tracee).map(drop)
    }
}

fn move_memory(batch: &mut Batch, from: u64, to: u64, length: u64) -> CallId {
    batch.call(Sysno::mremap, &[from, length, length, (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as u64, to])
}

impl Region {
    fn may_write_file(&self) -> bool {
        self.is_shared && self.has_flag("mw")
    }
}

impl Mapping {
    /// Returns true if one descriptor serves for both.
    fn has_file_of(&self, other: &Mapping) -> bool {
        self.backing == other.backing
            && self.region.path == other.region.path
            && self.region.may_write_file() == other.region.may_write_file()
    }

    /// Returns its rights until its pages are written.
    fn first_rights(&self) -> i32 {
        if self.region.has_own_pages { libc::PROT_READ | libc::PROT_WRITE } else { self.region.rights }
    }

    /// Maps it. Its file is open.
    fn map(&self, batch: &mut Batch) {
        let region = &self.region;
        let start = region.addresses.start;

        let mut flags = libc::MAP_FIXED | if region.is_shared { libc::MAP_SHARED } else { libc::MAP_PRIVATE };
        flags |= MAP_FLAGS.iter().filter(|(name, _)| region.has_flag(name)).map(|(_, flag)| flag).sum::<i32>();
        let mut map = |flags: i32, offset| {
            let rights = self.first_rights() as u64;
            batch.call(Sysno::mmap, &[start, region.length(), rights, flags as u64, FIRST_DESCRIPTOR, offset])
        };

        match self.backing {
            Backing::Zeros => map(flags | libc::MAP_ANONYMOUS, 0),
            Backing::File(_) | Backing::Nameless(_) => map(flags, region.offset),
            Backing::Vdso => move_memory(batch, PARKED_VDSO, start, region.length()),
            Backing::SystemV => {
                let access = if region.may_write_file() { 0 } else { libc::SHM_RDONLY };
                batch.call(Sysno::shmat, &[region.file.inode, start, access as u64])
            }
        };
    }

    /// Gives it its rights and its advice. With huge pages any sooner, each saved page might take 2 MiB.
    fn complete(&self, batch: &mut Batch) {
        let region = &self.region;
        let start = region.addresses.start;

        if region.key != 0 && region.rights != libc::PROT_EXEC {
            batch.call(Sysno::pkey_mprotect, &[start, region.length(), region.rights as u64, region.key]);
        } else if region.rights != self.first_rights() {
            batch.call(Sysno::mprotect, &[start, region.length(), region.rights as u64]);
        }

        for (_, advice) in ADVICE.iter().filter(|(name, _)| region.has_flag(name)) {
            batch.call(Sysno::madvise, &[start, region.length(), *advice as u64]);
        }
    }
}
