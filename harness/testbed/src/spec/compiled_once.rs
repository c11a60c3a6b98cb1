//! Reads and writes a large type inside a type of another crate: `#[serde(with = "compiled_once")]`.
//!
//! The code that serde derives is generic, so the outer type's crate would compile all of it again, with that of each
//! system and fault. In an optimized crate, that takes longer than its own code. Here it is compiled only in this one.
//! An error loses its place in the input, so this does not suit files that people write.

use serde::de::Error as _;
use serde::{Deserializer, Serializer};

use super::TestSpec;
use super::exhibit::Exhibit;

/// A type whose serialization is no generic code.
pub trait CompiledOnce: Sized {
    fn erased(&self) -> &dyn erased_serde::Serialize;

    fn from_erased(input: &mut dyn erased_serde::Deserializer<'_>) -> Result<Self, erased_serde::Error>;
}

pub fn serialize<T: CompiledOnce, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    erased_serde::serialize(value.erased(), serializer)
}

pub fn deserialize<'de, T: CompiledOnce, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_erased(&mut <dyn erased_serde::Deserializer>::erase(deserializer)).map_err(D::Error::custom)
}

impl CompiledOnce for TestSpec {
    fn erased(&self) -> &dyn erased_serde::Serialize {
        self
    }

    fn from_erased(input: &mut dyn erased_serde::Deserializer<'_>) -> Result<TestSpec, erased_serde::Error> {
        erased_serde::deserialize(input)
    }
}

impl CompiledOnce for Exhibit {
    fn erased(&self) -> &dyn erased_serde::Serialize {
        self
    }

    fn from_erased(input: &mut dyn erased_serde::Deserializer<'_>) -> Result<Exhibit, erased_serde::Error> {
        erased_serde::deserialize(input)
    }
}
