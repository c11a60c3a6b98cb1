//! The bytes of a file.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use anyhow::Result;
use grudge_linux::files::{data_of, next_data};
use rustix::fs::{FallocateFlags, fallocate};

use crate::allowance::Allowance;

/// The bytes that are compared at a time, and written if any of them differs.
const CHUNK_BYTES: usize = 64 << 10;

/// The content of a file, without its holes. Databases reserve much more than they have written.
#[derive(Default)]
pub(crate) struct Content {
    length: u64,
    extents: Vec<Extent>,
}

struct Extent {
    offset: u64,
    bytes: Vec<u8>,
}

impl Content {
    pub(crate) fn read(file: &File, allowance: &Allowance) -> Result<Content> {
        let mut extents = Vec::new();
        for range in data_of(file)? {
            let length = (range.end - range.start) as usize;
            allowance.take(length)?;

            let mut bytes = vec![0; length];
            file.read_exact_at(&mut bytes, range.start)?;
            extents.push(Extent { offset: range.start, bytes });
        }
        Ok(Content { length: file.metadata()?.len(), extents })
    }

    /// Gives it to a file. Only what differs is written, since that is little as a rule.
    pub(crate) fn restore(&self, file: &File) -> Result<()> {
        if file.metadata()?.len() != self.length {
            file.set_len(self.length)?;
        }

        let mut present = vec![0; CHUNK_BYTES];
        let mut end_of_last = 0;
        for Extent { offset, bytes } in &self.extents {
            clear(file, end_of_last..*offset)?;
            end_of_last = offset + bytes.len() as u64;

            for (offset, chunk) in (*offset..).step_by(CHUNK_BYTES).zip(bytes.chunks(CHUNK_BYTES)) {
                let present = &mut present[..chunk.len()];
                file.read_exact_at(present, offset)?;
                if present != chunk {
                    file.write_all_at(chunk, offset)?;
                }
            }
        }
        clear(file, end_of_last..self.length)
    }
}

/// Makes a part of a file a hole, unless it is one.
fn clear(file: &File, part: Range<u64>) -> Result<()> {
    if !part.is_empty() && next_data(file, part.start)?.is_some_and(|data| data.start < part.end) {
        fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, part.start, part.end - part.start)?;
    }
    Ok(())
}
