//! Backups in the format of `etcdctl snapshot save`: etcd's database, followed by its SHA-256.
//!
//! So etcd's tools can inspect and restore a backup of this store, and this store can begin with one of etcd's. The
//! buckets are those of etcd's packages `mvcc` and `lease`.

mod bolt;
mod directory;

use std::io::{self, Write};

use grudge_nodes_core::replica::replicated_log::Position;
use grudge_nodes_raft::kv::api::KvPair;
use grudge_nodes_raft::kv::{KvState, Revision, StateBuilder, StoredVersion};
use prost::Message;
use sha2::{Digest, Sha256};

use self::bolt::{BoltReader, BoltWriter, Layout, Pair};
pub use self::directory::has_served;
use super::api::mvccpb::KeyValue;
use super::convert::key_value;

/// The bucket of all versions, by revision.
const KEYS: &str = "key";
const LEASES: &str = "lease";
const META: &str = "meta";
const AUTH: &str = "auth";
/// The buckets that etcd has beside those with the data.
const EMPTY_BUCKETS: [&str; 7] = ["alarm", AUTH, "authRoles", "authUsers", "cluster", "members", "members_removed"];
/// The keys with the revision of the last compaction in [`META`], in order.
const COMPACTION_KEYS: [&str; 2] = ["finishedCompactRev", "scheduledCompactRev"];
/// The key in [`META`] with the index and the term that the log had reached. etcd ignores it.
const POSITION_KEY: &str = "zGrudgePosition";
/// The last byte of the revision of a deletion.
const TOMBSTONE: u8 = b't';
/// The length of the checksum. A database without one is a multiple of [`SECTOR_BYTES`] long.
const CHECKSUM_BYTES: usize = 32;
const SECTOR_BYTES: usize = 512;

/// A lease, as etcd stores it.
#[derive(Message)]
struct StoredLease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
}

/// A file from which no state can be restored.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// The checksum at its end does not match its contents.
    #[error("its checksum is wrong, so it is damaged")]
    Checksum,
    /// It is not a database of etcd, or its contents cannot be decoded.
    #[error("it is damaged, or was not written by `etcdctl snapshot save`")]
    Malformed,
    /// It comes from a cluster in which authentication was enabled.
    #[error("it has authentication enabled, which this store does not support: run `etcdctl auth disable` first")]
    Authentication,
}

/// A backup that is ready to be written.
pub(crate) struct Backup<'a> {
    state: &'a KvState,
    position: Position,
    /// All versions, by revision.
    versions: Vec<StoredVersion>,
    layout: Layout,
}

impl Backup<'_> {
    pub(crate) fn of(state: &KvState, position: Position) -> Backup<'_> {
        let mut versions: Vec<StoredVersion> = state.versions().collect();
        versions.sort_unstable_by_key(|version| version.at);

        let mut backup = Backup { state, position, versions, layout: Layout::default() };
        (_, backup.layout) = backup.write_database(io::sink()).expect("a sink takes everything");
        backup
    }

    /// Returns its length in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.layout.bytes() + CHECKSUM_BYTES as u64
    }

    pub(crate) fn write(&self, out: impl Write) -> io::Result<()> {
        let (Hashing { mut out, hash }, _) = self.write_database(Hashing { out, hash: Sha256::new() })?;
        out.write_all(&hash.finalize())?;
        out.flush()
    }

    fn write_database<W: Write>(&self, out: W) -> io::Result<(W, Layout)> {
        let mut writer = BoltWriter::begin(out, self.layout)?;
        writer.bucket(KEYS, self.versions.iter().map(stored_pair))?;

        let lease = |(id, ttl): (i64, i64)| (id.to_be_bytes().to_vec(), StoredLease { id, ttl }.encode_to_vec());
        let mut leases: Vec<Pair> = self.state.lease_ttls().map(lease).collect();
        leases.sort_unstable();
        writer.bucket(LEASES, leases.into_iter())?;

        let compacted = Revision { main: self.state.compacted(), sub: 0 };
        let compaction = COMPACTION_KEYS.into_iter().filter(|_| compacted.main > 0);
        let position = (POSITION_KEY.into(), format!("{} {}", self.position.index, self.position.term).into());
        writer.bucket(META, compaction.map(|key| (key.into(), encode_revision(compacted))).chain([position]))?;

        EMPTY_BUCKETS.into_iter().try_for_each(|name| writer.bucket(name, std::iter::empty()))?;
        writer.finish()
    }
}

