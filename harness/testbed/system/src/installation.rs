//! What a system needs on this machine: the packages of its releases, its images, and other programs.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use grudge_console::exit::Failure;
use grudge_console::names::shortened;
use grudge_nodes_catalog as systems;
use grudge_packages::ImageName;

use super::{Need, Releases, System, SystemError, programs};

/// Time limit of the command that prints a version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of digits of an image's id that engines show.
const SHORT_ID_DIGITS: usize = 12;

/// The programs of a system on this machine.
#[derive(Clone, Copy)]
pub struct Installation<'a> {
    system: &'a System,
    releases: Releases<'a>,
}

impl<'a> Installation<'a> {
    pub(super) fn of(system: &'a System) -> Installation<'a> {
        Installation { system, releases: system.releases() }
    }

    /// Puts the releases and images that it uses into the cache, and the programs that come with it, unless they are
    /// there. Starts no thread.
    ///
    /// # Errors
    /// It has no source for one of them, or a package cannot be installed.
    pub fn install(&self) -> Result<(), Failure> {
        self.releases.check_sources().map_err(|cause| self.system.unusable(cause))?;
        self.releases.check_processor().map_err(|cause| self.system.unusable(cause))?;

        for version in self.releases.used() {
            for package in self.releases.packages_of(version) {
                package
                    .install()
                    .with_context(|| format!("cannot install {package} for {}@{version}", self.system.name))?;
            }
        }

        self.check_image_is_chosen()?;
        self.check_images_are_built()?;
        for image in self.images() {
            image.install().with_context(|| format!("cannot install the image {image}"))?;
        }

        // Many tests need none of them, such as those that perform no action.
        if self.system.all_texts().iter().any(|text| text.contains(programs::PLACEHOLDER))
            && let Err(error) = programs::write()
        {
            tracing::warn!("{error:#}");
        }
        Ok(())
    }

    /// Checks that all its requirements are installed.
    ///
    /// # Errors
    /// Something is missing; the error says how to install it.
    pub fn check(&self) -> Result<(), SystemError> {
        self.check_releases_installed()?;

        match self.missing().next() {
            None => Ok(()),
            Some(Need { file, install }) => Err(SystemError::Missing {
                system: self.system.name.clone(),
                file: file.clone(),
                install: install.clone(),
            }),
        }
    }

    /// Checks that the releases that it uses are in the cache.
    pub(super) fn check_releases_installed(&self) -> Result<(), SystemError> {
        self.releases.check_sources().map_err(|cause| self.system.unusable(cause))?;
        for variant in self.system.variants() {
            variant.unpacked_image()?;
        }

        for version in self.releases.used() {
            if let Some(package) = self.releases.packages_of(version).iter().find(|package| !package.is_installed()) {
                let system = if systems::text(&self.system.name).is_some() { &self.system.name } else { "FILE.toml" };
                let install = format!("grudge install {system}@{version}");
                return Err(SystemError::Missing {
                    system: self.system.name.clone(),
                    file: package.to_string().into(),
                    install,
                });
            }
        }
        Ok(())
    }

    /// Returns its requirements that are not installed. A release brings all that it needs.
    pub fn missing(self) -> impl Iterator<Item = &'a Need> {
        self.system
            .needs
            .iter()
            .filter(move |need| (self.system.release.is_none() || self.system.image.is_some()) && !need.is_met())
    }

    /// Returns the images that its nodes may run.
    pub fn images(&self) -> BTreeSet<ImageName> {
        self.system.variants().iter().flat_map(System::images_of_releases).collect()
    }

    /// Checks that it names one image for its nodes to begin with.
    pub(super) fn check_image_is_chosen(&self) -> Result<(), SystemError> {
        match self.images().into_iter().find(ImageName::needs_release) {
            Some(image) => {
                Err(self.system.unusable(format!("the image {image} needs a release: name one with --release")))
            }
            None => Ok(()),
        }
    }

    /// Checks that the user has built the images that are theirs. A registry may have a stranger's under the same name.
    pub(super) fn check_images_are_built(&self) -> Result<(), SystemError> {
        for role in self.system.roles.iter() {
            let Some(build) = &role.build else { continue };
            if let Some(image) =
                self.system.of_roles([role]).images_of_releases().into_iter().find(ImageName::needs_registry)
            {
                return Err(self.system.unusable(format!(
                    "Grudge builds no images, and no engine has {image}: run `{build}`, or let `image` name an archive \
                     that `docker save` has written. Without an image, a service runs this machine's programs: see \
                     docs/compose.md"
                )));
            }
        }
        Ok(())
    }

    /// Returns the first line that its `version` prints, or describes its image; none if it has neither, or the command
    /// fails.
    pub async fn version(&self) -> Option<String> {
        if self.system.image.is_some() || (self.system.has_images() && self.system.version.is_empty()) {
            return self.describe_images();
        }

        let line = self.system.values().outside_command(&self.system.version);
        let (program, arguments) = line.split_first()?;
        let mut command = tokio::process::Command::new(program);
        command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);

        let output = tokio::time::timeout(VERSION_TIMEOUT, command.output()).await.ok()?.ok()?;
        if !output.status.success() {
            return None;
        }

        // Some programs print their version to standard error.
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        let first_line = printed.trim().lines().next()?;
        Some(shortened(first_line, 200))
    }

    /// Checks that a version which its program has reported fits its release. If a package lacks the program, that of
    /// the machine is found instead.
    pub fn check_version(&self, printed: Option<&str>) -> Result<(), SystemError> {
        // A tag need not be the version of the program in the image.
        match self.system.release.as_ref().zip(printed).filter(|_| !self.system.has_images()) {
            Some((release, printed)) if release.is_denied_by(printed) => Err(self.system.unusable(format!(
                "release {release} was asked for, but the program reports `{printed}`: `path` in the release's `from` \
                 must name the folder of its programs"
            ))),
            _ => Ok(()),
        }
    }

    /// Describes its images for a report, each by its name and its id.
    pub(super) fn describe_images(&self) -> Option<String> {
        let names: BTreeSet<_> =
            self.system.variants().iter().filter_map(|it| it.image_of(it.release.as_ref())).collect();
        let describe =
            |name: &ImageName| Some(format!("image {name} ({})", name.unpacked()?.id.get(..SHORT_ID_DIGITS)?));
        Some(names.iter().map(describe).collect::<Option<Vec<_>>>()?.join(", "))
    }
}
