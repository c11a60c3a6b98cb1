//! What the JSON schemas of files say about the types of other crates, which cannot derive one here.
#![allow(dead_code, reason = "these types only stand for others, and have no values")]

#[path = "../../../tests/support/schema.rs"]
mod support;

use std::borrow::Cow;
use std::marker::PhantomData;

use grudge_checkers::transactions::Isolation;
use grudge_linux::disk::DiskDefect;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;
pub(crate) use support::{CLIENT_TABLES, Imported, TEST_TABLES, Words, assert_current, derive, with_tables};
use support::{short_name, words};

/// Stands for an enum to which a user's program can add names.
pub(crate) struct OpenWords<T>(PhantomData<T>);

impl<T: DeserializeOwned> JsonSchema for OpenWords<T> {
    fn schema_name() -> Cow<'static, str> {
        short_name::<T>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        any_text(&words::<T>())
    }
}

/// Stands for a level of [`Isolation`], which has Elle's spellings, too.
pub(crate) struct Level;

impl JsonSchema for Level {
    fn schema_name() -> Cow<'static, str> {
        "Level".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        any_text(&Vec::from_iter(Isolation::every().map(|level| level.to_string())))
    }
}

/// Lets an editor offer these words, and accept any other.
fn any_text(words: &[String]) -> Schema {
    json_schema!({ "anyOf": [{ "type": "string", "enum": words }, { "type": "string" }] })
}

/// Stands for a [`DiskDefect`].
pub(crate) struct DiskTrouble;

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
pub(crate) enum Either<Short, Long> {
    Short(Short),
    Long(Long),
}
