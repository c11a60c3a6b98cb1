//! Holds the JSON schemas to the files that come with grudge.

use grudge_testbed::store::bundled::{BundledFile, BundledKind};
use grudge_testbed::store::file_kind::FileKind;
use serde_json::Value;

fn schema_of(kind: &str) -> Value {
    let schemas = FileKind::ALL.map(FileKind::schema_file);
    let (_, text) = schemas.iter().find(|(name, _)| name.starts_with(kind)).expect("there is such a schema");
    serde_json::from_str(text).expect("it is JSON")
}

#[test]
fn every_bundled_file_fits_its_schema() {
    let system = schema_of("system");
    let test = schema_of("test");
    let suite = schema_of("suite");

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
    let schema = schema_of("test");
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
    let schema = schema_of("test");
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
