//! The file system of a node that runs a container image.
//!
//! The image is the lower layer of one overlay, whose upper layer is the node's own. Each volume is a folder in the
//! node's data. Of the machine the node sees only the kernel's folders, and what its system file refers to.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::stat::{Mode, umask};
use serde::{Deserialize, Serialize};

use super::copy::{copy_entries, copy_file};
use super::files::{self, HOSTS, OF_KERNEL};
use super::{Machine, SharedMount};
use crate::disk::{DATA, Layer, MACHINE_FOLDER};
use crate::rooted;

/// The search path of an image that sets none, as in Docker.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// An unpacked image, and the way in which its commands are run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The folder with its files.
    pub root: PathBuf,
    /// Its environment variables.
    pub environment: BTreeMap<String, String>,
    /// The variables that its commands inherit. Their values may be secrets, so they are not written here.
    pub inherited: Vec<String>,
    /// The user of its commands, unless the system names another.
    pub user: Option<String>,
    /// The working folder of its commands.
    pub folder: PathBuf,
    /// The folders that are the node's data.
    pub volumes: Vec<PathBuf>,
    /// The name of the layer with the node's changes outside these. Releases with the same name share it.
    pub layer: PathBuf,
    /// Files and folders of the machine that the node can read.
    pub shown: Vec<PathBuf>,
    /// What replaces files and folders of the image, by their paths.
    pub mounts: BTreeMap<PathBuf, Mount>,
}

/// What a node has in place of a file or folder of its image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mount {
    /// A folder in the node's data.
    Volume,
    /// A folder in memory, which is empty at each start.
    Memory,
    /// A file or folder of the machine. The node's changes are its own.
    Private(PathBuf),
    /// The same, but the node cannot change it.
    ReadOnly(PathBuf),
    /// A file or folder that other nodes have, too.
    Shared(SharedMount),
}

impl Mount {
    /// The only device that can be mounted. People blank a file of an image with it.
    pub const NULL_DEVICE: &str = "/dev/null";

    fn is_read_only(&self) -> bool {
        matches!(self, Mount::ReadOnly(_) | Mount::Shared(SharedMount { is_read_only: true, .. }))
    }
}

impl Image {
    /// Creates what it shares with other nodes. The harness does so before any node starts.
    pub fn create_shared_mounts(&self, machine: &Machine) -> io::Result<()> {
        for (path, mount) in &self.mounts {
            let Mount::Shared(shared) = mount else { continue };
            let created = shared.create(&rooted::resolve(&self.root, path)?, machine);
            created.map_err(|error| io::Error::other(format!("cannot share {}: {error}", path.display())))?;
        }
        Ok(())
    }

