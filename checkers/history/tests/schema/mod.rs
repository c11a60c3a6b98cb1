//! The JSON schema of a mapping. These are unit tests, which lie here since the library itself opens no file.

#[path = "../../../../harness/tests/support/schema.rs"]
mod support;

pub(crate) use support::words::Words;

use crate::log::Mapping;

#[test]
fn the_schema_of_mappings_is_current() {
    support::assert_current("harness/schemas/mapping.schema.json", &support::derive::<Mapping>());
}

#[test]
fn the_schema_of_mappings_has_the_fields_and_the_aliases() {
    let schema = support::derive::<Mapping>().to_string();
    for word in ["\"snapshot\"", "\"us\"", "\"µs\""] {
        assert!(schema.contains(word), "{word}: {schema}");
    }
}
