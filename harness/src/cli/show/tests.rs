//! Derives the JSON schemas of systems, tests and suites, and holds them to the files that come with grudge.

use std::fs;

use serde_json::{Map, Value, json};

use crate::campaign::suite::file::SuiteFile;
use crate::spec::TestSpec;
use crate::store::bundled::{BundledFile, BundledKind};
use crate::store::schema::{CLIENT_TABLES, assert_current, derive, path};
use crate::system::System;

fn system_schema() -> Value {
    let mut schema = with_client_tables(derive::<System>());
    allow_like(&mut schema);
    schema
}

fn test_schema() -> Value {
    let mut schema = with_client_tables(derive::<TestSpec>());
    allow_like(&mut schema["definitions"]["System"]);

    // This key becomes a part of the system before the test is read.
    schema["properties"]["client"] = schema["definitions"]["System"]["properties"]["client"].clone();
    schema
}

fn with_client_tables(mut schema: Value) -> Value {
    let text = fs::read_to_string(path(CLIENT_TABLES)).expect("the file can be read");
    let tables: Map<String, Value> = serde_json::from_str(&text).expect("it is JSON");
    assert!(!tables.is_empty(), "{CLIENT_TABLES} is empty: let the tests of the workloads write it first");

    for (name, table) in tables {
        assert!(schema["definitions"].get(&name).is_none(), "two types are called {name}");
        schema["definitions"][name] = table;
    }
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
fn the_schemas_of_systems_tests_and_suites_are_current() {
    assert_current("harness/schemas/system.schema.json", &system_schema());
    assert_current("harness/schemas/test.schema.json", &test_schema());
    assert_current("harness/schemas/suite.schema.json", &derive::<SuiteFile>());
}

#[test]
fn every_bundled_file_fits_its_schema() {
    let system = system_schema();
    let test = test_schema();
    let suite = derive::<SuiteFile>();

    for file in BundledFile::all() {
        let schema = match file.kind {
            BundledKind::System => &system,
            BundledKind::Script | BundledKind::Row | BundledKind::Planted => &test,
            BundledKind::Suite => &suite,
            BundledKind::Client | BundledKind::Program => continue,
        };
        assert_eq!(check(file.text, schema), Ok(()), "{}", file.path());
    }
}

#[test]
fn aliases_and_short_forms_fit_the_schema() {
    let schema = test_schema();
    for lines in [
        "system = { like = 'raft', maelstrom.topology = 'tree' }",
        "system = { like = 'zab', parameters.voters = 3 }",
        "system = 'raft'\nconsistency = 'strong-serializable'\nclient = ['./client']",
        "system = 'raft'\nscript = [{ fault.stop = 'one' }, { fault.stop = { targets = 'one', signal = 'INT' } }]",
        "system = 'raft'\nscript = [{ fault.disk = { targets = 'one', trouble.slow = '1s' } }]",
    ] {
        assert_eq!(check(lines, &schema), Ok(()), "{lines}");
    }
}

#[test]
fn wrong_keys_and_values_do_not_fit_the_schema() {
    let schema = test_schema();
    for lines in [
        "nodes = 3",
        "system = 'raft'\nnode = 3",
        "system = 'raft'\nnodes = 'three'",
        "system = 'raft'\nscript = [{ fault.kil = 'one' }]",
        "system = 'raft'\nscript = [{ fault.kill = 'anyone' }]",
        "system = { like = 'raft', leader = { is = 1, requests = 'GET /' } }",
    ] {
        assert!(check(lines, &schema).is_err(), "{lines}");
    }
}

fn check(text: &str, schema: &Value) -> Result<(), String> {
    fit(&toml::from_str(text).expect("it is TOML"), schema, schema)
}

/// Checks the keys, types and words of a value. The limits of numbers are left to the types.
fn fit(value: &Value, schema: &Value, root: &Value) -> Result<(), String> {
    let list = |keyword: &str| schema[keyword].as_array().map(Vec::as_slice).unwrap_or_default();

    if let Some(reference) = schema["$ref"].as_str() {
        return fit(value, root.pointer(&reference[1..]).expect(reference), root);
    }
    for part in list("allOf") {
        fit(value, part, root)?;
    }
    for forms in [list("anyOf"), list("oneOf")] {
        let refusals: Vec<String> = forms.iter().filter_map(|form| fit(value, form, root).err()).collect();
        if !forms.is_empty() && refusals.len() == forms.len() {
            return Err(refusals.join("; "));
        }
    }

    let is_of_type = |name: &Value| is_a(value, name.as_str().unwrap_or_default());
    let has_type = schema.get("type").is_none_or(|name| is_of_type(name) || list("type").iter().any(is_of_type));
    let is_listed = list("enum").is_empty() || list("enum").contains(value);
    if *schema == false || !has_type || !is_listed || schema.get("const").is_some_and(|only| only != value) {
        return Err(format!("{value} is not allowed"));
    }

    for item in value.as_array().into_iter().flatten() {
        fit(item, &schema["items"], root)?;
    }

    let Some(table) = value.as_object() else { return Ok(()) };
    for (key, entry) in table {
        let described = schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]);
        fit(entry, described, root).map_err(|why| format!("`{key}`: {why}"))?;
    }
    match list("required").iter().filter_map(Value::as_str).find(|key| !table.contains_key(*key)) {
        Some(key) => Err(format!("`{key}` is missing")),
        None => Ok(()),
    }
}

fn is_a(value: &Value, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && !number.is_f64()),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}