    /// Gives the calling process, which has a mount namespace of its own, the files of the image.
    pub(super) fn set_up(&self, machine: &Machine) -> io::Result<()> {
        // Engines set this mask, and images rely on it.
        umask(Mode::from_bits_truncate(0o022));

        let root = NewRoot(machine.scratch.join("root"));
        fs::create_dir_all(&root.0)?;
        overlay_with_changes(&self.root, |store| Layer::of_root(&self.layer, store), &root.0, machine)?;

        // A machine empties this folder when it starts. `/tmp` stays on the disk, where images keep data by default.
        let run = Path::new("/run");
        let lower = rooted::resolve(&self.root, run)?;
        if lower.is_dir() {
            files::overlay(&lower, &Layer::of(run, &machine.memory()), &root.point(&lower, run)?, machine)?;
        }

        for folder in OF_KERNEL.map(Path::new) {
            files::bind_with_mounts(folder, &root.point(folder, folder)?)?;
        }
        let shared_memory = machine.memory().join("shm");
        fs::create_dir_all(&shared_memory)?;
        fs::set_permissions(&shared_memory, fs::Permissions::from_mode(0o1777))?;
        root.show(&shared_memory, Path::new("/dev/shm"))?;

        // A folder comes before those below it.
        let volumes = self.volumes.iter().map(|path| (path, &Mount::Volume));
        for (path, mount) in volumes.chain(&self.mounts).collect::<BTreeMap<_, _>>() {
            match mount {
                Mount::Volume => root.show(&self.volume(path, machine)?, path)?,
                Mount::Shared(shared) => root.show(&shared.existing_place(machine)?, path)?,
                Mount::Memory => files::mount_memory(&root.point(&machine.scratch, path)?)?,
                Mount::Private(source) | Mount::ReadOnly(source) => root.show_privately(source, path, machine)?,
            }
        }

        for path in &self.shown {
            if fs::read_dir(rooted::resolve(&self.root, path)?).is_ok_and(|mut entries| entries.next().is_some()) {
                let path = path.display();
                return Err(io::Error::other(format!(
                    "the machine's {path} would hide that of the image: move the system file"
                )));
            }
            files::bind_read_only(path, &root.point(path, path)?)?;
        }

        let scratch = machine.scratch.parent().expect("it lies in the cluster's");
        root.show(scratch, scratch)?;
        root.show(&machine.own_folder(), &machine.home)?;
        if let Some(hosts) = machine.own_hosts()? {
            root.show(&hosts, Path::new(HOSTS))?;
        }
        if let Some(name) = &machine.name {
            let file = machine.memory().join("hostname");
            fs::write(&file, format!("{name}\n"))?;
            root.show(&file, Path::new("/etc/hostname"))?;
        }

        // This comes last, since other mounts may have needed a place below.
        for (path, _) in self.mounts.iter().filter(|(_, mount)| mount.is_read_only()) {
            files::make_read_only(&rooted::resolve(&root.0, path)?)?;
        }

        // Engines let every user listen on the low ports. The setting belongs to the node's network namespace.
        drop(fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0"));

        files::change_root(&root.0)?;
        fs::create_dir_all(&self.folder)
    }

    /// Gives a command the image's environment instead of the machine's.
    pub(super) fn set_environment(&self, command: &mut Command, home: &Path) {
        command.env_clear().env("PATH", DEFAULT_PATH).env("HOME", home);
        command.envs(nix::unistd::gethostname().map(|name| ("HOSTNAME", name)));
        command.envs(&self.environment);
        command.envs(self.inherited.iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    }

    /// Returns the folder of a volume in the node's data. A new one gets what the image has there, as in Docker.
    fn volume(&self, volume: &Path, machine: &Machine) -> io::Result<PathBuf> {
        let data = machine.own_folder().join(DATA);
        let folder = rooted::resolve(&data, volume)?;
        if folder.exists() {
            return Ok(folder);
        }

        let content = rooted::resolve(&self.root, volume)?;
        fs::create_dir_all(&folder)?;
        if content.is_dir() {
            copy_entries(&content, &folder)?;
        }

        // A loss of power shall hit the running system, and not its installation.
        for folder in folder.ancestors().take_while(|folder| folder.starts_with(&data)) {
            File::open(folder)?.sync_all()?;
        }
        Ok(folder)
    }
}

/// Mounts a folder with the node's changes, which lie on its disk layer if it has one.
fn overlay_with_changes(
    folder: &Path,
    layer_in: impl Fn(&Path) -> Layer,
    place: &Path,
    machine: &Machine,
) -> io::Result<()> {
    let mount = |store: &Path| files::overlay(folder, &layer_in(store), place, machine);
    if machine.has_disk_layer && mount(&machine.disk().join(MACHINE_FOLDER)).is_ok() {
        return Ok(());
    }

    mount(&machine.memory()).map_err(|error| {
        io::Error::other(format!("cannot mount an overlay of {}, which images need: {error}", folder.display()))
    })?;
    if machine.has_disk_layer { files::warn_of_memory(folder) } else { Ok(()) }
}

/// The root of a node while it is built.
struct NewRoot(PathBuf);

impl NewRoot {
    /// Creates the place at which a file or folder can be mounted as `path`. Links of the image stay inside of it.
    fn point(&self, source: &Path, path: &Path) -> io::Result<PathBuf> {
        let place = rooted::resolve(&self.0, path)?;
        if source.is_dir() {
            fs::create_dir_all(&place)?;
        } else if !place.exists() {
            fs::create_dir_all(place.parent().expect("it lies below the root"))?;
            File::create(&place)?;
        }
        Ok(place)
    }

    /// Shows a file or folder of the machine in a way in which the node cannot change the original.
    fn show_privately(&self, source: &Path, path: &Path, machine: &Machine) -> io::Result<()> {
        if source.is_dir() {
            return overlay_with_changes(source, |store| Layer::of(path, store), &self.point(source, path)?, machine);
        }
        if source == Path::new(Mount::NULL_DEVICE) {
            return self.show(source, path);
        }

        // A single file can have no overlay. Its copy lies where no loss of power takes it, and outside the run's
        // folder, since it may be a secret.
        let copy = rooted::resolve(&machine.scratch.join("mounted"), path)?;
        if !copy.exists() {
            copy_file(source, &copy)?;
        }
        self.show(&copy, path)
    }

    fn show(&self, source: &Path, path: &Path) -> io::Result<()> {
        let shown = self.point(source, path).and_then(|place| files::show(source, &place));
        shown.map_err(|error| io::Error::other(format!("cannot mount {} in the image: {error}", path.display())))
    }
}
