//! Compact JSON values. Unlike the codes of the whole-history check they need no table, which would grow as long as a
//! system is monitored.

use std::fmt;
use std::sync::Arc;

use serde_json::Value;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum CompactValue {
    Natural(u64),
    /// Any other value, as JSON text.
    Other(Arc<str>),
}

impl CompactValue {
    pub(super) fn of(value: &Value) -> CompactValue {
        value.as_u64().map_or_else(|| CompactValue::Other(value.to_string().into()), CompactValue::Natural)
    }

    /// Tells whether this is the compact form of `value`.
    pub(super) fn is(&self, value: &Value) -> bool {
        match self {
            CompactValue::Natural(natural) => value.as_u64() == Some(*natural),
            CompactValue::Other(_) => value.as_u64().is_none() && *self == CompactValue::of(value),
        }
    }

    /// Formats a key for an explanation: text without quotes.
    pub(super) fn name(&self) -> String {
        let text = self.to_string();
        serde_json::from_str::<String>(&text).unwrap_or(text)
    }
}

impl fmt::Display for CompactValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CompactValue::Natural(natural) => write!(f, "{natural}"),
            CompactValue::Other(text) => f.write_str(text),
        }
    }
}
