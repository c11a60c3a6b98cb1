//! Systems whose nodes speak Maelstrom's protocol on their standard input and output.

use std::time::Duration;

use clap::ValueEnum;
use grudge_clients::Protocol;
#[cfg(feature = "schema")]
use grudge_store::schema;
use grudge_workloads_catalog::maelstrom::{LoadOptions, WORKLOADS, has_stable_latency};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

use super::{Mistake, System};

/// The table `[maelstrom]` of a system file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct MaelstromOptions {
    /// The mean latency of a message in milliseconds. Those of clients have none.
    pub latency: u32,
    /// The distribution of that latency.
    pub latency_dist: LatencyDistribution,
    /// The neighbours that the workload `broadcast` suggests to each node.
    #[cfg_attr(feature = "schema", schemars(with = "schema::Words<Topology>"))]
    pub topology: Topology,
    /// Set if the program knows the nodes as `n0`, `n1`, …, and so the last node as `n0`.
    pub from_zero: bool,
    /// The choices about the workload.
    pub load: LoadOptions,
    /// The limits that a run must keep to.
    #[serde(skip_serializing_if = "Limits::are_absent")]
    pub limits: Limits,
}

/// The highest figures that a test allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Limits {
    /// The messages between servers for each operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub msgs_per_op: Option<Limit>,
    /// The median stable latency of the elements of a set, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub median_latency: Option<Limit>,
    /// The longest of those latencies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Limit>,
}

impl Limits {
    fn are_absent(&self) -> bool {
        *self == Limits::default()
    }
}

/// A finite number that is not negative.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "f64"))]
#[serde(try_from = "f64")]
pub struct Limit(f64);

// It is never NaN.
impl Eq for Limit {}

impl TryFrom<f64> for Limit {
    type Error = &'static str;

    fn try_from(limit: f64) -> Result<Limit, Self::Error> {
        if limit.is_finite() && limit >= 0.0 { Ok(Limit(limit)) } else { Err("expected a number that is not negative") }
    }
}

impl From<Limit> for f64 {
    fn from(Limit(limit): Limit) -> f64 {
        limit
    }
}

/// The distribution of the latency of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum LatencyDistribution {
    /// Always the mean
    #[default]
    Constant,
    /// From 0 to twice the mean
    Uniform,
    /// Mostly short, and sometimes long
    Exponential,
}

impl LatencyDistribution {
    /// Draws a time that has this mean.
    pub fn draw(self, mean: Duration, rng: &mut impl Rng) -> Duration {
        let factor = match self {
            LatencyDistribution::Constant => 1.0,
            LatencyDistribution::Uniform => rng.random_range(0.0..2.0),
            LatencyDistribution::Exponential => -f64::ln_1p(-rng.random_range(0.0..1.0)),
        };
        mean.mul_f64(factor)
    }

    pub fn is_constant(&self) -> bool {
        *self == LatencyDistribution::Constant
    }
}

/// The shape in which nodes are neighbours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Topology {
    /// A square, with up to four neighbours each
    #[default]
    Grid,
    /// One after the other
    Line,
    /// All with all
    Total,
    /// A tree in which each node has two children
    #[serde(alias = "tree")]
    #[value(alias = "tree")]
    Tree2,
    /// With three children
    Tree3,
    /// With four children
    Tree4,
}

impl Topology {
    /// Returns the neighbours of one of `count` nodes, in the order in which Maelstrom lists them.
    pub fn neighbours(self, node: usize, count: usize) -> Vec<usize> {
        let tree = |width: usize| {
            let parent = node.checked_sub(1).map(|before| before / width);
            [parent].into_iter().chain((1..=width).map(|child| Some(node * width + child))).collect()
        };

        let candidates: Vec<Option<usize>> = match self {
            Topology::Grid => {
                let side = (1..).find(|side| side * side >= count).unwrap_or(1);
                let column = node % side;
                let right = (column + 1 < side).then_some(node + 1);
                vec![Some(node + side), node.checked_sub(side), right, (column > 0).then(|| node - 1)]
            }
            Topology::Line => vec![node.checked_sub(1), Some(node + 1)],
            Topology::Total => (0..count).map(Some).collect(),
            Topology::Tree2 => tree(2),
            Topology::Tree3 => tree(3),
            Topology::Tree4 => tree(4),
        };
        candidates.into_iter().flatten().filter(|other| *other < count && *other != node).collect()
    }
}

impl System {
    /// Returns true if the harness carries the messages of its nodes.
    pub fn is_maelstrom(&self) -> bool {
        self.protocol == Some(Protocol::Maelstrom)
    }

    /// Checks that it has what Maelstrom's protocol needs, and nothing that would write to a node's standard output.
    pub fn check_maelstrom(&self) -> Result<(), Mistake> {
        let has_workload = self.workload.as_deref().is_some_and(|name| WORKLOADS.contains(&name));
        let limits = self.maelstrom.as_ref().map(|options| options.limits).unwrap_or_default();
        let limits_latency = limits.median_latency.or(limits.latency).is_some();

        match self.is_maelstrom() {
            false if self.maelstrom.is_some() => {
                Err(Mistake::new(&["maelstrom"], "`[maelstrom]` needs `protocol = \"maelstrom\"`"))
            }
            true if !has_workload => {
                let sentence = format!("a Maelstrom node needs its `workload`, one of {}", WORKLOADS.join(", "));
                Err(Mistake::new(&["workload", "protocol"], sentence))
            }
            true if !(self.beside.is_empty() && self.logs.is_empty() && self.client.is_empty()) => {
                let sentence = "a Maelstrom node can have none of `beside`, `logs` and `client`";
                Err(Mistake::new(&["beside", "logs", "client"], sentence))
            }
            true if limits_latency && !self.workload.as_deref().is_some_and(has_stable_latency) => {
                let sentence = "only `broadcast` and `g-set` have a latency that can be limited";
                Err(Mistake::new(&["maelstrom"], sentence).in_entry(&"limits"))
            }
            _ => Ok(()),
        }
    }

    /// Returns true if its nodes can run as plain processes: they talk through pipes, and need no machine of their own.
    pub fn can_run_bare(&self) -> bool {
        self.is_maelstrom() && !self.has_images() && self.user.is_none() && self.files.is_empty()
    }

    /// Checks that its nodes talk over their network, which a fault is about to disturb.
    pub fn check_uses_packets(&self) -> Result<(), String> {
        match self.is_maelstrom() {
            true => Err("Maelstrom's nodes send no packets; the fault `messages` drops and delays theirs".to_owned()),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_those_of_maelstrom() {
        let all =
            |topology: Topology, count| (0..count).map(|node| topology.neighbours(node, count)).collect::<Vec<_>>();
        assert_eq!(all(Topology::Grid, 5), [vec![3, 1], vec![4, 2, 0], vec![1], vec![0, 4], vec![1, 3]]);
        assert_eq!(all(Topology::Line, 3), [vec![1], vec![0, 2], vec![1]]);
        assert_eq!(all(Topology::Tree3, 5), [vec![1, 2, 3], vec![0, 4], vec![0], vec![0], vec![1]]);
        assert_eq!(all(Topology::Total, 2), [[1], [0]]);
    }
}
