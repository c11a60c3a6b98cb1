//! The memory of a traced thread. An address that it does not have is `EFAULT`, as for the kernel.

use std::ffi::OsString;
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use nix::errno::Errno;
use nix::libc;

use super::Tracee;
use crate::abi::{Plain, bytes_of};
use crate::arch::PAGE_BYTES;

/// The most buffers of one call (`UIO_MAXIOV`).
const MAX_BUFFERS: u64 = 1024;

/// A range of a thread's memory: a `struct iovec`.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct Buffer {
    pub address: u64,
    pub length: usize,
}

// SAFETY: it is two words.
unsafe impl Plain for Buffer {}

impl Buffer {
    /// Returns the part of some buffers that follows their first `skipped` bytes.
    pub(crate) fn after(buffers: &[Buffer], mut skipped: usize) -> Vec<Buffer> {
        let mut rest = Vec::new();
        for Buffer { address, length } in buffers.iter().copied() {
            let taken = skipped.min(length);
            skipped -= taken;
            rest.push(Buffer { address: address.wrapping_add(taken as u64), length: length - taken });
        }
        rest
    }

    pub(crate) fn total(buffers: &[Buffer]) -> usize {
        buffers.iter().fold(0, |sum: usize, buffer| sum.saturating_add(buffer.length))
    }
}

impl Tracee {
    /// Copies between memory of this process and buffers of the thread, by process_vm_readv(2) or its twin.
    ///
    /// # Safety
    /// The local memory must be valid for that direction.
    unsafe fn copy(self, call: i64, local: *const u8, length: usize, remote: &[Buffer]) -> Result<(), Errno> {
        if length == 0 {
            return Ok(());
        }

        let local = Buffer { address: local as u64, length };
        // SAFETY: a buffer has the layout of an iovec, and the caller vouches for the local one.
        let copied = unsafe {
            libc::syscall(call, self.0.as_raw(), &raw const local, 1_usize, remote.as_ptr(), remote.len(), 0_usize)
        };
        if copied == length as i64 { Ok(()) } else { Err(Errno::EFAULT) }
    }

    pub(crate) fn read<T: Plain>(self, address: u64) -> Result<T, Errno> {
        let mut value = MaybeUninit::<T>::uninit();
        let length = size_of::<T>();

        // SAFETY: all bytes of the value are written, and any bytes are a plain value.
        unsafe {
            self.copy(libc::SYS_process_vm_readv, value.as_mut_ptr().cast(), length, &[Buffer { address, length }])?;
            Ok(value.assume_init())
        }
    }

    /// Reads a value, unless its address is null.
    pub(crate) fn read_optional<T: Plain>(self, address: u64) -> Result<Option<T>, Errno> {
        if address == 0 { Ok(None) } else { self.read(address).map(Some) }
    }

    /// Reads some bytes. Those on a page that it does not have are zeros.
    pub(crate) fn read_mapped<const N: usize>(self, address: u64) -> [u8; N] {
        self.read(address).unwrap_or_else(|_| {
            let on_page: Vec<u8> =
                self.read_array(address, N.min((PAGE_BYTES - address % PAGE_BYTES) as usize)).unwrap_or_default();
            std::array::from_fn(|index| on_page.get(index).copied().unwrap_or(0))
        })
    }

    /// Reads an array, whose length the caller has limited.
    pub(crate) fn read_array<T: Plain>(self, address: u64, count: usize) -> Result<Vec<T>, Errno> {
        self.gather(&[Buffer { address, length: count * size_of::<T>() }], count)
    }

    /// Reads so many values from the beginning of some buffers.
    pub(crate) fn gather<T: Plain>(self, buffers: &[Buffer], count: usize) -> Result<Vec<T>, Errno> {
        let mut values = Vec::<T>::with_capacity(count);

        // SAFETY: all bytes of so many values are written, and any bytes are plain values.
        unsafe {
            self.copy(libc::SYS_process_vm_readv, values.as_mut_ptr().cast(), count * size_of::<T>(), buffers)?;
            values.set_len(count);
        }
        Ok(values)
    }

    /// Reads an array of `struct iovec`.
    pub(crate) fn read_buffers(self, address: u64, count: u64) -> Result<Vec<Buffer>, Errno> {
        if count > MAX_BUFFERS { Err(Errno::EINVAL) } else { self.read_array(address, count as usize) }
    }

    /// Reads a path, page by page, since the page after its end need not exist.
    pub(crate) fn read_path(self, mut address: u64) -> Result<PathBuf, Errno> {
        let mut path = Vec::new();
        while path.len() < libc::PATH_MAX as usize {
            let piece: Vec<u8> = self.read_array(address, (PAGE_BYTES - address % PAGE_BYTES).min(512) as usize)?;
            if let Some(end) = piece.iter().position(|byte| *byte == 0) {
                path.extend(&piece[..end]);
                return Ok(OsString::from_vec(path).into());
            }

            address += piece.len() as u64;
            path.extend(piece);
        }
        Err(Errno::ENAMETOOLONG)
    }

    pub(crate) fn write<T: Plain>(self, address: u64, value: &T) -> Result<(), Errno> {
        self.write_array(address, std::slice::from_ref(value))
    }

    /// Writes a value, unless its address is null.
    pub(crate) fn write_optional<T: Plain>(self, address: u64, value: &T) -> Result<(), Errno> {
        if address == 0 { Ok(()) } else { self.write(address, value) }
    }

    pub(crate) fn write_array<T: Plain>(self, address: u64, values: &[T]) -> Result<(), Errno> {
        self.scatter(&[Buffer { address, length: size_of_val(values) }], bytes_of(values))
    }

    /// Writes bytes to the beginning of some buffers, which have room for them.
    pub(crate) fn scatter(self, buffers: &[Buffer], bytes: &[u8]) -> Result<(), Errno> {
        // SAFETY: the bytes are only read.
        unsafe { self.copy(libc::SYS_process_vm_writev, bytes.as_ptr(), bytes.len(), buffers) }
    }

    /// Writes as much of a value as its buffer holds, and replaces the length of that by the value's, as calls on
    /// sockets do.
    pub(crate) fn write_with_length(self, address: u64, length_address: u64, bytes: &[u8]) -> Result<(), Errno> {
        if address == 0 {
            return Ok(());
        }

        let room = usize::try_from(self.read::<i32>(length_address)?).map_err(|_| Errno::EINVAL)?;
        self.write_array(address, &bytes[..bytes.len().min(room)])?;
        self.write(length_address, &(bytes.len() as u32))
    }
}
