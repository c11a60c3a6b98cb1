//! The tables of keys. A page chooses the keys of a table and their order. Their meanings come from the JSON schemas, and
//! so from the comments of the types that read the files.
//!
//! `<!-- keys:system.NodeRole -->` before a table names a schema and one of its definitions, or only a schema. With
//! `except-options` after that, the options of `grudge test` need no row.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use grudge_testing::generated::{assert_current, with_tables};
use serde_json::{Map, Value};

use super::{page, path};

/// The type that has the options of `grudge test`.
const OPTIONS: &str = "suite.Overrides";

#[test]
fn the_tables_of_keys_are_current_and_complete() {
    let mut listed = BTreeMap::<String, BTreeSet<String>>::new();

    for name in pages_with_tables() {
        let new = with_tables(&page(&name), |marker, table| {
            let (of_type, remark) = parse(marker)?;
            let keys = listed.entry(of_type.to_owned()).or_default();
            if remark == Some("except-options") {
                keys.extend(properties(OPTIONS).keys().cloned());
            }

            keys.extend(first_cells(table).map(|cell| key(cell).to_owned()));
            Some(regenerated(table, of_type))
        });
        assert_current(&path(&name), &new);
    }

    assert!(listed.contains_key("system"), "the keys of a system have no table");
    for (of_type, keys) in listed {
        let properties = properties(&of_type);
        let missing = Vec::from_iter(properties.keys().filter(|key| !keys.contains(*key)));
        assert!(missing.is_empty(), "no table after `<!-- keys:{of_type} -->` has a row for {missing:?}");
    }
}

fn pages_with_tables() -> impl Iterator<Item = String> {
    let entries = fs::read_dir(path("")).expect("the manual can be read").flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| name.ends_with(".md") && page(name).contains("<!-- keys:"))
}

/// Returns the type that a comment names, and the word after it.
fn parse(marker: &str) -> Option<(&str, Option<&str>)> {
    let mut words = marker.strip_prefix("keys:")?.split(' ');
    Some((words.next()?, words.next()))
}

/// Returns the keys of a type, each with its schema.
fn properties(of_type: &str) -> Map<String, Value> {
    let (file, definition) = of_type.split_once('.').map_or((of_type, None), |(file, name)| (file, Some(name)));
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("schemas/{file}.schema.json"));
    let schema: Value = serde_json::from_slice(&fs::read(file).expect(of_type)).expect("a schema is JSON");

    let described = definition.map_or(&schema, |name| &schema["definitions"][name]);
    described["properties"].as_object().unwrap_or_else(|| panic!("`{of_type}` has no keys")).clone()
}

fn first_cells(table: &str) -> impl Iterator<Item = &str> {
    table.lines().skip(2).map(|row| row.split('|').nth(1).expect(row).trim())
}

fn key(cell: &str) -> &str {
    cell.split('`').nth(1).unwrap_or_else(|| panic!("`{cell}` is no key"))
}

fn regenerated(table: &str, of_type: &str) -> String {
    let properties = properties(of_type);
    let row = |cell: &str| {
        let description = properties.get(key(cell)).and_then(|schema| schema["description"].as_str());
        let description = description.unwrap_or_else(|| panic!("`{of_type}` does not describe {cell}"));

        let first_paragraph = description.split("\n\n").next().unwrap_or_default();
        format!("\n| {cell} | {} |", first_paragraph.trim_end_matches('.').replace('\n', " ").replace('|', "\\|"))
    };

    format!("| key | meaning |\n|---|---|{}", String::from_iter(first_cells(table).map(row)))
}
