//! Describes an enum by the words that its parser takes.

use std::borrow::Cow;
use std::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;

/// Returns the words that a file may have for an enum, with their aliases. Its parser lists them when it refuses one.
pub fn words<T: DeserializeOwned>() -> Vec<String> {
    let parse = |word: &str| serde_json::from_value::<T>(word.into());
    let refusal = parse("?").err().expect("no name is a question mark").to_string();
    let (_, names) = refusal.split_once("expected").expect("the parser lists the names");

    // A variant with a value is no word.
    names.split('`').skip(1).step_by(2).filter(|name| parse(name).is_ok()).map(str::to_owned).collect()
}

/// Stands for an enum that is one of its [`words`].
pub struct Words<T>(PhantomData<T>);

impl<T: DeserializeOwned> JsonSchema for Words<T> {
    fn schema_name() -> Cow<'static, str> {
        short_name::<T>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "enum": words::<T>() })
    }
}

/// Returns the name of a type without its path.
pub fn short_name<T>() -> &'static str {
    std::any::type_name::<T>().rsplit("::").next().unwrap_or_default()
}
