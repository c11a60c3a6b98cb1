//! Systems whose nodes run a container image.

use std::collections::BTreeSet;
use std::path::PathBuf;

use grudge_linux::container::{Mount, SharedMount};
use grudge_packages::{ImageName, UnpackedImage};
use serde::{Deserialize, Serialize};

use super::{Mistake, Release, System, SystemError, Version};

/// A file or folder of an image that is replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct MountedPath {
    /// The file or folder of this machine, which is never changed; an empty folder in memory if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Its path in the image.
    pub to: String,
    /// Set if the node cannot change its own view of it either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// A name under which nodes see each other's changes to it. It then outlasts their restarts, and has no faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<String>,
}

impl MountedPath {
    pub(super) fn mount(&self) -> Mount {
        if let Some(name) = &self.shared {
            let origin = self.from.as_ref().map(PathBuf::from);
            return Mount::Shared(SharedMount { name: name.into(), origin, is_read_only: self.read_only });
        }

        match &self.from {
            Some(source) if self.read_only => Mount::ReadOnly(source.into()),
            Some(source) => Mount::Private(source.into()),
            None => Mount::Memory,
        }
    }
}

impl System {
    /// Returns true if any of its nodes or jobs runs an image.
    pub fn has_images(&self) -> bool {
        self.image.is_some() || self.roles.has_image()
    }

    /// Lets it run the image of a role, and drops what was meant for its own program.
    pub(super) fn replace_image(&mut self, image: ImageName) {
        self.command.clear();
        self.beside.clear();
        self.init.clear();
        self.args = None;
        self.user = None;

        // A release of the application is no tag of its database.
        if !image.needs_release() {
            self.release = None;
            self.upgrade.iter_mut().chain(&mut self.downgrade).for_each(|release| *release = Release::default());
        }
        self.image = Some(image);
    }

    /// Returns the name of the image of a release, or of the one without a release.
    pub(super) fn image_of(&self, release: Option<&Version>) -> Option<ImageName> {
        let image = self.image.as_ref()?;
        Some(release.map_or_else(|| image.clone(), |release| image.of_release(release.as_str())))
    }

    pub(super) fn images_of_releases(&self) -> BTreeSet<ImageName> {
        let releases = [self.release.as_ref()].into_iter().chain(self.releases().used().map(Some));
        releases.filter_map(|release| self.image_of(release)).collect()
    }

    /// Checks that each node has a command or an image.
    pub(super) fn check_command(&self) -> Result<(), Mistake> {
        self.variants().iter().try_for_each(System::check_command_of_node)
    }

    fn check_command_of_node(&self) -> Result<(), Mistake> {
        let has_own_image = self.roles.has_image();
        let has_packages = !has_own_image && self.releases.iter().any(|source| !source.from.is_empty());
        let has_mounts = self.roles.iter().any(|role| !role.volumes.is_empty() || !role.mounts.is_empty());

        let (keys, sentence): (&[&str], _) = match &self.image {
            None if self.command.is_empty() => (&[], "the key `command` is missing, or an `image` that has one"),
            None if self.args.is_some() => {
                (&["args", "roles"], "`args` can only be used with `image`: add them to `command`")
            }
            None if has_mounts => (&["roles"], "`volumes` and `mounts` can only be used with `image`"),
            Some(_) if has_packages => {
                (&["releases"], "the releases of an `image` are its tags: leave `from` out of `[[releases]]`")
            }
            _ => return Ok(()),
        };
        Err(Mistake::new(keys, sentence))
    }

    /// Returns its image as it lies in the cache; none if it runs the machine's programs.
    ///
    /// # Errors
    /// The image is not installed.
    pub fn unpacked_image(&self) -> Result<Option<UnpackedImage>, SystemError> {
        let Some(name) = self.image_of(self.release.as_ref()) else { return Ok(None) };
        let missing = || SystemError::Missing {
            system: self.name.clone(),
            file: format!("the image {name}").into(),
            install: "grudge install FILE.toml".to_owned(),
        };
        name.unpacked().map(Some).ok_or_else(missing)
    }

    pub(super) fn node_texts(&self) -> impl Iterator<Item = &String> {
        self.arguments().chain(self.texts()).chain(self.call_texts())
    }

    /// Shares the folder of its file with its nodes, if their commands or files refer to it.
    pub(super) fn share_here(&mut self) {
        let here = "{here}".to_owned();
        let mut values = self.parameters().values().into_values();
        let is_mentioned = self.node_texts().any(|text| text.contains(&here)) || values.any(|it| it.0.contains(&here));

        if is_mentioned && !self.shared_folders.contains(&here) {
            self.shared_folders.push(here);
        }
    }
}
