//! The sources of a system's releases, and the environment in which the programs of one are found.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::PathBuf;

use anyhow::Context;
use glob::Pattern;
use grudge_console::exit::Failure;
use grudge_linux::container::user::User;
use grudge_nodes_catalog as systems;
use grudge_packages::{ImageName, Package};
use serde::{Deserialize, Serialize};

use super::{Mistake, ParameterValues, System, SystemError, Version, programs};

/// The user of a release whose own one this machine lacks, since no package has added it.
const FALLBACK_USER: &str = "nobody";

/// An entry of `[[releases]]`: releases that come from the same packages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReleaseSource {
    /// Their versions, and patterns for further ones.
    pub versions: Vec<String>,
    /// The packages of a release, in whose texts `{release}` is its version. An image needs none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<Package>,
    /// Defaults of parameters that differ from those of the system.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: ParameterValues,
    /// Further variables for all commands, also those outside the nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
}

impl ReleaseSource {
    fn lists(&self, version: &Version) -> bool {
        self.versions.iter().any(|listed| listed == version.as_str())
    }

    fn permits(&self, version: &Version) -> bool {
        self.versions.iter().flat_map(|text| Pattern::new(text)).any(|pattern| pattern.matches(version.as_str()))
    }

    /// Checks that no pins stand for several releases, which would all be the same program.
    fn check_pins(&self) -> Result<(), String> {
        let is_single = matches!(&self.versions[..], [version] if !version.contains('*'));
        let varies = |package: &&Package| package.to_string().contains("{release}");

        match self.from.iter().filter(varies).find(|package| package.has_own_pins() && !is_single) {
            Some(package) => Err(format!("the `pins` of {package} fit one release: give each its own `[[releases]]`")),
            None => Ok(()),
        }
    }
}

impl System {
    /// Returns its name, with its release if it has one: `etcd@3.5.1`.
    pub fn title(&self) -> String {
        self.release.as_ref().map_or_else(|| self.name.clone(), |release| format!("{}@{release}", self.name))
    }

    /// Returns the releases that its file lists, and those of its image, oldest first.
    #[must_use]
    pub fn listed_releases(&self) -> BTreeSet<Version> {
        let listed = self.releases.iter().flat_map(|source| source.versions.clone());
        listed.chain(self.image.iter().flat_map(ImageName::releases)).flat_map(|text| text.parse()).collect()
    }

    /// Returns the source of a release: the entry that lists it, or else the first with a pattern for it.
    fn source_of(&self, version: &Version) -> Option<&ReleaseSource> {
        let listed = self.releases.iter().find(|source| source.lists(version));
        listed.or_else(|| self.releases.iter().find(|source| source.permits(version)))
    }

    pub(super) fn chosen_release(&self) -> Option<&ReleaseSource> {
        self.source_of(self.release.as_ref()?)
    }

    /// Returns the releases that its nodes may run: its own, and those of `[upgrade]` and `[downgrade]`.
    pub fn used_releases(&self) -> impl Iterator<Item = &Version> {
        let others = self.upgrade.iter().chain(&self.downgrade).flat_map(|other| &other.release);
        self.release.iter().chain(others)
    }

    /// Checks that it has a source for each release that it uses.
    pub(super) fn check_release_sources(&self) -> Result<(), Mistake> {
        for (index, source) in self.releases.iter().enumerate() {
            let wrong = |sentence: String| Mistake::new(&["releases"], sentence).in_entry(&index);

            if source.versions.is_empty() || (source.from.is_empty() && !self.has_tags()) {
                let sentence = "an entry of `[[releases]]` needs at least one of `versions`, and one of `from`";
                return Err(wrong(sentence.to_owned()));
            }
            for text in &source.versions {
                text.replace('*', "0").parse::<Version>().map_err(|why| wrong(why).in_entry(&"versions"))?;
            }
            source.check_pins().map_err(|why| wrong(why).in_entry(&"from"))?;
        }

        let lacks_source = |version: &&Version| !self.has_tags() && self.source_of(version).is_none();
        let Some(unknown) = self.used_releases().find(lacks_source) else { return Ok(()) };

        let listed: Vec<String> = self.listed_releases().iter().map(ToString::to_string).collect();
        let sentence = match listed.is_empty() {
            true => format!("there is no source for release {unknown}: add `[[releases]]` to the system's file"),
            false => format!("there is no source for release {unknown}; the releases are {}", listed.join(", ")),
        };
        let keys: &[&str] =
            if self.release.as_ref() == Some(unknown) { &["release"] } else { &["upgrade", "downgrade"] };
        Err(Mistake::new(keys, sentence).in_text(unknown.as_str()))
    }

