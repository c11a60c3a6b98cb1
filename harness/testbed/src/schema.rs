//! Derives the JSON schemas of systems and tests.

#[path = "../../tests/support/schema.rs"]
mod support;

use grudge_system::System;
use serde_json::{Value, json};
use support::{assert_current, derive};

use crate::spec::TestSpec;

fn system_schema() -> Value {
    let mut schema = derive::<System>();
    allow_like(&mut schema);
    schema
}

fn test_schema() -> Value {
    let mut schema = derive::<TestSpec>();
    allow_like(&mut schema["definitions"]["System"]);

    // This key becomes a part of the system before the test is read.
    schema["properties"]["client"] = schema["definitions"]["System"]["properties"]["client"].clone();
    schema
}

/// Adds the key `like`, which is replaced before a system is read. With it, any key may be left out, and a parameter
/// may be just a value.
fn allow_like(system: &mut Value) {
    system.as_object_mut().expect("a system is a table").remove("required");

    let about = "A built-in system or a file, which fills in every key that this one leaves out.";
    system["properties"]["like"] = json!({ "description": about, "type": "string" });

    let entry = &mut system["properties"]["parameters"]["additionalProperties"];
    *entry = json!({ "anyOf": [entry.clone(), { "type": ["string", "integer", "boolean"] }] });
}

#[test]
fn the_schemas_of_systems_and_tests_are_current() {
    assert_current("harness/schemas/system.schema.json", &system_schema());
    assert_current("harness/schemas/test.schema.json", &test_schema());
}
