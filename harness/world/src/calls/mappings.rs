//! The calls on shared mappings of files, through which a program writes without any call.

use std::ops::Range;

use grudge_linux::disk::{DiskFile, SimulatedDisk};
use nix::errno::Errno;
use nix::libc;

use super::{Call, CallResult, Outcome, disk};
use crate::abi::{Buffer, Fd};
use crate::descriptor::OnDisk;
use crate::process::Processes;
use crate::storage::Storage;
use crate::tracee::{Mapping, page_bytes};
use crate::world::World;

/// Handles an mmap(2) of a file with `MAP_SHARED`.
pub(super) fn map(world: &mut World, call: &mut Call, protection: i32, descriptor: Fd) -> CallResult {
    if call.is_of_harness {
        return Ok(Outcome::Pass);
    }

    let description = world.description(call, descriptor)?;
    let Some(open) = description.file().filter(|open| open.flags_for_writing().is_some()) else {
        return Ok(Outcome::Pass);
    };

    let is_writable = protection & libc::PROT_WRITE != 0;
    if is_writable {
        open.inode.filled.set(None);
    }
    let Some(OnDisk { machine, file, .. }) = open.on_disk else { return Ok(Outcome::Pass) };

    let address = call.execute()?;
    let Some(mapping) = call.tracee.mapping_at(address.cast_unsigned()) else { return Ok(Outcome::Return(address)) };

    let disk = world.storage.disk(machine);
    disk.map(file, mapping.file)?;
    if is_writable {
        disk.allow_writes(mapping.file)?;
    } else {
        world.processes.process_mut(call.process).has_protected_mapping = true;
    }
    Ok(Outcome::Return(address))
}

/// Handles an mprotect(2) with `PROT_WRITE`.
pub(super) fn allow_writes(processes: &Processes, storage: &mut Storage, call: &Call, memory: Buffer) -> CallResult {
    if !processes.process(call.process).has_protected_mapping {
        return Ok(Outcome::Pass);
    }

    for mapping in call.tracee.mappings_in(pages_of(memory)).iter().filter(|mapping| mapping.is_shared) {
        storage.disk(call.machine).allow_writes(mapping.file)?;
    }
    Ok(Outcome::Pass)
}

/// Handles msync(2), which is an fdatasync of those bytes of files that are mapped there.
pub(super) fn sync(storage: &mut Storage, call: &mut Call, memory: Buffer, flags: i32) -> CallResult {
    let waits = flags & !libc::MS_INVALIDATE == libc::MS_SYNC;
    if !waits || !memory.start.address().is_multiple_of(page_bytes()) {
        return Ok(Outcome::Pass);
    }

    let pages = pages_of(memory);
    let mappings = call.tracee.mappings_in(pages.clone());
    if mappings.iter().map(|mapping| mapping.length).sum::<u64>() < pages.end - pages.start {
        return Err(Errno::ENOMEM.into());
    }

    let machine = call.machine;
    let parts =
        if storage.own_disk(call).is_some() { open_parts(storage.disk(machine), &mappings) } else { Vec::new() };
    let Some(first) = parts.first() else { return disk::sync_elsewhere(storage, call) };

    let outcome = disk::sync_by(storage, call, machine, Some(first.file), |disk| {
        parts.iter().try_for_each(|part| disk.sync_range(part.file, part.bytes.clone()))
    });
    parts.iter().for_each(|part| storage.disk(machine).close(part.file));
    outcome
}

/// Some bytes of a file on a disk.
struct Part {
    file: DiskFile,
    bytes: Range<u64>,
}

/// Opens the files of those mappings that are shared, and lie on a disk. The caller has to close them.
fn open_parts(disk: &mut SimulatedDisk, mappings: &[Mapping]) -> Vec<Part> {
    let open = |mapping: &Mapping| {
        Some(Part { file: disk.open_mapped(mapping.file)?, bytes: mapping.offset..mapping.offset + mapping.length })
    };
    mappings.iter().filter(|mapping| mapping.is_shared).filter_map(open).collect()
}

fn pages_of(memory: Buffer) -> Range<u64> {
    let start = memory.start.address();
    start..start.saturating_add((memory.length as u64).div_ceil(page_bytes()).saturating_mul(page_bytes()))
}
