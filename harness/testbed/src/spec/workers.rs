//! A number of workers as users write it.

use std::str::FromStr;

use serde::Deserialize;

/// A number of workers, which may depend on the size of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "WrittenWorkers")]
pub enum Workers {
    /// So many in all: `10`.
    Total(usize),
    /// So many for each node, as Jepsen writes it: `2n`.
    PerNode(usize),
}

/// A number such as 10, or a text such as "2n" for two clients per node.
#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "`concurrency` is a number of clients such as 10, or \"2n\" for two per node")]
pub(super) enum WrittenWorkers {
    Number(usize),
    Text(String),
}

impl TryFrom<WrittenWorkers> for Workers {
    type Error = &'static str;

    fn try_from(written: WrittenWorkers) -> Result<Workers, Self::Error> {
        match written {
            WrittenWorkers::Number(count) => Ok(Workers::Total(count)),
            WrittenWorkers::Text(text) => text.parse(),
        }
    }
}

impl Workers {
    /// Returns their number in a cluster of so many nodes.
    pub fn count(self, nodes: usize) -> usize {
        match self {
            Workers::Total(count) => count,
            Workers::PerNode(count) => count.saturating_mul(nodes),
        }
    }
}

impl FromStr for Workers {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Workers, Self::Err> {
        let workers = match text.strip_suffix('n') {
            Some(count) => count.parse().map(Workers::PerNode),
            None => text.parse().map(Workers::Total),
        };
        workers.map_err(|_| "expected a number such as 10 or 2n")
    }
}
