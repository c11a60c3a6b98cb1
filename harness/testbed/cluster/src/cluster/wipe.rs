//! Empties the disk of a node, as if its machine were replaced.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use grudge_linux::disk::{DATA, MACHINE_FOLDER};

use super::launch::Launcher;
use super::start::NodeStart;

impl Launcher {
    /// Removes all files of the node, which must have no process, and returns the number of entries in its data folder.
    /// Blocks meanwhile.
    pub(crate) fn wipe(&self) -> io::Result<usize> {
        self.machine.forget()?;
        let home = self.machine.own_folder();
        let data = own_entries(&home, Path::new(DATA))?;

        // Listings do not show the upper layers.
        let layers = Some(PathBuf::from(MACHINE_FOLDER)).filter(|layers| home.join(layers).exists());
        for entry in own_entries(&home, Path::new(""))?.iter().chain(&data).chain(&layers) {
            let path = home.join(entry);
            if path.symlink_metadata()?.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
        }

        // A later loss of power must not bring them back. A disk fault may prevent that, as it would on a machine.
        drop(File::open(&home)?.sync_all());

        if let Some(left) = own_entries(&home, Path::new(DATA))?.first() {
            return Err(io::Error::other(format!("{} is still there", left.display())));
        }
        Ok(data.len())
    }
}

/// Returns the paths from `home` of the entries of a folder, without the data folder and the files of the harness.
fn own_entries(home: &Path, folder: &Path) -> io::Result<Vec<PathBuf>> {
    let kept = NodeStart::files_of_harness().into_iter().chain([PathBuf::from(DATA)]);
    let kept: Vec<glob::Pattern> = kept.flat_map(|path| glob::Pattern::new(&path.to_string_lossy())).collect();

    let entries = fs::read_dir(home.join(folder))?.map(|entry| Ok(folder.join(entry?.file_name())));
    let mut entries = entries.collect::<io::Result<Vec<PathBuf>>>()?;
    entries.retain(|entry| !kept.iter().any(|pattern| pattern.matches_path(entry)));
    entries.sort();
    Ok(entries)
}
