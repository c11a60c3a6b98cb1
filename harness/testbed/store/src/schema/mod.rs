//! What the JSON schemas of files say about the types of other crates, which cannot derive one here.

mod words;

use std::borrow::Cow;
use std::marker::PhantomData;

use grudge_linux::disk::DiskDefect;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;
pub use words::Words;
use words::{short_name, words};

/// Stands for an enum to which a user's program can add names.
pub struct OpenWords<T>(PhantomData<T>);

impl<T: DeserializeOwned> JsonSchema for OpenWords<T> {
    fn schema_name() -> Cow<'static, str> {
        short_name::<T>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        any_text(&words::<T>())
    }
}

/// Lets an editor offer these words, and accept any other.
pub fn any_text(words: &[String]) -> Schema {
    json_schema!({ "anyOf": [{ "type": "string", "enum": words }, { "type": "string" }] })
}

/// Stands for a [`DiskDefect`].
pub struct DiskTrouble;

impl JsonSchema for DiskTrouble {
    fn schema_name() -> Cow<'static, str> {
        "DiskTrouble".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "anyOf": [
            { "type": "string", "enum": words::<DiskDefect>() },
            { "type": "object", "properties": { "slow": { "type": "string" } }, "additionalProperties": false },
        ] })
    }
}

/// A short form, or a long one.
#[derive(JsonSchema)]
#[schemars(untagged, inline)]
pub enum Either<Short, Long> {
    Short(Short),
    Long(Long),
}
