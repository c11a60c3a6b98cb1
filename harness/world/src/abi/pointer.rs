//! The values by which a program names its memory and its files.

use std::fmt;
use std::marker::PhantomData;

use nix::libc;

use super::Plain;

/// The number of a descriptor of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Fd(pub i32);

impl Fd {
    /// Stands for the working folder.
    pub(crate) const WORKING_FOLDER: Fd = Fd(libc::AT_FDCWD);
}

impl fmt::Display for Fd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The address of a `T` in the memory of a program. There need not be anything.
#[repr(transparent)]
pub(crate) struct Pointer<T: ?Sized>(u64, PhantomData<*const T>);

// SAFETY: it is one word.
unsafe impl<T: ?Sized> Plain for Pointer<T> {}

impl<T: ?Sized> Pointer<T> {
    pub(crate) const NULL: Pointer<T> = Pointer::new(0);

    pub(crate) const fn new(address: u64) -> Pointer<T> {
        Pointer(address, PhantomData)
    }

    pub(crate) fn address(self) -> u64 {
        self.0
    }

    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    /// Returns the pointer to the field with this offset.
    pub(crate) fn field<F>(self, offset: usize) -> Pointer<F> {
        Pointer::new(self.0.wrapping_add(offset as u64))
    }

    pub(crate) fn cast<U>(self) -> Pointer<U> {
        Pointer::new(self.0)
    }
}

// Derived implementations would ask the same of `T`.
impl<T: ?Sized> Copy for Pointer<T> {}

impl<T: ?Sized> Clone for Pointer<T> {
    fn clone(&self) -> Pointer<T> {
        *self
    }
}

impl<T: ?Sized> Default for Pointer<T> {
    fn default() -> Pointer<T> {
        Pointer::NULL
    }
}

/// A range of a program's memory: a `struct iovec`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Buffer {
    pub start: Pointer<u8>,
    pub length: usize,
}

// SAFETY: it is two words.
unsafe impl Plain for Buffer {}

impl Buffer {
    /// Returns the part of some buffers that follows their first `skipped` bytes.
    pub(crate) fn after(buffers: &[Buffer], mut skipped: usize) -> Vec<Buffer> {
        let mut rest = Vec::new();
        for Buffer { start, length } in buffers.iter().copied() {
            let taken = skipped.min(length);
            skipped -= taken;
            rest.push(Buffer { start: start.field(taken), length: length - taken });
        }
        rest
    }

    pub(crate) fn total(buffers: &[Buffer]) -> usize {
        buffers.iter().fold(0, |sum: usize, buffer| sum.saturating_add(buffer.length))
    }
}

/// A buffer whose length lies in memory, too, so that a call on a socket can replace it by the length of its answer.
#[derive(Clone, Copy, Default)]
pub(crate) struct Room {
    pub start: Pointer<u8>,
    pub length: Pointer<i32>,
}
