//! The pages of a process that no file holds.

use std::fs::File;
use std::io::IoSlice;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use anyhow::{Result, ensure};
use nix::sys::uio::{RemoteIoVec, process_vm_writev};
use nix::unistd::Pid;
use rustix::param::page_size;

/// The pages that are looked at, or read, at a time.
const PAGES_AT_A_TIME: usize = 512;

/// The most ranges of one call (`UIO_MAXIOV`).
const MAX_RANGES: usize = 1_024;

/// The bits of an entry of proc_pid_pagemap(5).
const IS_PRESENT: u64 = 1 << 63;
const IS_SWAPPED: u64 = 1 << 62;
const IS_OF_FILE: u64 = 1 << 61;

/// The memory of a process, for reading. That works also where the process itself may not read.
pub(super) struct Reader {
    map: File,
    memory: File,
}

/// Pages with their addresses, in ascending order.
#[derive(Default)]
pub(super) struct Pages {
    runs: Vec<RemoteIoVec>,
    bytes: Vec<u8>,
}

fn pieces(addresses: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let step = PAGES_AT_A_TIME * page_size();
    addresses.clone().step_by(step).map(move |start| start..addresses.end.min(start + step as u64))
}

impl Reader {
    pub(super) fn of(pid: Pid) -> Result<Reader> {
        Ok(Reader { map: File::open(format!("/proc/{pid}/pagemap"))?, memory: File::open(format!("/proc/{pid}/mem"))? })
    }

    /// Returns the parts of a private mapping that the process has written to.
    pub(super) fn own_parts(&self, addresses: Range<u64>) -> Result<Vec<Range<u64>>> {
        let mut parts: Vec<Range<u64>> = Vec::new();
        let mut entries = [0; PAGES_AT_A_TIME * size_of::<u64>()];
        let place_of = |address: u64| address / page_size() as u64 * size_of::<u64>() as u64;

        for piece in pieces(addresses) {
            let entries = &mut entries[..place_of(piece.end - piece.start) as usize];
            self.map.read_exact_at(entries, place_of(piece.start))?;

            for (address, entry) in piece.step_by(page_size()).zip(entries.as_chunks().0) {
                let entry = u64::from_ne_bytes(*entry);
                if entry & (IS_PRESENT | IS_SWAPPED) == 0 || entry & IS_OF_FILE != 0 {
                    continue;
                }

                match parts.last_mut().filter(|last| last.end == address) {
                    Some(last) => last.end += page_size() as u64,
                    None => parts.push(address..address + page_size() as u64),
                }
            }
        }
        Ok(parts)
    }

    /// Passes each page of a range to `take`, up to the end of the file that is mapped there.
    pub(super) fn read(&self, addresses: Range<u64>, mut take: impl FnMut(u64, &[u8]) -> Result<()>) -> Result<()> {
        for piece in pieces(addresses) {
            let mut buffer = vec![0; (piece.end - piece.start) as usize];
            let length = self.memory.read_at(&mut buffer, piece.start).unwrap_or(0);

            for (address, page) in piece.step_by(page_size()).zip(buffer[..length].chunks(page_size())) {
                take(address, page)?;
            }
            if length < buffer.len() {
                break;
            }
        }
        Ok(())
    }
}

impl Pages {
    pub(super) fn add(&mut self, address: u64, page: &[u8]) {
        match self.runs.last_mut().filter(|last| last.base + last.len == address as usize) {
            Some(last) => last.len += page.len(),
            None => self.runs.push(RemoteIoVec { base: address as usize, len: page.len() }),
        }
        self.bytes.extend_from_slice(page);
    }

    /// Writes them into a process, which has writable memory there.
    pub(super) fn write_to(&self, pid: Pid) -> Result<()> {
        let mut rest = self.bytes.as_slice();
        for runs in self.runs.chunks(MAX_RANGES) {
            let (bytes, later) = rest.split_at(runs.iter().map(|run| run.len).sum());
            ensure!(process_vm_writev(pid, &[IoSlice::new(bytes)], runs)? == bytes.len(), "cannot write its memory");
            rest = later;
        }
        Ok(())
    }
}
