//! Folders and files that several nodes mount together. They lie in the cluster's memory, where no fault reaches them.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::copy::{copy_entries, copy_file};
use super::{Machine, files};
use crate::disk::Layer;
use crate::rooted;

/// A mount through which a node sees the changes of all others that have one of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedMount {
    /// Its name. `a/b` is a part of `a`.
    pub name: PathBuf,
    /// The file or folder of the machine with which the whole begins, and which is never changed.
    pub origin: Option<PathBuf>,
    /// Set if this node cannot change it.
    pub is_read_only: bool,
}

impl SharedMount {
    /// Returns the place at which the harness has it, and creates an empty folder there unless something exists.
    pub(super) fn existing_place(&self, machine: &Machine) -> io::Result<PathBuf> {
        let place = place_of(&self.name, machine)?;
        if !place.exists() {
            fs::create_dir_all(&place)?;
            fs::set_permissions(&place, fs::Permissions::from_mode(0o755))?;
        }
        Ok(place)
    }

    /// Creates it unless another node has. `in_image` is what it will cover in this node.
    pub(super) fn create(&self, in_image: &Path, machine: &Machine) -> io::Result<()> {
        let whole = PathBuf::from_iter(self.name.iter().take(1));
        let place = place_of(&whole, machine)?;

        match &self.origin {
            Some(_) if place.exists() => Ok(()),
            Some(file) if !file.is_dir() => copy_file(file, &place),

            Some(folder) => {
                fs::create_dir_all(&place)?;
                let layer = Layer::of(&whole, &machine.scratch.with_file_name("shared-changes"));
                files::overlay(folder, &layer, &place, machine)
            }

            // A job may yet create this part of a volume, also as a file.
            None if self.name != whole => Ok(()),

            // As in Docker, a volume that is still empty gets what the image has there.
            None => {
                let is_empty = fs::read_dir(self.existing_place(machine)?)?.next().is_none();
                if is_empty && in_image.is_dir() { copy_entries(in_image, &place) } else { Ok(()) }
            }
        }
    }
}

fn place_of(name: &Path, machine: &Machine) -> io::Result<PathBuf> {
    rooted::resolve(&machine.scratch.with_file_name("shared"), name)
}
