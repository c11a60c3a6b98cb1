#![doc = include_str!("README.md")]

mod released_paths;

#[doc(inline)]
pub use grudge_core::*;
#[doc(hidden)]
pub use released_paths::*;
