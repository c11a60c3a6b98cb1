//! The file system of a node, all of which is its own: a file, a socket or a lock that nodes share would connect them
//! across a partition, outlast a loss of power, and stay on the machine.
//!
//! The node gets a new root, in which each mount of the machine is the lower layer of an overlay. So it sees the
//! machine's programs and files, and what it changes goes to an upper layer of its own, which outlasts a kill. The upper
//! layers lie on the disk layer if there is one, and otherwise in memory. Those of [`VOLATILE`] folders always do,
//! except for the part in which the user keeps the project.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

use super::Machine;
use crate::disk::{FILE_SYSTEM_NAME, Layer, MACHINE_FOLDER};
use crate::kernel::O_PATH;
use crate::kernel::mount::{MntFlags, MsFlags, mount, umount2};
use crate::kernel::procfs::process::Process;
use crate::{sandbox, simulation};

pub(super) const HOSTS: &str = "/etc/hosts";

/// The folders that a machine empties when it starts (file-hierarchy(7)).
const VOLATILE: [&str; 3] = ["/tmp", "/run", "/dev/shm"];

/// The folders in which the kernel shows itself.
pub(super) const OF_KERNEL: [&str; 3] = ["/proc", "/sys", "/dev"];

/// An absent argument of mount(2).
const NOTHING: Option<&str> = None;

/// The way in which a node gets a folder of the machine.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    /// It is the same for the node, with all mounts below.
    Shared,
    /// The node sees it and cannot change it.
    ReadOnly,
    /// The node's changes are its own.
    Private,
}

/// Gives the calling process, which has a mount namespace of its own, the file system of that machine.
pub(super) fn set_up(machine: &Machine, working_folder: Option<&Path>) -> io::Result<()> {
    let lasting = lasting_folders(machine, working_folder);
    let root = Root { machine, path: machine.scratch.join("root"), points: points(machine, &lasting)?, lasting };
    fs::create_dir_all(&root.path).map_err(|error| at(&root.path, &error))?;

    // A folder comes before those below it.
    for (point, access) in &root.points {
        match root.add(point, *access) {
            Err(error) if point.parent().is_none() || is_volatile_folder(point) => return Err(at(point, &error)),
            // Mounts come and go, and some belong to other users.
            _ => {}
        }
    }

    // The harness gives the node files by links into the scratch folder.
    let scratch = machine.scratch.parent().expect("it lies in the cluster's");
    root.show(scratch, scratch)?;
    root.show(&machine.own_folder(), &machine.home)?;
    if let Some(hosts) = machine.own_hosts()? {
        // Following a link here would lead out of the new root.
        bind(&hosts, &root.inside(&fs::canonicalize(HOSTS)?))?;
    }

    change_root(&root.path)
}

/// Adds the path that an error is about.
pub(super) fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Makes a mount the root of the calling process. Unlike pivot_root(2), this also works where the machine runs from its
/// initial file system.
pub(super) fn change_root(root: &Path) -> io::Result<()> {
    std::env::set_current_dir(root)?;
    mount(Some("."), "/", NOTHING, MsFlags::MS_MOVE, NOTHING)?;
    std::os::unix::fs::chroot(".")
}

/// Returns the parts of volatile folders that a node has on its disk all the same. A project lies there because a test
/// runner or a CI job has put it there, which says nothing about the place where it keeps its data in production.
fn lasting_folders(machine: &Machine, working_folder: Option<&Path>) -> Vec<PathBuf> {
    let project = machine.project.iter().flat_map(fs::canonicalize);

    // A folder that the node has to create belongs to no project, and `/tmp` itself was chosen on purpose.
    let working = working_folder.into_iter().flat_map(fs::canonicalize);
    let working = working.filter(|folder| !is_volatile_folder(folder) && !folder.starts_with(&machine.home));

    project.chain(working).filter_map(|folder| volatile_entry(&folder).map(Path::to_owned)).collect()
}

/// Returns the entry of a volatile folder in which a path lies, or the path if it is such a folder. The whole entry
/// counts, since the file of a system often lies in a subfolder of its project.
fn volatile_entry(path: &Path) -> Option<&Path> {
    path.ancestors().find(|folder| is_volatile_folder(folder) || folder.parent().is_some_and(is_volatile_folder))
}

