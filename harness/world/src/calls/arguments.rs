//! The arguments of calls: as they lie in the registers, and the types that several handlers take.

use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;

use crate::abi::{Buffer, Fd, Pointer, Room, Timespec, Timeval};
use crate::time;
use crate::tracee::Tracee;

/// One register of a call. Only a table knows what it means.
#[derive(Clone, Copy)]
pub(crate) struct Argument {
    value: u64,
    position: usize,
}

impl Argument {
    pub(super) fn all(values: [u64; 6]) -> [Argument; 6] {
        std::array::from_fn(|position| Argument { value: values[position], position })
    }

    /// Returns an `int`. The kernel ignores the upper half of its register.
    pub(crate) fn int(self) -> i32 {
        self.value as i32
    }

    pub(crate) fn uint(self) -> u32 {
        self.value as u32
    }

    pub(crate) fn long(self) -> i64 {
        self.value.cast_signed()
    }

    pub(crate) fn ulong(self) -> u64 {
        self.value
    }

    pub(crate) fn fd(self) -> Fd {
        Fd(self.int())
    }

    pub(crate) fn pointer<T: ?Sized>(self) -> Pointer<T> {
        Pointer::new(self.value)
    }

    /// Returns the buffer that begins here, and whose length is a `size_t`.
    pub(crate) fn buffer(self, length: Argument) -> Buffer {
        Buffer { start: self.pointer(), length: length.value as usize }
    }

    /// Does the same for a length of 32 bits, such as a `socklen_t`.
    pub(crate) fn short_buffer(self, length: Argument) -> Buffer {
        Buffer { start: self.pointer(), length: length.uint() as usize }
    }

    /// Does the same for a pointer to the length.
    pub(crate) fn room(self, length: Argument) -> Room {
        Room { start: self.pointer(), length: length.pointer() }
    }

    /// Returns the path that counts from the folder with this descriptor.
    pub(crate) fn at(self, path: Argument) -> At {
        At { folder: self.fd(), path: path.pointer() }
    }

    /// Returns a path that counts from the working folder.
    pub(crate) fn path(self) -> At {
        At { folder: Fd::WORKING_FOLDER, path: self.pointer() }
    }

    pub(crate) fn replaceable(self) -> Replaceable {
        Replaceable(self)
    }
}

/// An `int` or a pointer for which a handler can [give the kernel another](super::Call::execute_with), without knowing its position.
#[derive(Clone, Copy)]
pub(crate) struct Replaceable(Argument);

impl Replaceable {
    pub(super) fn value(self) -> i32 {
        self.0.int()
    }

    /// Leaves the upper half of its register, so that the same value is no change.
    pub(super) fn replace_in(self, arguments: &mut [u64; 6], value: i32) {
        let Argument { value: register, position } = self.0;
        arguments[position] = register & !u64::from(u32::MAX) | u64::from(value.cast_unsigned());
    }

    pub(super) fn pointer<T>(self) -> Pointer<T> {
        self.0.pointer()
    }

    pub(super) fn replace_pointer_in<T>(self, arguments: &mut [u64; 6], pointer: Pointer<T>) {
        arguments[self.0.position] = pointer.address();
    }
}

/// The arguments that name a file: a folder, and a path that counts from there.
#[derive(Clone, Copy)]
pub(crate) struct At {
    pub folder: Fd,
    pub path: Pointer<Path>,
}

/// A time limit in one of its forms. There is none if it is negative or null.
#[derive(Clone, Copy)]
pub(crate) enum Timeout {
    Milliseconds(i32),
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "only older calls have this form"))]
    Timeval(Pointer<Timeval>),
    Timespec(Pointer<Timespec>),
}

impl Timeout {
    pub(super) fn read(self, tracee: Tracee) -> Result<Option<Duration>, Errno> {
        match self {
            Timeout::Milliseconds(limit) => Ok(u64::try_from(limit).ok().map(Duration::from_millis)),
            Timeout::Timeval(pointer) => tracee.read_optional(pointer)?.map(time::of_timeval).transpose(),
            Timeout::Timespec(pointer) => tracee.read_optional(pointer)?.map(time::of_timespec).transpose(),
        }
    }

    pub(super) fn write(self, tracee: Tracee, time: Duration) -> Result<(), Errno> {
        match self {
            Timeout::Milliseconds(_) => Ok(()),
            Timeout::Timeval(pointer) => tracee.write_optional(pointer, &time::timeval(time)),
            Timeout::Timespec(pointer) => tracee.write_optional(pointer, &time::timespec(time)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_int_is_the_lower_half_of_its_register() {
        let original = [1, 0xdead_beef_ffff_ff9c, 3, 4, 5, 6];
        let [_, second, ..] = Argument::all(original);
        assert_eq!(second.fd(), Fd::WORKING_FOLDER);

        let mut arguments = original;
        second.replaceable().replace_in(&mut arguments, second.int());
        assert_eq!(arguments, original);

        second.replaceable().replace_in(&mut arguments, 7);
        assert_eq!(arguments, [1, 0xdead_beef_0000_0007, 3, 4, 5, 6]);
    }
}
