//! What a file or folder has beside its content.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use anyhow::Result;
use rustix::fs::{XattrFlags, lgetxattr, llistxattr, lremovexattr, lsetxattr};

/// The most bytes of the names, or of one value, of extended attributes (xattr(7)).
const MAX_EXTENDED_BYTES: usize = 64 << 10;

/// The owner, the mode and the extended attributes. Overlays keep their notes in the last.
///
/// Times are left out, since the programs of a world see other ones.
pub(super) struct Attributes {
    pub metadata: Metadata,
    extended: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Attributes {
    pub(super) fn of(path: &Path) -> Result<Attributes> {
        let mut extended = BTreeMap::new();
        if llistxattr(path, &mut [0_u8; 0]).is_ok_and(|length| length > 0) {
            let mut names = vec![0; MAX_EXTENDED_BYTES];
            let length = llistxattr(path, &mut names[..])?;

            for name in names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
                let mut value = vec![0; MAX_EXTENDED_BYTES];
                let length = lgetxattr(path, name, &mut value[..])?;
                extended.insert(name.to_vec(), value[..length].to_vec());
            }
        }
        Ok(Attributes { metadata: path.symlink_metadata()?, extended })
    }

    /// Gives them to the file at a path.
    pub(super) fn restore(&self, path: &Path) -> Result<()> {
        let present = Attributes::of(path)?;
        let owner_of = |metadata: &Metadata| [metadata.uid(), metadata.gid()];

        // A new owner takes bits from the mode.
        let has_other_owner = owner_of(&present.metadata) != owner_of(&self.metadata);
        if has_other_owner {
            lchown(path, Some(self.metadata.uid()), Some(self.metadata.gid()))?;
        }
        if !self.metadata.is_symlink() && (has_other_owner || present.metadata.mode() != self.metadata.mode()) {
            fs::set_permissions(path, self.metadata.permissions())?;
        }

        for name in present.extended.keys().filter(|name| !self.extended.contains_key(*name)) {
            lremovexattr(path, name.as_slice())?;
        }
        for (name, value) in self.extended.iter().filter(|(name, value)| present.extended.get(*name) != Some(value)) {
            lsetxattr(path, name.as_slice(), value, XattrFlags::empty())?;
        }
        Ok(())
    }
}