/// Returns the folders and files that need a mount of their own.
fn points(machine: &Machine, lasting: &[PathBuf]) -> io::Result<BTreeMap<PathBuf, Access>> {
    let scratch = machine.scratch.parent().expect("it lies in the cluster's");
    let mounts = Process::myself().and_then(|myself| myself.mountinfo()).map_err(io::Error::other)?;

    let mut points = BTreeMap::from([(PathBuf::from("/"), Access::Private)]);
    for mount in mounts {
        let point = unescaped(&mount.mount_point);
        let is_ours = point.starts_with(scratch) || mount.mount_source.as_deref() == Some(FILE_SYSTEM_NAME);
        let is_kernels = OF_KERNEL.iter().any(|folder| point.starts_with(folder));

        // A look at an automatic mount would make it.
        if !is_ours && !is_kernels && mount.fs_type != "autofs" && point.parent().is_some() {
            let is_read_only = mount.mount_options.contains_key("ro");
            points.insert(point, if is_read_only { Access::ReadOnly } else { Access::Private });
        }
    }

    // An overlay copies the folders above a changed file, which an ordinary user cannot do with those of root. So the
    // folders in which such a user writes are overlays themselves.
    let of_user = [std::env::var_os("HOME").map(PathBuf::from), Some("/var/tmp".into())];
    let of_user = of_user.into_iter().flatten().filter(|_| !sandbox::has_all_users());
    let private = VOLATILE.map(PathBuf::from).into_iter().chain(of_user);
    points.extend(private.flat_map(fs::canonicalize).map(|folder| (folder, Access::Private)));
    points.extend(OF_KERNEL.map(|folder| (PathBuf::from(folder), Access::Shared)));

    // Without a disk layer, all changes lie in memory and no loss of power comes.
    for folder in lasting.iter().filter(|_| machine.has_disk_layer) {
        points.entry(folder.clone()).or_insert(Access::Private);
    }
    Ok(points)
}

/// Decodes a path of proc_pid_mountinfo(5).
fn unescaped(path: &Path) -> PathBuf {
    let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    escapes.iter().fold(path.to_string_lossy().into_owned(), |text, (code, plain)| text.replace(code, plain)).into()
}

fn is_volatile_folder(path: &Path) -> bool {
    VOLATILE.iter().any(|folder| path == Path::new(folder))
}

/// The new root of a node while it is built.
struct Root<'a> {
    machine: &'a Machine,
    path: PathBuf,
    points: BTreeMap<PathBuf, Access>,
    /// The [exceptions](lasting_folders) among the volatile folders.
    lasting: Vec<PathBuf>,
}

impl Root<'_> {
    fn is_volatile(&self, path: &Path) -> bool {
        path.ancestors().any(is_volatile_folder) && !self.lasting.iter().any(|folder| path.starts_with(folder))
    }

    /// Returns the place of a path of the machine.
    fn inside(&self, path: &Path) -> PathBuf {
        self.path.join(path.strip_prefix("/").unwrap_or(path))
    }

    fn add(&self, path: &Path, access: Access) -> io::Result<()> {
        match access {
            Access::Shared => bind_with_mounts(path, &self.inside(path)),
            Access::Private if path.is_dir() => self.make_private(path),
            Access::Private | Access::ReadOnly => bind_read_only(path, &self.inside(path)),
        }
    }

    /// Shows a folder of the harness at this path.
    fn show(&self, folder: &Path, path: &Path) -> io::Result<()> {
        let place = self.inside(path);
        fs::create_dir_all(&place).map_err(|error| at(&place, &error))?;
        show(folder, &place).map_err(|error| at(folder, &error))
    }

    fn make_private(&self, folder: &Path) -> io::Result<()> {
        let has_mounts = self.points.keys().any(|point| point.starts_with(folder) && point != folder);
        let wants_disk = self.machine.has_disk_layer && !self.is_volatile(folder);
        if wants_disk && self.overlay(folder, &self.machine.disk().join(MACHINE_FOLDER)).is_ok() {
            return Ok(());
        }

        match self.overlay(folder, &self.machine.memory()) {
            Ok(()) if wants_disk => warn_of_memory(folder),
            Ok(()) => Ok(()),
            // An ordinary user may not uncover what lies below a mount, as an overlay would (mount_namespaces(7),
            // "Restrictions").
            Err(_) if has_mounts || is_volatile_folder(folder) => self.show_entries(folder),
            Err(_) => bind_read_only(folder, &self.inside(folder)),
        }
    }

    /// Mounts an overlay of a folder, whose upper layer lies in `store`.
    fn overlay(&self, folder: &Path, store: &Path) -> io::Result<()> {
        overlay(folder, &Layer::of(folder, store), &self.inside(folder), self.machine)
    }

    /// Covers a folder by one in memory, and adds its present entries one by one.
    fn show_entries(&self, folder: &Path) -> io::Result<()> {
        let cover = Layer::of(folder, &self.machine.memory()).upper;
        make_like(&cover, folder)?;
        bind(&cover, &self.inside(folder))?;

        let show = |entry: fs::DirEntry| -> io::Result<()> {
            let path = entry.path();
            let place = self.inside(&path);
            let kind = entry.file_type()?;
            match kind {
                _ if kind.is_symlink() => return symlink(fs::read_link(&path)?, place),
                _ if kind.is_dir() => fs::create_dir_all(&place)?,
                _ => fs::write(&place, "")?,
            }

            // Volatile folders have too many entries for an overlay each.
            let access = if self.is_volatile(folder) { Access::ReadOnly } else { Access::Private };
            if self.points.contains_key(&path) { Ok(()) } else { self.add(&path, access) }
        };

        // Entries come and go, and some belong to other users: those are left out.
        for entry in fs::read_dir(folder)?.flatten() {
            let _ = show(entry);
        }
        Ok(())
    }
}

