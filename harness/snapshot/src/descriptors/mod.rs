//! Open file descriptions (open(2)), which several descriptors of several processes may share.
//!
//! None is kept open: that would hide the end of a pipe, and hold the locks of a process that was killed. Each is
//! described, and made anew for each restore.

mod anonymous;
mod locks;
mod pipes;
mod sockets;
pub(crate) mod table;

use std::collections::HashMap;
use std::fs::{self, File};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use anonymous::Anonymous;
use anyhow::{Context, Result, bail, ensure};
use grudge_linux::files::reopened;
use locks::Lock;
use nix::errno::Errno;
use nix::libc;
use pipes::Pipe;
use rustix::fs::{AtFlags, OFlags, SeekFrom, StatxFlags, fcntl_getfl, fcntl_setfl, seek, statx};
use sockets::{Census, SavedSocket};

use crate::container::{ContainerId, Containers};
use crate::files::nameless::{NamelessFiles, NamelessId};
use crate::files::{FileId, reopen};

/// The flags that a description keeps from open(2).
const LASTING_FLAGS: i32 = libc::O_ACCMODE
    | libc::O_APPEND
    | libc::O_NONBLOCK
    | libc::O_SYNC
    | libc::O_DIRECT
    | libc::O_NOATIME
    | libc::O_DIRECTORY
    | libc::O_NOFOLLOW
    | libc::O_PATH;

// linux/fcntl.h and linux/kcmp.h; not every C library has them.
const F_SETSIG: i32 = 10;
const F_GETSIG: i32 = 11;
const KCMP_FILE: i32 = 0;

/// The text of proc_pid_fdinfo(5).
pub(crate) struct Info(String);

impl Info {
    fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(move |line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
    }

    fn field(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    fn flags(&self) -> Result<i32> {
        Ok(i32::from_str_radix(self.field("flags"), 8)?)
    }

    fn locks(&self) -> Result<Vec<Lock>> {
        self.all("lock").map(Lock::parse).collect()
    }
}

#[derive(Clone, Copy)]
pub(crate) struct DescriptionId(usize);

/// The descriptions of all processes, and of their tracer.
#[derive(Default)]
pub(crate) struct Descriptions {
    all: Vec<Description>,
    pipes: Vec<Pipe>,
}

struct Description {
    file: FileId,
    kind: Kind,
    flags: OFlags,
    position: u64,
    /// Its `F_SETSIG`, in which a world keeps notes of its own.
    signal: i32,
    locks: Vec<Lock>,
}

enum Kind {
    /// A file, folder or device at this path of a container.
    Named(ContainerId, PathBuf),
    Nameless(NamelessId),
    /// An end of the pipe with this index.
    Pipe(usize),
    Socket(SavedSocket),
    Anonymous(Anonymous),
}

/// Collects descriptions.
pub(crate) struct Collector<'a> {
    containers: &'a Containers,
    nameless: &'a mut NamelessFiles,
    census: Census,
    descriptions: Descriptions,
    /// A copy of each that is known, by its file.
    copies: HashMap<FileId, Vec<(DescriptionId, OwnedFd)>>,
}

