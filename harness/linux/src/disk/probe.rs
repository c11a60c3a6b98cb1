//! Measures a disk through the mount, as the node sees it, with the harness's own files ([`super::harness_file`]).
//!
//! The calls block, each on a thread of its own: a filesystem that does not respond must not stop the harness. A probe
//! needs only the folder, so a slow disk can be measured without the cluster's lock.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::DiskDefect;
use super::harness_file::{CONTENT, HarnessFile};

/// Deadline of a call, in addition to the delay of a slow disk.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// An offset at which no file of the harness has a block: a write there needs space.
const FAR: u64 = 1 << 20;
/// Written over the canary shortly before a loss of power.
const VOLATILE: [u8; 16] = *b"this was not....";

/// The time for which an fsync must wait to show that a disk is still slow.
const GLIMPSE: Duration = Duration::from_millis(15);

/// Coordinates the end of a defect with its measurements: the end of a slow disk cuts waiting fsyncs short.
#[derive(Clone, Debug, Default)]
pub struct DefectEnd {
    is_announced: Arc<AtomicBool>,
    /// The folder of each slow fsync that a measurement has begun.
    calls: watch::Sender<Vec<PathBuf>>,
}

impl DefectEnd {
    /// Tells the measurements that the disks are about to be repaired.
    pub fn announce(&self) {
        self.is_announced.store(true, Ordering::SeqCst);
    }
}

/// Measures a disk by the harness's files in its folder.
#[derive(Clone, Debug)]
pub struct DiskProbe {
    folder: PathBuf,
}

impl DiskProbe {
    pub(super) fn new(folder: &Path) -> DiskProbe {
        DiskProbe { folder: folder.to_owned() }
    }

    /// Writes data that a loss of power must take, and checks that it can be read.
    pub async fn write_unsynced(&self) -> Result<(), String> {
        self.call(CALL_TIMEOUT, |folder| {
            let path = folder.join(HarnessFile::Canary.file());
            let write = || OpenOptions::new().write(true).open(&path)?.write_all_at(&VOLATILE, 0);
            write().map_err(|error| error.to_string())?;

            match read(&path).map_err(|error| error.to_string())? {
                VOLATILE => Ok(()),
                other => Err(format!("a read returned {:?} instead of what was just written", text(&other))),
            }
        })
        .await
    }

    /// Checks that the loss of power has taken it. Returns the observation.
    pub async fn check_unsynced_lost(&self) -> Result<String, String> {
        self.call(CALL_TIMEOUT, |folder| {
            match read(&folder.join(HarnessFile::Canary.file())).map_err(|error| error.to_string())? {
                CONTENT => Ok(format!("{} bytes have their old values again", CONTENT.len())),
                other => Err(format!("a write without fsync survived: {:?}", text(&other))),
            }
        })
        .await
    }

    /// Checks without much delay that the disk still has a defect: of a slow fsync only the beginning is awaited.
    pub async fn glimpse_defect(self, defect: DiskDefect, end: DefectEnd) -> Result<(), String> {
        if !matches!(defect, DiskDefect::Slow(_)) {
            return self.check_defect(defect, end).await.map(drop);
        }

        // The proof of the beginning must have made its call, too, before the disk is repaired.
        let mut calls = end.calls.subscribe();
        let waits = async {
            drop(calls.wait_for(|calls| calls.iter().filter(|folder| **folder == self.folder).count() >= 2).await);
            sleep(GLIMPSE).await;
        };
        tokio::select! {
            seen = self.clone().check_defect(defect, end.clone()) => seen.map(drop),
            () = waits => Ok(()),
        }
    }

