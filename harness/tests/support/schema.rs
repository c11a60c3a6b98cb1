//! What the unit tests of several crates share that derive JSON schemas. A type is described only in the tests of its own
//! crate, so that no other build compiles `schemars`.
#![allow(dead_code, reason = "no crate uses all of it")]

use std::borrow::Cow;
use std::fs;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use grudge_testing::generated;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The tables of a system's file whose types are those of the workloads. The harness's schemas include them.
pub const CLIENT_TABLES: &str = "workloads/tests/schema/definitions.json";

/// The tables of a suite's file whose types are those of the testbed.
pub const TEST_TABLES: &str = "harness/testbed/tests/schema/definitions.json";

/// Derives the schema of a type, in the draft that editors of TOML understand best.
pub fn derive<T: JsonSchema>() -> Value {
    // A default may be random, as the seed is, and the formats of JSON are not those of these files.
    let tidy = RecursiveTransform(|schema: &mut Schema| {
        schema.remove("default");
        schema.remove("format");
    });
    SchemaSettings::draft07().with_transform(tidy).into_generator().into_root_schema_for::<T>().to_value()
}

/// Returns a path of the repository.
pub fn path(file: &str) -> PathBuf {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    folders.find(|folder| folder.join("Cargo.lock").exists()).expect("the workspace has this file").join(file)
}

/// Asserts that a file of the repository has this schema.
pub fn assert_current(file: &str, schema: &Value) {
    generated::assert_current(&path(file), &format!("{schema:#}\n"));
}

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

/// Stands for a type that is described by another crate, see [`with_tables`].
pub struct Imported<T>(PhantomData<T>);

impl<T> JsonSchema for Imported<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        short_name::<T>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        Schema::new_ref(format!("#/definitions/{}", short_name::<T>()))
    }
}

/// Adds the definitions that the tests of another crate have written to this file.
pub fn with_tables(mut schema: Value, file: &str) -> Value {
    let text = fs::read_to_string(path(file)).expect("the file can be read");
    let tables: Map<String, Value> = serde_json::from_str(&text).expect("it is JSON");
    assert!(!tables.is_empty(), "{file} is empty: let the tests of its crate write it first");

    for (name, table) in tables {
        assert!(schema["definitions"].get(&name).is_none(), "two types are called {name}");
        schema["definitions"][name] = table;
    }
    schema
}

/// Returns the name of a type without its path.
pub fn short_name<T>() -> &'static str {
    std::any::type_name::<T>().rsplit("::").next().unwrap_or_default()
}