/// Mounts an overlay of a folder at a place.
pub(super) fn overlay(folder: &Path, layer: &Layer, place: &Path, machine: &Machine) -> io::Result<()> {
    make_like(&layer.upper, folder)?;
    let work = if machine.allows_snapshots { unused_subfolder(&layer.work) } else { layer.work.clone() };
    fs::create_dir_all(&work)?;

    // Descriptors stand for the folders, since colons and commas in a name would end an option.
    let open = |path: &Path| File::options().read(true).custom_flags(O_PATH).open(path);
    let folders = [("lowerdir", open(folder)?), ("upperdir", open(&layer.upper)?), ("workdir", open(&work)?)];
    let options = folders.iter().map(|(key, folder)| format!("{key}=/proc/self/fd/{},", folder.as_raw_fd()));

    // With an index, the mount of the node's last start would have to be gone already.
    let mut options = options.collect::<String>() + "index=off";
    // Only root may have folders of the lower layer renamed.
    options += if sandbox::has_all_users() { ",redirect_dir=on" } else { ",userxattr" };
    // Folders keep their inodes also when the overlay has to forget them for a snapshot.
    options += if machine.allows_snapshots { ",xino=on" } else { "" };
    Ok(mount(Some("overlay"), place, Some("overlay"), MsFlags::empty(), Some(options.as_str()))?)
}

/// Returns a folder for the work of a new overlay. Mounting one empties that, and so would break the overlay of an earlier
/// start, to which a snapshot may return.
fn unused_subfolder(folder: &Path) -> PathBuf {
    folder.join(fs::read_dir(folder).map_or(0, Iterator::count).to_string())
}

/// Writes a line to the node's log, where it explains data that a loss of power has taken.
pub(super) fn warn_of_memory(folder: &Path) -> io::Result<()> {
    writeln!(io::stderr(), "grudge: this kernel keeps changes below {} in memory, not on the disk", folder.display())
}

/// Shows a file or folder of the harness at a place.
pub(super) fn show(source: &Path, place: &Path) -> io::Result<()> {
    // An ordinary user may not leave out the mounts of the machine.
    bind(source, place).or_else(|_| bind_with_mounts(source, place))
}

/// Creates a folder with the permissions and the owner of another, unless it exists.
fn make_like(folder: &Path, other: &Path) -> io::Result<()> {
    if folder.exists() {
        return Ok(());
    }

    let like = fs::metadata(other)?;
    fs::create_dir_all(folder)?;
    fs::set_permissions(folder, fs::Permissions::from_mode(like.mode()))?;

    // An ordinary user cannot change owners, and the folder belongs to root in its user namespace anyway.
    drop(chown(folder, Some(like.uid()), Some(like.gid())));
    Ok(())
}

/// Shows a file or folder at another place, without the mounts below it.
pub(crate) fn bind(from: &Path, place: &Path) -> io::Result<()> {
    Ok(mount(Some(from), place, NOTHING, MsFlags::MS_BIND, NOTHING)?)
}

/// Removes a mount as soon as nothing uses it. A failure is only logged, since all mounts end with the sandbox.
pub(crate) fn detach(place: &Path) {
    // The next branch of its snapshot needs it.
    if simulation::is_branch() {
        return;
    }

    if let Err(error) = umount2(place, MntFlags::MNT_DETACH) {
        tracing::debug!("cannot unmount {}: {error}", place.display());
    }
}

pub(super) fn bind_with_mounts(from: &Path, place: &Path) -> io::Result<()> {
    Ok(mount(Some(from), place, NOTHING, MsFlags::MS_BIND | MsFlags::MS_REC, NOTHING)?)
}

pub(super) fn bind_read_only(from: &Path, place: &Path) -> io::Result<()> {
    bind_with_mounts(from, place)?;
    make_read_only(place)
}

/// Mounts an empty folder in memory, to which all users can write.
pub(super) fn mount_memory(place: &Path) -> io::Result<()> {
    Ok(mount(Some("tmpfs"), place, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, NOTHING)?)
}

/// Forbids changes through the mount at that place.
pub(super) fn make_read_only(place: &Path) -> io::Result<()> {
    // The flags that the machine has set cannot be cleared.
    let locked = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    let kept = MsFlags::from_bits_truncate(statvfs(place)?.flags().bits()).intersection(locked);
    Ok(mount(NOTHING, place, NOTHING, kept | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, NOTHING)?)
}