    /// Checks that the disk has a defect. Returns the observation in either case.
    pub async fn check_defect(self, defect: DiskDefect, end: DefectEnd) -> Result<String, String> {
        let limit = if let DiskDefect::Slow(by) = defect { CALL_TIMEOUT + by } else { CALL_TIMEOUT };
        self.call(limit, move |folder| {
            let path = |ours: HarnessFile| folder.join(ours.file());
            match defect {
                DiskDefect::Slow(by) => {
                    let announce_call = || end.calls.send_modify(|calls| calls.push(folder.to_owned()));
                    let took = timed_fsync(&path(HarnessFile::Slow), announce_call);
                    let took = took.map_err(|error| format!("an fsync failed: {error}"))?;

                    let sentence = format!("an fsync took {:.1} ms", took.as_secs_f64() * 1e3);
                    match took >= by {
                        true => Ok(sentence),
                        false if end.is_announced.load(Ordering::SeqCst) => Ok(sentence + ", until the fault ended"),
                        false => Err(sentence),
                    }
                }
                DiskDefect::Full => refused("a write", extended(&path(HarnessFile::Full)), Errno::ENOSPC),
                DiskDefect::WriteError => refused("a write", written(&path(HarnessFile::WriteError)), Errno::EIO),
                DiskDefect::ReadError => refused("a read", read(&path(HarnessFile::ReadError)).map(drop), Errno::EIO),
                DiskDefect::FsyncError => {
                    refused("an fsync", synced(&path(HarnessFile::FsyncError)).map(drop), Errno::EIO)
                }
                DiskDefect::Flip => Err("a flipped bit is no state of a disk".to_owned()),
            }
        })
        .await
    }

    /// Checks that the disk works. Returns the observation in either case.
    pub async fn is_well(&self) -> Result<String, String> {
        self.call(CALL_TIMEOUT, |folder| {
            let path = folder.join(HarnessFile::Any.file());
            let took = synced(&path).map_err(|error| format!("an fsync failed: {error}"))?;
            read(&path).map_err(|error| format!("a read failed: {error}"))?;
            Ok(format!("an fsync took {:.1} ms", took.as_secs_f64() * 1e3))
        })
        .await
    }

    /// Reads a byte of a file.
    pub async fn byte(&self, file: &Path, offset: u64) -> Result<u8, String> {
        let file = file.to_owned();
        self.call(CALL_TIMEOUT, move |folder| {
            let mut byte = [0];
            let read = File::open(folder.join(file)).and_then(|file| file.read_exact_at(&mut byte, offset));
            read.map(|()| byte[0]).map_err(|error| error.to_string())
        })
        .await
    }

    async fn call<T: Send + 'static>(
        &self,
        limit: Duration,
        call: impl FnOnce(&Path) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let folder = self.folder.clone();
        match timeout(limit, tokio::task::spawn_blocking(move || call(&folder))).await {
            Ok(Ok(result)) => result,
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("no effect within {limit:?}")),
        }
    }
}

fn read(path: &Path) -> io::Result<[u8; 16]> {
    let mut bytes = [0; 16];
    File::open(path)?.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

fn written(path: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).open(path)?.write_all_at(&CONTENT, 0)
}

/// Writes where a new block is needed, and frees it again.
fn extended(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    file.write_all_at(&CONTENT, FAR)?;
    file.set_len(CONTENT.len() as u64)
}

/// Measures an fsync.
fn synced(path: &Path) -> io::Result<Duration> {
    timed_fsync(path, || ())
}

/// Measures a write and its fsync, and calls `just_before` when the time begins to count. The write counts, since the
/// kernel keeps the file locked during the fsync of another measurement (`fuse_fsync`).
fn timed_fsync(path: &Path, just_before: impl FnOnce()) -> io::Result<Duration> {
    let file = OpenOptions::new().write(true).open(path)?;

    let begun = Instant::now();
    just_before();
    file.write_all_at(&CONTENT, 0)?;
    file.sync_data()?;
    Ok(begun.elapsed())
}

fn refused(what: &str, result: io::Result<()>, wanted: Errno) -> Result<String, String> {
    match result {
        Err(error) if error.raw_os_error() == Some(wanted as i32) => Ok(format!("{what} failed with {wanted:?}")),
        Err(error) => Err(format!("{what} failed with another error: {error}")),
        Ok(()) => Err(format!("{what} succeeded")),
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
