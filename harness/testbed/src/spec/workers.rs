//! A number of workers as the command line has it.

use std::str::FromStr;

/// A number of workers, which may depend on the size of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workers {
    /// So many in all: `10`.
    Total(usize),
    /// So many for each node, as Jepsen writes it: `2n`.
    PerNode(usize),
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
