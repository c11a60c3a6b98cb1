//! The bound on what one request reads.

use grudge_nodes_core::service::HttpResponse;
use serde_json::Value;

/// Maximum number of bytes that one request reads.
const MAX_READ_BYTES: usize = 32 << 20;
/// The bytes that count for each value of JSON beside its text, so that many small ones are not free.
const VALUE_BYTES: usize = 64;
/// So many tests of a filter cost as much as reading an item once more.
const TESTS_PER_READ: usize = 8;

/// The number of bytes that a request may still read.
#[derive(Debug)]
pub(super) struct Budget(usize);

/// A request has used up its budget.
pub(super) struct TooLarge;

impl Budget {
    pub const FULL: Budget = Budget(MAX_READ_BYTES);
    pub const UNLIMITED: Budget = Budget(usize::MAX);

    /// Returns the budget of a request that applies so many tests to all that it reads.
    pub fn with_tests(tests: usize) -> Budget {
        Budget(MAX_READ_BYTES / (1 + tests / TESTS_PER_READ))
    }

    pub fn spend(&mut self, bytes: usize) -> Result<(), TooLarge> {
        self.0 = self.0.checked_sub(bytes).ok_or(TooLarge)?;
        Ok(())
    }

    /// Pays for a document, and returns it.
    pub fn pay(&mut self, document: Value) -> Result<Value, TooLarge> {
        self.spend(weight(&document)).map(|()| document)
    }
}

/// Returns the bytes that count for a document. Its text is seldom longer.
pub(super) fn weight(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() + weight(field)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    VALUE_BYTES + content
}

impl From<TooLarge> for HttpResponse {
    fn from(TooLarge: TooLarge) -> HttpResponse {
        HttpResponse::text(
            413,
            format!("the request reads more than {MAX_READ_BYTES} bytes, with its filter: ask for less at a time"),
        )
    }
}
