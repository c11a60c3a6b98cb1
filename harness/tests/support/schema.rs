//! What the unit tests of several crates share that derive JSON schemas. Only tests compile `schemars`.
#![allow(dead_code, reason = "no crate uses all of it")]

#[path = "../../testbed/store/src/schema/words.rs"]
pub mod words;

use std::fs;
use std::path::{Path, PathBuf};

use grudge_testing::generated;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value};

/// The tables of a system's file whose types are those of the workloads. The harness's schemas include them.
pub const CLIENT_TABLES: &str = "workloads/tests/schema/definitions.json";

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
