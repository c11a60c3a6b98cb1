//! The choices of a test about the behaviour of its clients.

use std::fmt;
use std::str::FromStr;

use grudge_checkers_core::transactions::isolation::Isolation;
use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The choices of a test about the behaviour of its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ClientOptions {
    /// The level that transactions ask for; serializable if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<SqlIsolation>,
    /// Set if clients make the planted mistake of their recipe.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub misuse: bool,
    /// The least size of a stored value in bytes; a shorter one is padded with blanks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_size: Option<usize>,
    /// Set if operations that only read go to the client's own node, even if that is a standby.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub local_reads: bool,
    /// Set if a client takes its session to another node when its connection is lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
}

/// One of the [`ClientOptions`] that only some clients act on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientOption {
    /// [`ClientOptions::isolation`].
    Isolation,
    /// [`ClientOptions::value_size`].
    ValueSize,
    /// [`ClientOptions::local_reads`].
    LocalReads,
    /// [`ClientOptions::resume`].
    Resume,
}

impl ClientOptions {
    /// The largest size of values. ZooKeeper takes at most 1 MiB in one request, and a transaction has 12 writes.
    pub const MAX_VALUE_SIZE: usize = 80_000;

    /// Encodes a value as JSON of at least the chosen size.
    pub(crate) fn encode(&self, value: &Value) -> String {
        let mut text = value.to_string();
        text.push_str(&" ".repeat(self.value_size.unwrap_or(0).saturating_sub(text.len())));
        text
    }

    /// Returns the data of an object whose name is all that counts.
    pub(crate) fn padding(&self) -> Vec<u8> {
        vec![b' '; self.value_size.unwrap_or(0)]
    }

    /// Returns the room that padding may take in one answer, which has at most a few hundred values.
    pub(crate) fn padding_in_answer(&self) -> u64 {
        256 * self.value_size.unwrap_or(0) as u64
    }
}

/// An isolation level as SQL names it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SqlIsolation {
    /// `READ UNCOMMITTED`.
    ReadUncommitted,
    /// `READ COMMITTED`.
    ReadCommitted,
    /// `REPEATABLE READ`.
    RepeatableRead,
    /// Snapshot isolation, which PostgreSQL and MySQL call `REPEATABLE READ`.
    Snapshot,
    /// `SERIALIZABLE`.
    #[default]
    Serializable,
}

impl SqlIsolation {
    /// Returns the level that a history has to satisfy. Repeatable read is implemented by locks or by snapshots; for
    /// rows that are found by their keys, both give at least snapshot isolation (Berenson et al., "A critique of ANSI
    /// SQL isolation levels", 1995).
    #[must_use]
    pub fn promise(self) -> Isolation {
        match self {
            SqlIsolation::ReadUncommitted => Isolation::ReadUncommitted,
            SqlIsolation::ReadCommitted => Isolation::ReadCommitted,
            SqlIsolation::RepeatableRead | SqlIsolation::Snapshot => Isolation::SnapshotIsolation,
            SqlIsolation::Serializable => Isolation::Serializable,
        }
    }

    /// Returns the level's keywords in SQL.
    pub(super) fn keywords(self) -> String {
        let level = if self == SqlIsolation::Snapshot { SqlIsolation::RepeatableRead } else { self };
        level.to_string().replace('-', " ")
    }
}

impl fmt::Display for SqlIsolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl FromStr for SqlIsolation {
    type Err = serde::de::value::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        SqlIsolation::deserialize(text.into_deserializer())
    }
}
