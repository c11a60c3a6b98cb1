//! The process of the filesystem: mounts it, executes commands line by line, and unmounts it.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::{self, BufRead, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use fuser::{Config, MountOption, Session, SessionACL};
use nix::mount::{MntFlags, umount2};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::stat::{Mode, umask};

use super::damage::{self, FileCopy};
use super::filesystem::{FaultyFilesystem, SharedDisk};
use super::state::DiskState;
use super::{DiskCommand, DiskResponse, FILE_SYSTEM_NAME, harness_file};
use crate::files::reopened;

/// The most requests served at once, besides slow fsyncs.
const THREADS: usize = 4;
/// Interval at which old data is written back.
const WRITE_BACK_INTERVAL: Duration = Duration::from_secs(1);
/// Mounts the filesystem over a folder and serves it until standard input ends. Reads commands from there and writes
/// responses to standard output. The content of the folder is kept.
///
/// # Errors
/// It cannot be mounted here.
pub fn serve(folder: &Path) -> anyhow::Result<()> {
    raise_limit();
    let trash = folder.join(harness_file::TRASH);
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&trash);
    made.with_context(|| format!("cannot create {}", trash.display()))?;

    let state = DiskState::open(folder, &trash).with_context(|| format!("cannot use {}", folder.display()))?;
    let shared = Arc::new(SharedDisk::new(state));
    let server = Server { disk: Arc::clone(&shared), trash: File::open(&trash)?.into(), copies: BTreeMap::new() };

    // The mode of a new file comes from the process that creates it.
    umask(Mode::empty());
    let mount = |acl: SessionACL| {
        let mut config = Config::default();
        config.mount_options = vec![MountOption::FSName(FILE_SYSTEM_NAME.to_owned()), MountOption::DefaultPermissions];
        config.acl = acl;
        config.n_threads = Some(THREADS);
        Session::new(FaultyFilesystem { disk: Arc::clone(&shared) }, folder, &config)
    };

    // `fusermount`, which an ordinary user needs outside a sandbox, may permit the latter only.
    let session = mount(SessionACL::All).or_else(|_| mount(SessionACL::Owner)).context("FUSE cannot be used")?;
    shared.mounted(session.notifier());

    let session = session.spawn().context("cannot start the filesystem for disk faults")?;
    let aging = Arc::clone(&shared);
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(WRITE_BACK_INTERVAL);
            if let Err(error) = aging.state().write_back(Instant::now()) {
                anstream::eprintln!("cannot write cached data to disk: {error}");
            }
        }
    });

    answer(&DiskResponse::Done)?;
    let served = execute_all(server);

    // The mount is detached at once; processes that still use it keep it until they close their files.
    let unmounted = umount2(folder, MntFlags::MNT_DETACH);
    std::mem::forget(session);
    shared.release();

    let settled = shared.state().make_all_durable();
    harness_file::remove(folder);

    unmounted.with_context(|| format!("cannot unmount {}", folder.display()))?;
    settled.context("cannot delete the files that were removed")?;
    served.context("cannot read or answer a request of grudge")
}

/// Raises the limit of open files: each file that the kernel knows is an open one here.
fn raise_limit() {
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_NOFILE) {
        let _ = setrlimit(Resource::RLIMIT_NOFILE, hard, hard);
    }
}

fn execute_all(mut server: Server) -> io::Result<()> {
    for line in io::stdin().lock().lines() {
        let command = serde_json::from_slice(line?.as_bytes()).map_err(io::Error::from);
        let done = command.and_then(|command| server.execute(command));
        answer(&done.unwrap_or_else(|error| DiskResponse::Failed(error.to_string())))?;
    }
    Ok(())
}

fn answer(answer: &DiskResponse) -> io::Result<()> {
    let mut out = io::stdout().lock();
    serde_json::to_writer(&mut out, answer)?;
    out.write_all(b"\n")?;
    out.flush()
}

/// Executes the commands of the harness.
struct Server {
    disk: Arc<SharedDisk>,
    /// The trash folder underneath the mount.
    trash: OwnedFd,
    /// Older copies of files, by the numbers of their faults.
    copies: BTreeMap<u64, Vec<FileCopy>>,
}

impl Server {
    fn execute(&mut self, command: DiskCommand) -> io::Result<DiskResponse> {
        let disk = &self.disk;
        match command {
            DiskCommand::Troubles(defects) => disk.set_defects(defects),
            DiskCommand::Sync => disk.state().all_synced(true)?,
            DiskCommand::Release => disk.release(),
            DiskCommand::Exempt(paths) => disk.state().exempt(&paths)?,
            DiskCommand::Watch(watch) => disk.gate.watch(watch),
            DiskCommand::Held => return Ok(DiskResponse::Held(disk.gate.held())),
            DiskCommand::Calls => return Ok(DiskResponse::Calls(disk.gate.take_counts())),
            DiskCommand::Lose { seed } => return Ok(DiskResponse::Lost(disk.state().lose(seed)?)),
            DiskCommand::Flip { seed } => return damage::flip_any(&mut disk.state(), seed).map(DiskResponse::Flipped),
            DiskCommand::Damage(number, order) => {
                let damaged = damage::damage(&mut disk.state(), &order, &reopened(&self.trash))?;
                self.copies.insert(number, damaged.copies);
                disk.invalidate(damaged.inodes);
                return Ok(DiskResponse::Changed(damaged.changes));
            }
            DiskCommand::Restore(number) => {
                let restored = damage::restore(&mut disk.state(), self.copies.remove(&number).unwrap_or_default())?;
                disk.invalidate(restored.inodes);
                return Ok(DiskResponse::Changed(restored.changes));
            }
        }
        Ok(DiskResponse::Done)
    }
}
