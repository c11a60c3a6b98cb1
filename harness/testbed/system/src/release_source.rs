//! The sources of a system's releases, and the environment in which the programs of one are found.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::PathBuf;

use glob::Pattern;
use grudge_packages::{ImageName, Package, Processor};
use serde::{Deserialize, Serialize};

use super::{Mistake, ParameterValues, System, Version};

/// An entry of `[[releases]]`: releases that come from the same packages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReleaseSource {
    /// Their versions, and patterns for further ones.
    pub versions: Vec<String>,
    /// The only processor for which the entry counts; without one, it counts for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processor: Option<Processor>,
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
    fn fits_this_machine(&self) -> bool {
        self.processor.is_none_or(|processor| processor == Processor::THIS)
    }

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

/// The releases of a system.
#[derive(Clone, Copy)]
pub struct Releases<'a> {
    sources: &'a [ReleaseSource],
    /// The one with which nodes begin.
    chosen: Option<&'a Version>,
    upgrade: Option<&'a Version>,
    downgrade: Option<&'a Version>,
    image: Option<&'a ImageName>,
    /// True if they choose an image, and so need no source.
    are_tags: bool,
}

impl<'a> Releases<'a> {
    pub(super) fn of(system: &'a System) -> Releases<'a> {
        let mut images_of_roles = system.roles.iter().flat_map(|role| &role.image);

        Releases {
            sources: &system.releases,
            chosen: system.release.as_ref(),
            upgrade: system.upgrade.as_ref().and_then(|other| other.release.as_ref()),
            downgrade: system.downgrade.as_ref().and_then(|other| other.release.as_ref()),
            image: system.image.as_ref(),
            are_tags: system.image.is_some() || images_of_roles.any(ImageName::needs_release),
        }
    }

    pub(super) fn chosen(self) -> Option<&'a Version> {
        self.chosen
    }

    /// Returns the releases that the file lists for this machine, and those of its image, oldest first.
    #[must_use]
    pub fn listed(self) -> BTreeSet<Version> {
        let listed = self.sources.iter().filter(|source| source.fits_this_machine());
        let listed = listed.flat_map(|source| source.versions.clone());
        listed.chain(self.image.into_iter().flat_map(ImageName::releases)).flat_map(|text| text.parse()).collect()
    }

    /// Returns the source of a release: an entry that lists it, or else one with a pattern for it. Of several, it is
    /// the first for this machine. If there is none, it is one for another processor, which cannot be installed.
    fn source_of(self, version: &Version) -> Option<&'a ReleaseSource> {
        let candidates = self.sources.iter().filter(|source| source.lists(version) || source.permits(version));
        candidates.min_by_key(|source| (!source.fits_this_machine(), !source.lists(version)))
    }

    pub(super) fn chosen_source(self) -> Option<&'a ReleaseSource> {
        self.source_of(self.chosen?)
    }

    /// Returns the releases that nodes may run: the chosen one, and those of `[upgrade]` and `[downgrade]`.
    pub fn used(self) -> impl Iterator<Item = &'a Version> {
        [self.chosen, self.upgrade, self.downgrade].into_iter().flatten()
    }

    /// Checks that each release that is used has a source.
    pub(super) fn check_sources(self) -> Result<(), Mistake> {
        for (index, source) in self.sources.iter().enumerate() {
            let wrong = |sentence: String| Mistake::new(&["releases"], sentence).in_entry(&index);

            if source.versions.is_empty() || (source.from.is_empty() && !self.are_tags) {
                let sentence = "an entry of `[[releases]]` needs at least one of `versions`, and one of `from`";
                return Err(wrong(sentence.to_owned()));
            }
            for text in &source.versions {
                text.replace('*', "0").parse::<Version>().map_err(|why| wrong(why).in_entry(&"versions"))?;
            }
            source.check_pins().map_err(|why| wrong(why).in_entry(&"from"))?;
        }

        let lacks_source = |version: &&Version| !self.are_tags && self.source_of(version).is_none();
        let Some(unknown) = self.used().find(lacks_source) else { return Ok(()) };

        let listed: Vec<String> = self.listed().iter().map(ToString::to_string).collect();
        let sentence = match listed.is_empty() {
            true => format!("there is no source for release {unknown}: add `[[releases]]` to the system file"),
            false => format!("there is no source for release {unknown}; the releases are {}", listed.join(", ")),
        };
        let keys: &[&str] = if self.chosen == Some(unknown) { &["release"] } else { &["upgrade", "downgrade"] };
        Err(Mistake::new(keys, sentence).in_text(unknown.as_str()))
    }

    /// Checks that each release that is used has packages for this machine. This is no mistake of the file: a run of
    /// another machine can still be read.
    pub(super) fn check_processor(self) -> Result<(), String> {
        let is_foreign = |version: &&Version| self.source_of(version).is_some_and(|source| !source.fits_this_machine());
        let Some(foreign) = self.used().find(is_foreign) else { return Ok(()) };

        let listed: Vec<String> = self.listed().iter().map(ToString::to_string).collect();
        let others =
            if listed.is_empty() { String::new() } else { format!("choose one of {}, or ", listed.join(", ")) };
        Err(format!(
            "release {foreign} has no package for this machine's processor, {}; {others}name a build of your own in \
             `[[releases]]`",
            Processor::THIS
        ))
    }

    /// Returns the packages of a release.
    pub fn packages_of(self, version: &Version) -> Vec<Package> {
        let mut packages = self.source_of(version).map(|source| source.from.clone()).unwrap_or_default();
        for text in packages.iter_mut().flat_map(Package::texts_mut) {
            *text = text.replace("{release}", version.as_str());
        }
        packages
    }

    /// Returns the folder of the first package of the chosen release.
    pub(super) fn folder(self) -> Option<PathBuf> {
        self.packages_of(self.chosen?).first().map(Package::folder)
    }

    /// Adds the variables of the chosen release to those of a command. The placeholders in both are left as they are.
    pub(super) fn with_environment(self, mut variables: BTreeMap<String, String>) -> BTreeMap<String, String> {
        let Some((version, source)) = self.chosen.zip(self.chosen_source()) else { return variables };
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
}
