//! Systems whose nodes run a container image.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use grudge_linux::container::Image;

use super::{Mistake, NodeContext, System, SystemError, Version, programs};
use crate::packages::{ImageName, UnpackedImage};

/// The number of digits of an image's id that engines show.
const SHORT_ID_DIGITS: usize = 12;

impl System {
    /// Returns the name of the image of a release, or of the one without a release.
    fn image_of(&self, release: Option<&Version>) -> Option<ImageName> {
        let image = self.image.as_ref()?;
        Some(release.map_or_else(|| image.clone(), |release| image.of_release(release.as_str())))
    }

    /// Returns the images that its nodes may run.
    pub fn used_images(&self) -> BTreeSet<ImageName> {
        let releases = [self.release.as_ref()].into_iter().chain(self.used_releases().map(Some));
        releases.filter_map(|release| self.image_of(release)).collect()
    }

    /// Checks that it has a command or an image.
    pub(super) fn check_command(&self) -> Result<(), Mistake> {
        let has_packages = self.releases.iter().any(|source| !source.from.is_empty());

        let (keys, sentence): (&[&str], _) = match &self.image {
            None if self.command.is_empty() => (&[], "missing field `command`, or an `image` that has one"),
            None if self.args.is_some() => (&["args"], "`args` can only be used with `image`: add them to `command`"),
            Some(_) if has_packages => {
                (&["releases"], "the releases of an `image` are its tags: leave `from` out of `[[releases]]`")
            }
            _ => return Ok(()),
        };
        Err(Mistake::new(keys, sentence))
    }

    /// Checks that it names one image for its nodes to begin with.
    pub(super) fn check_image_is_chosen(&self) -> Result<(), SystemError> {
        match self.image_of(self.release.as_ref()).filter(ImageName::needs_release) {
            Some(image) => Err(self.unusable(format!("the image {image} needs a release: name one with --release"))),
            None => Ok(()),
        }
    }

    /// Returns its image as it lies in the cache; none if it runs the machine's programs.
    ///
    /// # Errors
    /// The image is not installed.
    pub(crate) fn unpacked_image(&self) -> Result<Option<UnpackedImage>, SystemError> {
        let Some(name) = self.image_of(self.release.as_ref()) else { return Ok(None) };
        let missing = || SystemError::Missing {
            system: self.name.clone(),
            file: format!("the image {name}").into(),
            install: "grudge install FILE.toml".to_owned(),
        };
        name.unpacked().map(Some).ok_or_else(missing)
    }

    /// Describes its image for a report: its name and its id.
    pub(super) fn describe_image(&self) -> Option<String> {
        let name = self.image_of(self.release.as_ref())?;
        Some(format!("image {name} ({})", name.unpacked()?.id.get(..SHORT_ID_DIGITS)?))
    }

    /// Returns the command line of a node in that image. As in Kubernetes, `command` replaces the entry point and its
    /// arguments, and `args` only the arguments.
    ///
    /// # Errors
    /// Neither the system nor the image has a command.
    pub(crate) fn line_in(&self, image: &UnpackedImage, node: &NodeContext<'_>) -> Result<Vec<String>, SystemError> {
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
    pub(crate) fn container_of(&self, image: &UnpackedImage, first: &System, inherited: Vec<String>) -> Image {
        let config = &image.config;
        let variables = config.env.iter().flatten().filter_map(|variable| variable.split_once('='));

        // A release that lacks a volume of another one must find its files all the same.
        let releases: Vec<UnpackedImage> = first.used_images().iter().filter_map(ImageName::unpacked).collect();
        let volumes: BTreeSet<PathBuf> = releases.iter().flat_map(UnpackedImage::volumes).collect();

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
