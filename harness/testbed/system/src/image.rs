//! Systems whose nodes run a container image.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use grudge_linux::container::{Image, Mount, SharedMount};
use grudge_packages::{ImageName, UnpackedImage};
use serde::{Deserialize, Serialize};

use super::{Mistake, NodeContext, Release, System, SystemError, Version, programs};

/// The number of digits of an image's id that engines show.
const SHORT_ID_DIGITS: usize = 12;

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
    fn mount(&self) -> Mount {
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
        self.image.is_some() || self.roles.iter().any(|role| role.image.is_some())
    }

    /// Returns true if its releases choose an image.
    pub(super) fn has_tags(&self) -> bool {
        self.image.is_some() || self.roles.iter().flat_map(|role| &role.image).any(ImageName::needs_release)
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
    fn image_of(&self, release: Option<&Version>) -> Option<ImageName> {
        let image = self.image.as_ref()?;
        Some(release.map_or_else(|| image.clone(), |release| image.of_release(release.as_str())))
    }

    /// Returns the images that its nodes may run.
    pub fn used_images(&self) -> BTreeSet<ImageName> {
        self.variants().iter().flat_map(System::images_of_releases).collect()
    }

    fn images_of_releases(&self) -> BTreeSet<ImageName> {
        let releases = [self.release.as_ref()].into_iter().chain(self.used_releases().map(Some));
        releases.filter_map(|release| self.image_of(release)).collect()
    }

    /// Checks that each node has a command or an image.
    pub(super) fn check_command(&self) -> Result<(), Mistake> {
        self.variants().iter().try_for_each(System::check_command_of_node)
    }

    fn check_command_of_node(&self) -> Result<(), Mistake> {
        let has_own_image = self.roles.iter().any(|role| role.image.is_some());
        let has_packages = !has_own_image && self.releases.iter().any(|source| !source.from.is_empty());
        let has_mounts = self.roles.iter().any(|role| !role.volumes.is_empty() || !role.mounts.is_empty());

        let (keys, sentence): (&[&str], _) = match &self.image {
            None if self.command.is_empty() => (&[], "missing field `command`, or an `image` that has one"),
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

    /// Checks that it names one image for its nodes to begin with.
    pub(super) fn check_image_is_chosen(&self) -> Result<(), SystemError> {
        match self.used_images().into_iter().find(ImageName::needs_release) {
            Some(image) => Err(self.unusable(format!("the image {image} needs a release: name one with --release"))),
            None => Ok(()),
        }
    }

    /// Checks that the user has built the images that are theirs. A registry may have a stranger's under the same name.
    pub(super) fn check_images_are_built(&self) -> Result<(), SystemError> {
        for role in &self.roles {
            let Some(build) = &role.build else { continue };
            if let Some(image) = self.of_roles([role]).images_of_releases().into_iter().find(ImageName::needs_registry)
            {
                return Err(self.unusable(format!(
                    "Grudge builds no images, and no engine has {image}: run `{build}`, or let `image` name an archive \
                     that `docker save` has written. Without an image, a service runs this machine's programs: see \
                     docs/compose.md"
                )));
            }
        }
        Ok(())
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

    /// Describes its images for a report, each by its name and its id.
    pub(super) fn describe_images(&self) -> Option<String> {
        let names: BTreeSet<_> = self.variants().iter().filter_map(|it| it.image_of(it.release.as_ref())).collect();
        let describe =
            |name: &ImageName| Some(format!("image {name} ({})", name.unpacked()?.id.get(..SHORT_ID_DIGITS)?));
        Some(names.iter().map(describe).collect::<Option<Vec<_>>>()?.join(", "))
    }

    /// Returns the command line of a node in that image. As in Kubernetes, `command` replaces the entry point and its
    /// arguments, and `args` only the arguments.
    ///
    /// # Errors
    /// Neither the system nor the image has a command.
    pub fn line_in(&self, image: &UnpackedImage, node: &NodeContext<'_>) -> Result<Vec<String>, SystemError> {
        let args = self.args.as_ref().map(|args| self.line(args, node));
        let parts = match self.command.is_empty() {
            true => [image.config.entrypoint.clone(), args.or_else(|| image.config.cmd.clone())],
            false => [Some(self.command_line(node)), args],
        };

        let line: Vec<String> = parts.into_iter().flatten().flatten().collect();
        match line.is_empty() {
            true => Err(self.unusable("its image has no entry point: add a `command`")),
            false => Ok(line),
        }
    }

    /// Describes the container of a node in that image, whose commands get these variables too. `first` is the system in
    /// the release with which nodes begin.
    pub fn container_of(&self, image: &UnpackedImage, first: &System, inherited: Vec<String>) -> Image {
        let config = &image.config;
        let variables = config.env.iter().flatten().filter_map(|variable| variable.split_once('='));

        // A release that lacks a volume of another one must find its files all the same.
        let releases: Vec<UnpackedImage> = first.images_of_releases().iter().filter_map(ImageName::unpacked).collect();
        let mut volumes: BTreeSet<PathBuf> = releases.iter().flat_map(UnpackedImage::volumes).collect();

        let in_image = |path: &String| Path::new("/").join(path);
        let mounts = self.roles.iter().flat_map(|role| &role.mounts);
        let mounts: BTreeMap<_, _> = mounts.map(|path| (in_image(&path.to), path.mount())).collect();
        volumes.extend(self.roles.iter().flat_map(|role| &role.volumes).map(in_image));
        volumes.retain(|path| !mounts.contains_key(path));

        // An engine begins each image afresh, so no old program hides a new one. A node without a place for its data
        // would lose that.
        let has_place = !volumes.is_empty() || self.node_texts().any(|text| text.contains("{data}"));
        let layer = if has_place { image.root() } else { PathBuf::from("/") };

        let mut shown: Vec<PathBuf> = self.shared_folders.iter().map(PathBuf::from).collect();
        if self.node_texts().any(|text| text.contains(programs::PLACEHOLDER)) {
            shown.push(programs::folder());
        }

        Image {
            root: image.root(),
            environment: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            inherited,
            user: config.user.clone().filter(|user| !user.is_empty()),
            folder: Path::new("/").join(config.working_dir.as_deref().unwrap_or_default()),
            volumes: volumes.into_iter().collect(),
            layer,
            shown,
            mounts,
        }
    }

    fn node_texts(&self) -> impl Iterator<Item = &String> {
        self.arguments().chain(self.texts()).chain(self.call_texts())
    }

    /// Shares the folder of its file with its nodes, if their commands or files refer to it.
    pub(super) fn share_here(&mut self) {
        let here = "{here}".to_owned();
        let mut values = self.parameter_values().into_values();
        let is_mentioned = self.node_texts().any(|text| text.contains(&here)) || values.any(|it| it.0.contains(&here));

        if is_mentioned && !self.shared_folders.contains(&here) {
            self.shared_folders.push(here);
        }
    }
}