impl<'a> Collector<'a> {
    pub(crate) fn new(containers: &'a Containers, nameless: &'a mut NamelessFiles) -> Result<Collector<'a>> {
        let census = Census::take(containers)?;
        Ok(Collector { containers, nameless, census, descriptions: Descriptions::default(), copies: HashMap::new() })
    }

    /// Returns the description of a descriptor, and adds it if it is new.
    pub(crate) fn add(&mut self, copy: OwnedFd, info: &Info) -> Result<DescriptionId> {
        let file = FileId::of(&copy)?;
        for (id, known) in self.copies.get(&file).into_iter().flatten() {
            if is_same_description(known, &copy)? {
                return Ok(*id);
            }
        }

        let flags = info.flags()?;
        ensure!(flags & libc::O_ASYNC == 0, "it gets signals from a descriptor");

        let kind = self.kind_of(&copy, file, info)?;
        self.descriptions.all.push(Description {
            file,
            kind,
            flags: OFlags::from_bits_retain((flags & LASTING_FLAGS).cast_unsigned()),
            position: info.field("pos").parse()?,
            // SAFETY: the command takes no argument.
            signal: unsafe { libc::fcntl(copy.as_raw_fd(), F_GETSIG) }.max(0),
            locks: info.locks()?.into_iter().filter(|lock| !lock.is_of_process()).collect(),
        });

        let id = DescriptionId(self.descriptions.all.len() - 1);
        self.copies.entry(file).or_default().push((id, copy));
        Ok(id)
    }

    fn kind_of(&mut self, copy: &OwnedFd, file: FileId, info: &Info) -> Result<Kind> {
        let path = fs::read_link(reopened(copy))?;
        if path.is_absolute() {
            return self.kind_of_file(copy, file, path, info);
        }

        Ok(match path.to_string_lossy().split_once(':').unwrap_or_default() {
            ("pipe", _) => Kind::Pipe(self.pipe_of(copy, file)?),
            ("socket", _) => {
                ensure!(info.all("scm_fds").all(|count| count == "0"), "descriptors wait in a Unix socket");
                Kind::Socket(SavedSocket::read(copy, file.inode, &self.census, self.containers)?)
            }
            ("anon_inode", name) => Kind::Anonymous(Anonymous::read(name, info)?),
            _ => bail!("it has a descriptor of {}", path.display()),
        })
    }

    fn pipe_of(&mut self, end: &OwnedFd, file: FileId) -> Result<usize> {
        // A copy of its bytes would lose the borders of the packets (pipe(2)).
        ensure!(!fcntl_getfl(end)?.contains(OFlags::DIRECT), "it has a pipe of packets (O_DIRECT)");

        let pipes = &mut self.descriptions.pipes;
        if let Some(known) = pipes.iter().position(|pipe| pipe.metadata.ino() == file.inode) {
            return Ok(known);
        }

        pipes.push(Pipe::read(end)?);
        Ok(pipes.len() - 1)
    }

    /// Looks for the container in which a file was opened. A process may have got it from another.
    fn kind_of_file(&mut self, copy: &OwnedFd, file: FileId, path: PathBuf, info: &Info) -> Result<Kind> {
        let is_named_pipe = File::from(copy.try_clone()?).metadata()?.file_type().is_fifo();
        ensure!(!is_named_pipe, "it has the named pipe {} open", path.display());

        let mount: i32 = info.field("mnt_id").parse()?;
        let owner = self.containers.all().find(|it| it.mounts().iter().any(|other| other.mnt_id == mount));

        let is_this_file = |found: OwnedFd| {
            let found = statx(found, "", AtFlags::EMPTY_PATH, StatxFlags::INO | StatxFlags::MNT_ID);
            found.is_ok_and(|found| found.stx_ino == file.inode && found.stx_mnt_id == mount as u64)
        };

        match owner.filter(|owner| owner.open(&path, OFlags::PATH | OFlags::NOFOLLOW).is_ok_and(is_this_file)) {
            Some(owner) => Ok(Kind::Named(owner.id(), path)),
            None => Ok(Kind::Nameless(self.nameless.add(copy)?)),
        }
    }

    pub(crate) fn finish(self) -> Descriptions {
        self.descriptions
    }
}

/// Returns true if two descriptors of the calling process share their description.
pub(crate) fn is_same_description(one: &OwnedFd, other: &OwnedFd) -> Result<bool> {
    let own = std::process::id();

    // SAFETY: the call takes no pointer.
    let order = unsafe { libc::syscall(libc::SYS_kcmp, own, own, KCMP_FILE, one.as_raw_fd(), other.as_raw_fd()) };
    Ok(Errno::result(order).context("this kernel cannot compare descriptors (kcmp)")? == 0)
}

/// The descriptions of one restore, until all processes have taken theirs.
pub(crate) struct NewDescriptions(Vec<OwnedFd>);

