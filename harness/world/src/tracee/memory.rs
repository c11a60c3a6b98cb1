//! The memory of a traced thread. An address that it does not have is `EFAULT`, as for the kernel.

use std::ffi::OsString;
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc;

use super::Tracee;
use crate::abi::{Buffer, Plain, Pointer, Room, bytes_of};

/// The most buffers of one call (`UIO_MAXIOV`).
const MAX_BUFFERS: u64 = 1024;

/// The size of every page is a multiple of this.
pub(crate) const SMALLEST_PAGE_BYTES: u64 = 4_096;

/// Returns the size of a page. On arm64, each kernel is built for one of 4, 16 and 64 KiB.
pub(crate) fn page_bytes() -> u64 {
    rustix::param::page_size() as u64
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

        let local = libc::iovec { iov_base: local.cast_mut().cast(), iov_len: length };
        // SAFETY: a buffer has the layout of an iovec, and the caller vouches for the local one.
        let copied = unsafe {
            libc::syscall(call, self.0.as_raw(), &raw const local, 1_usize, remote.as_ptr(), remote.len(), 0_usize)
        };
        if copied == length as i64 { Ok(()) } else { Err(Errno::EFAULT) }
    }

    pub(crate) fn read<T: Plain>(self, pointer: Pointer<T>) -> Result<T, Errno> {
        let mut value = MaybeUninit::<T>::uninit();
        let remote = Buffer { start: pointer.cast(), length: size_of::<T>() };

        // SAFETY: all bytes of the value are written, and any bytes are a plain value.
        unsafe {
            self.copy(libc::SYS_process_vm_readv, value.as_mut_ptr().cast(), remote.length, &[remote])?;
            Ok(value.assume_init())
        }
    }

    /// Reads a value, unless its pointer is null.
    pub(crate) fn read_optional<T: Plain>(self, pointer: Pointer<T>) -> Result<Option<T>, Errno> {
        if pointer.is_null() { Ok(None) } else { self.read(pointer).map(Some) }
    }

    /// Reads some bytes, also of code that is only executable. Those on a page that it does not have are zeros.
    pub(crate) fn read_mapped<const N: usize>(self, address: u64) -> [u8; N] {
        if let Ok(bytes) = self.read(Pointer::new(address)) {
            return bytes;
        }

        // An aligned word lies on one page.
        let offset = address % size_of::<usize>() as u64;
        let words = (address - offset..=u64::MAX).step_by(size_of::<usize>());
        let mut bytes = words.flat_map(|word| self.read_code(word).unwrap_or(0).to_ne_bytes()).skip(offset as usize);
        std::array::from_fn(|_| bytes.next().unwrap_or(0))
    }

    /// Reads an array, whose length the caller has limited.
    pub(crate) fn read_array<T: Plain>(self, first: Pointer<T>, count: usize) -> Result<Vec<T>, Errno> {
        self.gather(&[Buffer { start: first.cast(), length: count * size_of::<T>() }], count)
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
    pub(crate) fn read_buffers(self, first: Pointer<Buffer>, count: u64) -> Result<Vec<Buffer>, Errno> {
        if count > MAX_BUFFERS { Err(Errno::EINVAL) } else { self.read_array(first, count as usize) }
    }

    /// Reads a path, page by page, since the page after its end need not exist.
    pub(crate) fn read_path(self, pointer: Pointer<Path>) -> Result<PathBuf, Errno> {
        let mut path = Vec::new();
        while path.len() < libc::PATH_MAX as usize {
            let rest = pointer.field(path.len());
            let piece: Vec<u8> = self.read_array(rest, rest_of_page(rest.address()).min(512))?;
            if let Some(end) = piece.iter().position(|byte| *byte == 0) {
                path.extend(&piece[..end]);
                return Ok(OsString::from_vec(path).into());
            }
            path.extend(piece);
        }
        Err(Errno::ENAMETOOLONG)
    }

    pub(crate) fn write<T: Plain>(self, pointer: Pointer<T>, value: &T) -> Result<(), Errno> {
        self.write_array(pointer, std::slice::from_ref(value))
    }

    /// Writes a value, unless its pointer is null.
    pub(crate) fn write_optional<T: Plain>(self, pointer: Pointer<T>, value: &T) -> Result<(), Errno> {
        if pointer.is_null() { Ok(()) } else { self.write(pointer, value) }
    }

    pub(crate) fn write_array<T: Plain>(self, first: Pointer<T>, values: &[T]) -> Result<(), Errno> {
        self.scatter(&[Buffer { start: first.cast(), length: size_of_val(values) }], bytes_of(values))
    }

    /// Writes bytes to the beginning of some buffers, which have room for them.
    pub(crate) fn scatter(self, buffers: &[Buffer], bytes: &[u8]) -> Result<(), Errno> {
        // SAFETY: the bytes are only read.
        unsafe { self.copy(libc::SYS_process_vm_writev, bytes.as_ptr(), bytes.len(), buffers) }
    }

    /// Writes as much of the address of a socket as there is room for, and its whole length, unless it is not wanted.
    pub(crate) fn write_address(self, room: Room, bytes: &[u8]) -> Result<(), Errno> {
        if room.start.is_null() {
            return Ok(());
        }

        let most = usize::try_from(self.read(room.length)?).map_err(|_| Errno::EINVAL)?;
        self.write_array(room.start, &bytes[..bytes.len().min(most)])?;
        self.write(room.length, &(bytes.len() as i32))
    }
}

fn rest_of_page(address: u64) -> usize {
    (SMALLEST_PAGE_BYTES - address % SMALLEST_PAGE_BYTES) as usize
}
