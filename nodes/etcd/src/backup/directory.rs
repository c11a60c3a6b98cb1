//! Tells a directory that `etcdctl snapshot restore` has made from one in which etcd has run.
//!
//! etcd writes its database some time after its log, so the database alone may lack acknowledged writes. The format is
//! that of etcd's package `wal`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use prost::Message;

const LOG_FOLDER: &str = "member/wal";
const FIRST_SEGMENT: &str = "0000000000000000-0000000000000000.wal";
/// A restore writes only the members, so the first election comes well within this many bytes.
const START_BYTES: u64 = 1 << 20;
/// The type of a record with the state of Raft.
const STATE: i64 = 3;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
}

#[derive(Message)]
struct HardState {
    #[prost(uint64, tag = "1")]
    term: u64,
}

/// Returns true unless a data directory of etcd has a log that has seen no election.
pub fn has_served(data: &Path) -> io::Result<bool> {
    let folder = data.join(LOG_FOLDER);
    let mut start = Vec::new();

    match File::open(folder.join(FIRST_SEGMENT)) {
        Ok(file) => {
            file.take(START_BYTES).read_to_end(&mut start).map(|_| last_term(&start).is_none_or(|term| term > 1))
        }
        // A long log loses its first segments, and `--wal-dir` puts it elsewhere.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}

fn last_term(mut log: &[u8]) -> Option<u64> {
    let mut term = 0;

    // Each record follows its length, and is padded to eight bytes. The highest byte only repeats the padding.
    while let Some((prefix, rest)) = log.split_first_chunk().filter(|(prefix, _)| **prefix != [0; 8]) {
        let length = usize::try_from(u64::from_le_bytes(*prefix) << 8 >> 8).ok()?;
        let record = Record::decode(rest.get(..length)?).ok()?;
        if record.kind == STATE {
            term = HardState::decode(&record.data[..]).ok()?.term;
        }
        log = rest.get(length.next_multiple_of(8)..)?;
    }
    Some(term)
}