impl NewDescriptions {
    fn get(&self, id: DescriptionId) -> &OwnedFd {
        &self.0[id.0]
    }
}

impl Descriptions {
    /// Makes all anew. The processes must exist already, since some descriptions refer to them.
    pub(crate) fn create(&self, containers: &Containers, nameless: &NamelessFiles) -> Result<NewDescriptions> {
        let pipes: Vec<_> = self.pipes.iter().map(Pipe::create).collect::<Result<_>>()?;
        let mut sockets = self.create_sockets(containers)?;

        let mut new = Vec::new();
        for description in &self.all {
            let flags = description.flags;
            let made = match &description.kind {
                Kind::Named(container, path) => containers.get(*container).open(path, flags)?,
                Kind::Nameless(id) => reopen(nameless.handle(*id), flags)?.into(),
                Kind::Pipe(index) => pipes[*index].open(flags)?,
                Kind::Socket(_) => sockets.remove(&description.file.inode).expect("all sockets were made"),
                Kind::Anonymous(object) => object.create()?,
            };

            description.apply_to(&made)?;
            new.push(made);
        }
        Ok(NewDescriptions(new))
    }

    /// Returns the new sockets by their old inodes.
    fn create_sockets(&self, containers: &Containers) -> Result<HashMap<u64, OwnedFd>> {
        let mut saved = HashMap::new();
        for description in &self.all {
            if let Kind::Socket(socket) = &description.kind {
                saved.insert(description.file.inode, socket);
            }
        }

        let mut made = HashMap::new();
        for (inode, socket) in &saved {
            if made.contains_key(inode) {
                continue;
            }

            let (own, other_end) = socket.create(containers)?;
            if let Some(other_end) = other_end {
                socket.refill(&other_end)?;

                // An end that nobody has any more is closed here.
                if let Some((peer, saved_peer)) = socket.peer().and_then(|peer| saved.get_key_value(&peer)) {
                    saved_peer.refill(&own)?;
                    made.insert(*peer, other_end);
                }
            }
            made.insert(*inode, own);
        }

        made.iter().try_for_each(|(inode, socket)| saved[inode].complete(socket))?;
        Ok(made.into_iter().map(|(inode, socket)| (inode, socket.into())).collect())
    }

    /// Does what needs the descriptors of the tracer. Returns the new inodes of pipes and sockets by their old ones.
    pub(crate) fn complete(&self, new: &NewDescriptions) -> Result<HashMap<u64, u64>> {
        let mut inodes = HashMap::new();
        for (description, made) in self.all.iter().zip(&new.0) {
            match &description.kind {
                Kind::Anonymous(object) => object.complete(made)?,
                Kind::Pipe(_) | Kind::Socket(_) => drop(inodes.insert(description.file.inode, FileId::of(made)?.inode)),
                Kind::Named(..) | Kind::Nameless(_) => {}
            }
        }
        Ok(inodes)
    }
}

impl Description {
    fn apply_to(&self, new: &OwnedFd) -> Result<()> {
        if let Kind::Named(ContainerId::OF_TRACER, path) = &self.kind {
            ensure_same_file(new, self.file, path)?;
        }
        if self.flags.contains(OFlags::PATH) {
            return Ok(());
        }

        fcntl_setfl(new, self.flags)?;
        if self.position != 0 {
            seek(new, SeekFrom::Start(self.position))?;
        }
        if self.signal != 0 {
            // SAFETY: the command takes a number.
            Errno::result(unsafe { libc::fcntl(new.as_raw_fd(), F_SETSIG, self.signal) })?;
        }
        self.locks.iter().try_for_each(|lock| lock.take(new))
    }
}

/// The tracer knows its files by their inodes, so a copy of one would mislead it.
fn ensure_same_file(new: &OwnedFd, old: FileId, path: &Path) -> Result<()> {
    ensure!(path.starts_with("/proc") || FileId::of(new)? == old, "{} is no longer the same file", path.display());
    Ok(())
}
