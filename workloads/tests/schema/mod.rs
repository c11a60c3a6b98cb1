//! The JSON schemas of the tables about clients in a system's file. This is a unit test, which lies beside its file.

#[path = "../../../harness/tests/support/schema.rs"]
mod support;

use crate::client::http::HttpBinding;
use crate::client::{Leader, Login, Tls};
use crate::maelstrom::LoadOptions;

#[test]
fn the_schemas_of_client_tables_are_current() {
    let schema = support::derive::<(HttpBinding, Leader, Login, Tls, LoadOptions)>();
    support::assert_current(support::CLIENT_TABLES, &schema["definitions"]);
}
