//! What the unit tests of several crates share that derive JSON schemas. Only tests compile `schemars`.
#![allow(dead_code, reason = "no crate uses all of it")]

#[path = "../../testbed/store/src/schema/words.rs"]
pub mod words;

use std::path::{Path, PathBuf};

use grudge_testing::generated;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde_json::Value;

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
