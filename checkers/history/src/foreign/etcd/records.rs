//! The records of a file, as far as they are needed. Members that determine the effect of a request are required, so
//! that a file of another version is an error and not misread.

use serde::{Deserialize, Deserializer};
use serde_json::Value;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "struct Record")]
pub(super) struct EtcdRecord {
    pub(super) client_id: u64,
    pub(super) input: Request,
    pub(super) call: u64,
    pub(super) output: Response,
    #[serde(rename = "Return")]
    pub(super) end: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Request {
    pub(super) r#type: Type,
    pub(super) range: Option<Range>,
    pub(super) txn: Option<Txn>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Type {
    Range,
    Txn,
    LeaseGrant,
    LeaseRevoke,
    Defragment,
    Compact,
}

/// One key, or all from `start` to `end` if that is not empty.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Range {
    pub(super) start: String,
    #[serde(default)]
    pub(super) end: String,
    #[serde(default)]
    pub(super) keys_only: bool,
    #[serde(default)]
    pub(super) revision: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Txn {
    #[serde(default, deserialize_with = "list")]
    pub(super) conditions: Vec<Condition>,
    #[serde(deserialize_with = "list")]
    pub(super) operations_on_success: Vec<EtcdOperation>,
    #[serde(default, deserialize_with = "list")]
    pub(super) operations_on_failure: Vec<EtcdOperation>,
}

/// A condition on the revision of a key's last write, or on the number of its writes since it was created. Both are 0
/// if the key must be absent.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Condition {
    pub(super) key: String,
    #[serde(default)]
    pub(super) expected_revision: i64,
    #[serde(default)]
    pub(super) expected_version: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "struct Operation")]
pub(super) struct EtcdOperation {
    pub(super) r#type: EtcdStep,
    pub(super) range: Range,
    pub(super) put: Put,
    pub(super) delete: Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(expecting = "enum Step")]
pub(super) enum EtcdStep {
    #[serde(rename = "range-operation")]
    Range,
    #[serde(rename = "put-operation")]
    Put,
    #[serde(rename = "delete-operation")]
    Delete,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Put {
    pub(super) key: String,
    pub(super) value: Stored,
    #[serde(default, rename = "LeaseID")]
    pub(super) lease: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Delete {
    pub(super) key: String,
}

/// A value, or the hash of a long one.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Stored {
    value: String,
    hash: u32,
}

/// The length in bytes from which values are hashed.
const MIN_HASHED: usize = 20;

impl Stored {
    /// Returns the value, or the hash of a long one as a number, which differs from every text. Some requests contain a
    /// long value in full, and their responses only its hash.
    pub(super) fn datum(&self) -> Value {
        match self.hash {
            0 if self.value.len() < MIN_HASHED => self.value.clone().into(),
            0 => fnv(self.value.as_bytes()).into(),
            hash => hash.into(),
        }
    }
}

/// Hashes with the 32-bit FNV-1a.
fn fnv(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Response {
    pub(super) txn: Option<TxnResponse>,
    pub(super) range: Option<EtcdResult>,
    /// The store's revision at that time.
    #[serde(default)]
    pub(super) revision: i64,
    /// True if the request has happened although it has no response.
    #[serde(default)]
    pub(super) persisted: bool,
    #[serde(default)]
    pub(super) persisted_revision: i64,
    #[serde(rename = "member-id", default)]
    pub(super) member: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TxnResponse {
    /// True if a condition did not hold.
    #[serde(default)]
    pub(super) failure: bool,
    #[serde(default, deserialize_with = "list")]
    pub(super) results: Vec<EtcdResult>,
}

/// The pairs that an operation found, or the number of keys that it deleted.
#[derive(Deserialize)]
#[serde(expecting = "struct Found")]
pub(super) struct EtcdResult {
    #[serde(rename = "KVs", default, deserialize_with = "some_list")]
    pub(super) pairs: Option<Vec<Pair>>,
    #[serde(rename = "Deleted", default)]
    pub(super) deleted: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Pair {
    pub(super) key: String,
    #[serde(default)]
    pub(super) value: Stored,
    #[serde(default)]
    pub(super) mod_revision: i64,
}

/// Deserializes a list. Go may write an empty one as `null`.
fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

fn some_list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<Vec<T>>, D::Error> {
    list(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    #[test]
    fn hashes_are_those_of_go() {
        assert_eq!([super::fnv(b""), super::fnv(b"a"), super::fnv(b"foobar")], [0x811c_9dc5, 0xe40c_292c, 0xbf9c_f968]);
    }
}
