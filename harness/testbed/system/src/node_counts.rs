//! The numbers of nodes that a system supports.

use std::fmt;

use grudge_linux::net::MAX_NODES;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// Numbers of nodes that a system supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NodeCounts {
    /// The default.
    #[serde(default = "default_nodes")]
    pub usual: usize,
    /// The largest number.
    #[serde(default = "max_nodes")]
    pub most: usize,
}

impl Default for NodeCounts {
    fn default() -> NodeCounts {
        NodeCounts { usual: default_nodes(), most: max_nodes() }
    }
}

fn default_nodes() -> usize {
    5
}

fn max_nodes() -> usize {
    MAX_NODES
}

/// Reads their table, or a number that stands for `usual`.
pub(super) fn number_or_table<'de, D: Deserializer<'de>>(deserializer: D) -> Result<NodeCounts, D::Error> {
    deserializer.deserialize_any(NumberOrTable)
}

struct NumberOrTable;

impl<'de> Visitor<'de> for NumberOrTable {
    type Value = NodeCounts;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number such as 3, or a table such as { usual = 3, most = 5 }")
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<NodeCounts, E> {
        let usual = usize::try_from(number).map_err(|_| E::invalid_value(Unexpected::Unsigned(number), &self))?;
        Ok(NodeCounts { usual, ..NodeCounts::default() })
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<NodeCounts, E> {
        let number = u64::try_from(number).map_err(|_| E::invalid_value(Unexpected::Signed(number), &self))?;
        self.visit_u64(number)
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<NodeCounts, A::Error> {
        NodeCounts::deserialize(MapAccessDeserializer::new(table))
    }
}
