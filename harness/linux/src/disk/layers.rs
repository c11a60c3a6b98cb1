//! The upper layers of a node's overlays ([`crate::container`]), as far as the disk must know them.

use std::path::{Component, Path, PathBuf};

use nix::sys::stat::{FileStat, SFlag};

/// The hidden folder of a disk with the files that its node has written outside its own folder.
pub const MACHINE_FOLDER: &str = ".grudge-machine";

/// The folder of a layer below which files have the paths that the node knows.
const FILES: &str = "files";

/// The mode of a file that stands for a whiteout, by which an overlay hides a file of its lower layer. A real one is a
/// device, which the folder underneath refuses if it lies on an overlay itself, as in a container.
pub(super) const WHITEOUT: nix::libc::mode_t = SFlag::S_IFIFO.bits() | nix::libc::S_ISVTX;

/// The folders of one overlay.
pub struct Layer {
    /// The folder with the files that the node has changed.
    pub upper: PathBuf,
    /// The folder in which the kernel prepares such changes.
    pub work: PathBuf,
}

impl Layer {
    /// Returns the place in `store` for the overlay of that folder.
    pub(crate) fn of(folder: &Path, store: &Path) -> Layer {
        Layer::named(folder, folder, store)
    }

    /// Returns the place in `store` for the overlay of a root, of which a node has one for each name.
    pub(crate) fn of_root(name: &Path, store: &Path) -> Layer {
        Layer::named(name, Path::new("/"), store)
    }

    fn named(name: &Path, folder: &Path, store: &Path) -> Layer {
        let own = store.join(format!("{:08x}", crc32fast::hash(name.as_os_str().as_encoded_bytes())));
        Layer { upper: own.join(FILES).join(folder.strip_prefix("/").unwrap_or(folder)), work: own.join("work") }
    }
}

/// Converts a path on the disk to that of the node: relative to its folder, or absolute. Returns `None` for the files
/// of the harness and of overlays.
pub(super) fn path_of_node(on_disk: &Path) -> Option<PathBuf> {
    let Ok(in_store) = on_disk.strip_prefix(MACHINE_FOLDER) else {
        let first = on_disk.components().next().map(Component::as_os_str);
        return if first.is_some_and(super::harness_file::is_hidden) { None } else { Some(on_disk.to_owned()) };
    };

    let in_layer: PathBuf = in_store.components().skip(1).collect();
    Some(Path::new("/").join(in_layer.strip_prefix(FILES).ok()?))
}

/// Finds the file that a node has changed at this absolute path, and returns its path on the disk in `folder`.
pub(super) fn find_changed(folder: &Path, path: &Path) -> Option<PathBuf> {
    let layers = std::fs::read_dir(folder.join(MACHINE_FOLDER)).ok()?;
    let path = path.strip_prefix("/").ok()?;

    let in_layer = |layer: std::fs::DirEntry| Path::new(MACHINE_FOLDER).join(layer.file_name()).join(FILES).join(path);
    layers.flatten().map(in_layer).filter(|on_disk| folder.join(on_disk).exists()).min()
}

/// Shows a file that stands for a whiteout as one.
pub(super) fn with_whiteout(mut stat: FileStat) -> FileStat {
    if stat.st_mode == WHITEOUT {
        stat.st_mode = SFlag::S_IFCHR.bits();
    }
    stat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_in_an_upper_layer_has_the_path_that_its_node_knows() {
        let layer = Layer::of(Path::new("/var"), Path::new(MACHINE_FOLDER));
        assert_eq!(path_of_node(&layer.upper.join("lib/db")), Some("/var/lib/db".into()));
        assert_eq!(path_of_node(Path::new("data/wal")), Some("data/wal".into()));
        assert_eq!(path_of_node(&layer.work.join("#1")), None);
        assert_eq!(path_of_node(Path::new(".grudge-canary")), None);
    }
}
