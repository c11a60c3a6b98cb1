//! Derives the JSON schema of suites.

#[path = "../../../tests/support/schema.rs"]
mod support;

use support::{assert_current, derive};

use crate::suite::file::SuiteFile;

#[test]
fn the_schema_of_suites_is_current() {
    assert_current("harness/schemas/suite.schema.json", &derive::<SuiteFile>());
}
