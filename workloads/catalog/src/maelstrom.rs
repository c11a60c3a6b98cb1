//! The workloads of [Maelstrom](https://github.com/jepsen-io/maelstrom), as a system file chooses and tunes them.

use grudge_checkers_core::transactions::isolation::Isolation;
use serde::{Deserialize, Serialize};

/// All of them.
pub const WORKLOADS: &[&str] = &[
    "echo",
    "unique-ids",
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "lin-kv",
    "txn-list-append",
    "txn-rw-register",
    "kafka",
];

/// Returns true if a workload ends with reads in Maelstrom, too. Only those demand there that nodes recover.
#[must_use]
pub fn has_final_reads(workload: &str) -> bool {
    ["broadcast", "g-set", "g-counter", "pn-counter", "kafka"].contains(&workload)
}

/// Returns true if a workload spreads elements to all nodes, so that their stable latency can be measured.
#[must_use]
pub fn has_stable_latency(workload: &str) -> bool {
    ["broadcast", "g-set"].contains(&workload)
}

/// The choices of a test about these workloads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct LoadOptions {
    /// The share of operations that must succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub availability: Option<Share>,
    /// The levels that transactions have to satisfy; strict serializability if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub consistency_models: Vec<Isolation>,
    /// The most steps of a transaction; 4 if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_txn_length: Option<std::num::NonZeroU16>,
    /// The number of writes after which a key is left; 16 if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_writes_per_key: Option<std::num::NonZeroU32>,
    /// Set if clients make no requests, so that the nodes can be watched alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idle: bool,
}

impl LoadOptions {
    /// Returns the number of writes after which a key is left.
    #[must_use]
    pub fn writes_per_key(&self) -> u64 {
        self.max_writes_per_key.map_or(16, |count| count.get().into())
    }
}

/// A number from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "f64"))]
#[serde(try_from = "f64")]
pub struct Share(f64);

// It is never NaN.
impl Eq for Share {}
impl Eq for LoadOptions {}

impl From<Share> for f64 {
    fn from(Share(share): Share) -> f64 {
        share
    }
}

impl TryFrom<f64> for Share {
    type Error = &'static str;

    fn try_from(share: f64) -> Result<Share, Self::Error> {
        if (0.0..=1.0).contains(&share) { Ok(Share(share)) } else { Err("expected a number from 0 to 1") }
    }
}