/// Reads a backup, or a database without a checksum, as `etcdctl snapshot restore` leaves it.
pub fn read(mut file: &[u8]) -> Result<KvState, BackupError> {
    if file.len() % SECTOR_BYTES == CHECKSUM_BYTES {
        let checksum;
        (file, checksum) = file.split_at(file.len() - CHECKSUM_BYTES);
        if Sha256::digest(file)[..] != *checksum {
            return Err(BackupError::Checksum);
        }
    }

    let database = BoltReader::open(file).ok_or(BackupError::Malformed)?;
    let auth = database.bucket(AUTH).ok_or(BackupError::Malformed)?;
    if auth.contains(&(b"authEnabled", &[1])) {
        return Err(BackupError::Authentication);
    }
    read_state(&database).ok_or(BackupError::Malformed)
}

/// Returns the position that the log had reached when this store wrote a backup. Other backups have none.
pub fn position(file: &[u8]) -> Option<Position> {
    let meta = BoltReader::open(file)?.bucket(META)?;
    let (_, text) = meta.into_iter().find(|(key, _)| *key == POSITION_KEY.as_bytes())?;
    let (index, term) = str::from_utf8(text).ok()?.split_once(' ')?;

    // A number that no log can have reached would overflow later.
    let number = |text: &str| text.parse().ok().filter(|number| *number < 1 << 47);
    Some(Position { index: number(index)?, term: number(term)? })
}

fn read_state(database: &BoltReader<'_>) -> Option<KvState> {
    let is_compaction = |key: &[u8]| COMPACTION_KEYS.iter().any(|name| name.as_bytes() == key);
    let compactions = database.bucket(META)?.into_iter().filter(|(key, _)| is_compaction(key));
    let compacted = compactions.filter_map(|(_, value)| decode_revision(value)).map(|at| at.main).max().unwrap_or(0);

    // A compaction may have removed the last change, if that was a deletion.
    let keys = database.bucket(KEYS)?;
    let last = keys.last().map_or(Some(1), |(key, _)| Some(decode_revision(key)?.main))?;

    let lease = |(_, value)| StoredLease::decode(value).ok().map(|lease| (lease.id, lease.ttl));
    let leases: Vec<(i64, i64)> = database.bucket(LEASES)?.into_iter().map(lease).collect::<Option<_>>()?;

    let mut builder = StateBuilder::new(last.max(compacted), compacted, leases);
    for (revision, value) in keys {
        let KeyValue { key, create_revision, mod_revision, version, value, lease } = KeyValue::decode(value).ok()?;
        let pair = KvPair { key, value, create_revision, mod_revision, version, lease };
        builder.add(StoredVersion { at: decode_revision(revision)?, pair })?;
    }
    Some(builder.finish())
}

fn stored_pair(StoredVersion { at, pair }: &StoredVersion) -> Pair {
    let mut key = encode_revision(*at);
    if pair.version == 0 {
        key.push(TOMBSTONE);
    }
    (key, key_value(pair.clone()).encode_to_vec())
}

fn encode_revision(Revision { main, sub }: Revision) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat()
}

fn decode_revision(bytes: &[u8]) -> Option<Revision> {
    let main = i64::from_be_bytes(*bytes.first_chunk()?);
    let sub = i64::from_be_bytes(*bytes.get(9..)?.first_chunk()?);
    ((0..i64::MAX / 2).contains(&main) && sub >= 0).then_some(Revision { main, sub })
}

/// Passes bytes on, and hashes them.
struct Hashing<W> {
    out: W,
    hash: Sha256,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.out.write(bytes)?;
        self.hash.update(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
