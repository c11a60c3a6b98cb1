//! The start of a key-value store from a backup.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context, bail, ensure};

use crate::frontends::etcd::backup;
use crate::replica::replicated_log::{ReplicatedLog, mix};
use crate::storage::wal::{self, Wal};
use crate::stores::kv::KvReplica;

/// The file with the digest of the backup with which a data directory has begun.
const MARKER: &str = "restored";
/// The database in a directory that `etcdctl snapshot restore` has made.
const ETCD_DATABASE: &str = "member/snap/db";

/// Gives a data directory without a log the state of a backup: of `given`, or of the one that `etcdctl` has put there.
/// Returns the digest of the backup, if the directory has begun with one, now or earlier.
pub(super) fn restore<L: ReplicatedLog>(
    data: &Path,
    given: Option<&Path>,
    piece_bytes: usize,
) -> anyhow::Result<Option<u64>> {
    let marked = read_marker(data)?;
    let of_etcd = Some(data.join(ETCD_DATABASE)).filter(|path| path.exists());
    let source = given.or(of_etcd.as_deref());
    if source.is_none() && marked.is_none() {
        return Ok(None);
    }

    if given.is_none() && marked.is_none() && !wal::exists(data) {
        ensure!(
            !backup::has_served(data).with_context(|| format!("cannot read the log of etcd in {}", data.display()))?,
            "etcd has run in {}, and its database may lack writes that only its log has: start etcd, take a backup with \
             `etcdctl snapshot save`, and give that to --restore with an empty directory. If it has not, give \
             {ETCD_DATABASE} to --restore",
            data.display()
        );
    }

    // The option may stay on the command line: it is ignored once the backup is in the log.
    let (mut log, recovered) = Wal::<L::Record>::open(data)?;
    if !recovered.records.is_empty() {
        ensure!(
            marked.is_some() || given.is_none(),
            "--restore: {} has data already: use an empty directory",
            data.display()
        );
        return Ok(marked);
    }

    let Some(source) = source else { bail!("{} was not restored to the end: add --restore again", data.display()) };
    let file = fs::read(source).with_context(|| format!("cannot read the backup {}", source.display()))?;
    let state = backup::read(&file).with_context(|| format!("cannot restore {}", source.display()))?;
    let position = backup::position(&file);
    drop(file);

    // The marker comes first, so that no crash leaves the data without it.
    let digest = position.iter().flat_map(|at| [at.index, at.term]).fold(state.digest(), mix);
    write_marker(data, digest).with_context(|| format!("cannot write to {}", data.display()))?;

    tracing::info!(backup = %source.display(), revision = state.revision(), "restoring");
    let checkpoint = KvReplica::<L>::checkpoint_after(position.unwrap_or_default(), state, piece_bytes);
    log.rewrite(&checkpoint.context("this protocol cannot be restored")?)?;
    Ok(Some(digest))
}

fn read_marker(data: &Path) -> anyhow::Result<Option<u64>> {
    match fs::read_to_string(data.join(MARKER)) {
        // A crash may have torn it. The log is empty then, and the marker is written again.
        Ok(text) => Ok(Some(text.trim().parse().unwrap_or_default())),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", data.join(MARKER).display())),
    }
}

fn write_marker(data: &Path, digest: u64) -> io::Result<()> {
    let mut file = File::create(data.join(MARKER))?;
    writeln!(file, "{digest}")?;
    file.sync_all()?;
    File::open(data)?.sync_all()
}
