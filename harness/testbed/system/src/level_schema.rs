//! What the JSON schemas say about the key `consistency`.

use std::borrow::Cow;

use grudge_checkers_core::transactions::isolation::Isolation;
use grudge_store::schema::any_text;
use schemars::{JsonSchema, Schema, SchemaGenerator};

/// Stands for a level of [`Isolation`], which has Elle's spellings, too.
pub struct Level;

impl JsonSchema for Level {
    fn schema_name() -> Cow<'static, str> {
        "Level".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        any_text(&Vec::from_iter(Isolation::every().map(|level| level.to_string())))
    }
}
