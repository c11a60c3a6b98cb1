//! Types that can be copied to and from the memory of a program.

use nix::libc;

/// A type that is copied byte by byte.
///
/// # Safety
/// It must have no padding, and every pattern of bits must be a value of it.
pub(crate) unsafe trait Plain: Copy {}

macro_rules! plain {
    ($($Type:ty),*) => {$(
        // SAFETY: it is an integer, or a structure of integers whose padding is declared as fields.
        unsafe impl Plain for $Type {}
    )*};
}

plain!(u8, u16, i32, u32, i64, u64, libc::pollfd);

// SAFETY: an array has nothing between its items.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

pub(crate) fn bytes_of<T: Plain>(values: &[T]) -> &[u8] {
    // SAFETY: a plain type has no padding.
    unsafe { std::slice::from_raw_parts(values.as_ptr().cast(), size_of_val(values)) }
}

/// Reads the value with which some bytes begin, and returns it with the rest. Returns none if they are too few.
pub(crate) fn split_value<T: Plain>(bytes: &[u8]) -> Option<(T, &[u8])> {
    let (first, rest) = bytes.split_at_checked(size_of::<T>())?;

    // SAFETY: there are enough bytes, and any bytes are a plain value.
    Some((unsafe { first.as_ptr().cast::<T>().read_unaligned() }, rest))
}

/// Returns the size of a field, which has to be plain itself.
pub(super) const fn field_size<T: Plain>() -> usize {
    size_of::<T>()
}

/// Defines plain structures with the layout of C. One with padding between its fields is not compiled.
macro_rules! structures {
    ($($(#[$doc:meta])* struct $Name:ident { $($field:ident: $Type:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default)]
        #[repr(C)]
        pub(crate) struct $Name {
            $(pub $field: $Type,)*
        }

        const _: () = assert!(size_of::<$Name>() == 0 $(+ $crate::abi::plain::field_size::<$Type>())*);

        // SAFETY: its fields are plain and fill it, as the assertion shows.
        unsafe impl $crate::abi::Plain for $Name {}
    )*};
}

pub(super) use structures;
