//! The halt file, with which another process stops this one exactly at a failpoint.
//!
//! The file `halt` in the data directory contains `FAILPOINT COUNT`, for example `zab-established 1`. When the replica
//! reaches that failpoint for the COUNT-th time since the file was created, the file is removed and the process stops
//! itself with SIGSTOP, before any output after the failpoint has been sent or written. It continues in order after
//! SIGCONT. The file must appear atomically: write it under another name and rename it.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::ValueEnum;
use nix::sys::signal::{Signal, raise};

use crate::replica::failpoint::Failpoint;

const FILE: &str = "halt";
/// Maximum time to wait until earlier messages have been sent.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(50);
/// Time between two checks of the queues.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct FailpointFile {
    path: PathBuf,
    /// The last file found, and the number of hits of its failpoint since.
    seen: Option<SeenFile>,
}

#[derive(Clone, Copy, Debug)]
struct SeenFile {
    identity: FileIdentity,
    hits: u32,
}

/// Inode and modification time, which distinguish a file from a later one of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileIdentity {
    inode: u64,
    mtime: i64,
    mtime_nsec: i64,
}

impl FailpointFile {
    pub(super) fn new(data: &Path) -> Self {
        FailpointFile { path: data.join(FILE), seen: None }
    }

    /// Counts a hit of a failpoint. Returns true if the process must halt there.
    pub(super) fn is_armed(&mut self, point: Failpoint) -> bool {
        match self.read_file() {
            Ok(Some((identity, wanted, count))) => {
                // The count starts again with each new file.
                let before = self.seen.filter(|seen| seen.identity == identity).map_or(0, |seen| seen.hits);
                let hits = before + u32::from(wanted == point);
                self.seen = Some(SeenFile { identity, hits });
                wanted == point && hits >= count
            }
            Ok(None) => false,
            Err(error) => {
                tracing::warn!(path = %self.path.display(), %error, "ignoring the file that arms a failpoint");
                false
            }
        }
    }

    fn read_file(&self) -> io::Result<Option<(FileIdentity, Failpoint, u32)>> {
        let text = match std::fs::read_to_string(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read?,
        };

        let file = std::fs::metadata(&self.path)?;
        let (point, count) = parse(&text).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("expected a failpoint's name and a count, found {text:?}"),
            )
        })?;

        let identity = FileIdentity { inode: file.ino(), mtime: file.mtime(), mtime_nsec: file.mtime_nsec() };
        Ok(Some((identity, point, count)))
    }

    /// Removes the file that has armed the failpoint. Returns false if its writer has removed or replaced it while the
    /// halt waited for the disk: nobody would resume the process then.
    fn claim(&mut self) -> bool {
        let present = self.read_file().ok().flatten().map(|(identity, ..)| identity);
        if present != self.seen.take().map(|seen| seen.identity) {
            return false;
        }

        let Err(error) = std::fs::remove_file(&self.path) else { return true };
        tracing::warn!(path = %self.path.display(), %error, "cannot remove the file that arms a failpoint");
        false
    }

    /// Stops this process until it receives SIGCONT. `is_drained` tells whether all earlier messages have been sent.
    pub(super) async fn stop_process(&mut self, point: Failpoint, is_drained: impl Fn() -> bool) {
        let began = Instant::now();
        // The network tasks share this thread.
        tokio::task::yield_now().await;

        while !is_drained() && began.elapsed() < DRAIN_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        if !self.claim() {
            return tracing::info!(?point, "the failpoint was disarmed meanwhile");
        }

        tracing::info!(?point, "halted");
        if let Err(error) = raise(Signal::SIGSTOP) {
            tracing::error!(%error, "cannot stop this process");
        }
        tracing::info!(?point, "resumed");
    }
}

/// Parses the contents of a halt file: the failpoint, and how often it must be reached.
pub fn parse(text: &str) -> Option<(Failpoint, u32)> {
    let (point, count) = text.trim().split_once(' ')?;
    Some((Failpoint::from_str(point, false).ok()?, count.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hits_are_counted_from_the_creation_of_the_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |text: &str| {
            let new = dir.path().join("halt.new");
            std::fs::write(&new, text).expect("it can be written");
            std::fs::rename(new, dir.path().join(FILE)).expect("it can be renamed");
        };

        let mut halt = FailpointFile::new(dir.path());
        assert!(!halt.is_armed(Failpoint::RaftElected), "no file");
        write("raft-elected 3\n");
        assert!(!halt.is_armed(Failpoint::RaftElected));
        assert!(!halt.is_armed(Failpoint::ZabEstablished), "another point does not count");
        assert!(!halt.is_armed(Failpoint::RaftElected));
        assert!(halt.is_armed(Failpoint::RaftElected), "the third time");

        write("raft-elected 2");
        assert!(!halt.is_armed(Failpoint::RaftElected), "a new file counts anew");
        assert!(halt.is_armed(Failpoint::RaftElected));

        for wrong in ["", "raft-elected", "nowhere 1", "raft-elected one"] {
            write(wrong);
            assert!(!halt.is_armed(Failpoint::RaftElected), "{wrong:?} is no order");
        }
    }

    #[test]
    fn a_failpoint_that_is_disarmed_on_the_way_to_it_stops_nothing() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut halt = FailpointFile::new(dir.path());

        for is_disarmed in [true, false] {
            std::fs::write(&halt.path, "raft-elected 1").expect("it can be written");
            assert!(halt.is_armed(Failpoint::RaftElected));

            if is_disarmed {
                std::fs::remove_file(&halt.path).expect("it can be removed");
            }
            assert_eq!(halt.claim(), !is_disarmed);
        }
    }
}
