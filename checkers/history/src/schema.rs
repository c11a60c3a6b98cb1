//! The fields that all formats have in common.

/// The columns of the schema, in their order.
pub const COLUMNS: [&str; 10] = ["index", "time", "process", "type", "f", "key", "value", "node", "error", "version"];