    /// Returns the packages of a release.
    pub fn packages_of(&self, version: &Version) -> Vec<Package> {
        let mut packages = self.source_of(version).map(|source| source.from.clone()).unwrap_or_default();
        for text in packages.iter_mut().flat_map(Package::texts_mut) {
            *text = text.replace("{release}", version.as_str());
        }
        packages
    }

    /// Returns the folder of the first package of its release.
    pub(super) fn release_folder(&self) -> Option<PathBuf> {
        self.packages_of(self.release.as_ref()?).first().map(Package::folder)
    }

    /// Adds the variables of its release to those of a command. The placeholders in both are left as they are.
    pub(super) fn with_release_environment(&self, mut variables: BTreeMap<String, String>) -> BTreeMap<String, String> {
        let Some((version, source)) = self.release.as_ref().zip(self.chosen_release()) else { return variables };
        variables.extend(source.environment.clone());

        let packages = self.packages_of(version);
        let programs: Vec<PathBuf> = packages.iter().flat_map(Package::program_folders).collect();
        let python: Vec<PathBuf> = packages.iter().filter_map(Package::python_folder).collect();
        let node: Vec<PathBuf> = packages.iter().filter_map(Package::node_folder).collect();

        for (name, folders) in [("PATH", programs), ("PYTHONPATH", python), ("NODE_PATH", node)] {
            if folders.is_empty() {
                continue;
            }

            let before = variables.remove(name).or_else(|| env::var(name).ok()).filter(|before| !before.is_empty());
            let all: Vec<String> = folders.iter().map(|folder| folder.display().to_string()).chain(before).collect();
            variables.insert(name.to_owned(), all.join(":"));
        }
        variables
    }

    /// Returns the user under whom its nodes run.
    pub fn node_user(&self) -> Option<String> {
        let user = self.user.as_deref()?;
        let is_of_packages = self.release.is_some() && self.image.is_none();
        Some(if is_of_packages && !User::exists(user) { FALLBACK_USER } else { user }.to_owned())
    }

    /// Checks that the releases that it uses are in the cache.
    pub(super) fn check_releases_installed(&self) -> Result<(), SystemError> {
        self.check_release_sources().map_err(|cause| self.unusable(cause))?;
        for variant in self.variants() {
            variant.unpacked_image()?;
        }

        for version in self.used_releases() {
            if let Some(package) = self.packages_of(version).iter().find(|package| !package.is_installed()) {
                let system = if systems::text(&self.name).is_some() { &self.name } else { "FILE.toml" };
                let install = format!("grudge install {system}@{version}");
                return Err(SystemError::Missing {
                    system: self.name.clone(),
                    file: package.to_string().into(),
                    install,
                });
            }
        }
        Ok(())
    }

    /// Puts the releases and images that it uses into the cache, and the programs that come with it, unless they are
    /// there. Starts no thread.
    ///
    /// # Errors
    /// It has no source for one of them, or a package cannot be installed.
    pub fn install(&self) -> Result<(), Failure> {
        self.check_release_sources().map_err(|cause| self.unusable(cause))?;

        for version in self.used_releases() {
            for package in self.packages_of(version) {
                package.install().with_context(|| format!("cannot install {package} for {}@{version}", self.name))?;
            }
        }

        self.check_image_is_chosen()?;
        self.check_images_are_built()?;
        for image in self.used_images() {
            image.install().with_context(|| format!("cannot install the image {image}"))?;
        }

        // Many tests need none of them, such as those that perform no action.
        if self.all_texts().iter().any(|text| text.contains(programs::PLACEHOLDER))
            && let Err(error) = programs::write()
        {
            tracing::warn!("{error:#}");
        }
        Ok(())
    }
}
