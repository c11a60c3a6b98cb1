//! The key `like`, by which a description takes the keys that it omits from another system.

use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Mistake, System, Version, is_path};

/// The most files in a chain of `like`.
pub(super) const MAX_DEPTH: usize = 100;

/// The place of a description.
#[derive(Clone, Default)]
pub struct Origin {
    /// The folder at which its paths begin; none if it is built in.
    folder: Option<PathBuf>,
    /// The files whose `like` has led to it, and its own.
    chain: Vec<PathBuf>,
}

impl Origin {
    /// Returns the place of a description that is part of another file in that folder.
    pub fn inline(folder: Option<&Path>) -> Origin {
        Origin { folder: folder.map(Path::to_owned), chain: Vec::new() }
    }

    /// Returns true if a file that is reached from here is the base of another description.
    pub(super) fn has_like(&self) -> bool {
        self.folder.is_some()
    }

    /// Returns the place of a file that is reached from this one.
    pub(super) fn enter(&self, file: &Path) -> Result<Origin, String> {
        let identity = file.canonicalize().unwrap_or_else(|_| file.to_owned());
        if self.chain.contains(&identity) {
            return Err(format!("`like` leads in a circle back to {}", file.display()));
        }
        if self.chain.len() == MAX_DEPTH {
            return Err(format!("`like` leads through more than {MAX_DEPTH} files"));
        }

        let chain = self.chain.iter().cloned().chain([identity]).collect();
        Ok(Origin { folder: Some(file.parent().unwrap_or(Path::new("")).to_owned()), chain })
    }

    /// Returns the system that `like` names here. Its `{here}` is resolved, since it means another folder.
    fn base(&self, word: &str) -> Result<System, String> {
        let (name, release) = Version::split_off(word);
        let mut base = match &self.folder {
            Some(folder) if is_path(name) => {
                System::read_from(&folder.join(name), self).map_err(|error| error.to_string())?
            }
            // Built-in files name each other as they would on a disk.
            _ => System::named(name.strip_suffix(".toml").unwrap_or(name))
                .map_err(|_| "not a built-in system; the path of a file ends with .toml".to_owned())?,
        };

        base.release = release.map(str::parse).transpose()?.or(base.release);
        Ok(base)
    }
}

/// Replaces the key `like` of a description, if it has one, by the keys of that system. They borrow from `base_text`.
pub(super) fn resolve<'i>(system: &mut DeTable<'i>, origin: &Origin, base_text: &'i mut String) -> Result<(), Mistake> {
    let Some(like) = system.remove("like") else { return Ok(()) };
    let wrong = |sentence: &dyn ToString| Mistake::new(&["like"], sentence.to_string());

    let word = like.get_ref().as_str();
    let word = word.ok_or_else(|| wrong(&"`like` is the name of a system, or the path of its file"))?;
    let base = origin.base(word).map_err(|cause| wrong(&format!("`like = \"{word}\"`: {cause}")))?;

    *base_text = base.to_toml().map_err(|error| wrong(&error))?;
    let mut inherited = DeTable::parse(base_text).map_err(|error| wrong(&error))?.into_inner();

    drop_outdated(system, &mut inherited);
    merge_parameters(system, &mut inherited, &base)?;
    for (key, value) in inherited {
        system.entry(key).or_insert(value);
    }
    Ok(())
}

/// Removes the keys of the base that the description's own ones make untrue.
fn drop_outdated(system: &DeTable<'_>, inherited: &mut DeTable<'_>) {
    // Another command or PATH may start another program than the one that `version` asks.
    let sets_path = system.get("environment").is_some_and(|table| table.get_ref().get("PATH").is_some());
    if system.contains_key("command") || sets_path {
        inherited.remove("version");
    }

    // Other releases have other names, which the base's server does not report.
    if system.contains_key("releases") {
        inherited.remove("release");
        inherited.remove("running-version");
    }

    // An image brings its own programs, and its releases are its tags.
    if system.contains_key("image") {
        for key in ["version", "needs", "release", "releases"] {
            inherited.remove(key);
        }
    }
    if !has_images(system) && !has_images(inherited) {
        inherited.remove("shared-folders");
    }
    if system.contains_key("args") {
        inherited.remove("command");
    }

    // The promises of a protocol depend on its settings.
    if system.contains_key("settings") {
        inherited.remove("promises");
    }
}

fn has_images(system: &DeTable<'_>) -> bool {
    let roles = system.get("roles").and_then(|roles| roles.get_ref().as_array());
    system.contains_key("image")
        || roles.is_some_and(|all| all.iter().any(|role| role.get_ref().get("image").is_some()))
}

/// Adds the description's parameters to those of the base. A table declares one, and a plain value chooses.
fn merge_parameters<'i>(system: &mut DeTable<'i>, inherited: &mut DeTable<'i>, base: &System) -> Result<(), Mistake> {
    let Some(own) = parameters_of(system) else { return Ok(()) };
    let mut declared = parameters_of(inherited).map(std::mem::take).unwrap_or_default();

    for (name, entry) in own.iter_mut().filter(|(_, entry)| !entry.get_ref().is_table()) {
        base.parameters()
            .get(name.get_ref())
            .map_err(|why| Mistake::new(&["parameters"], why).in_entry(name.get_ref()))?;

        if let Some(DeValue::Table(mut declaration)) = declared.remove(name).map(Spanned::into_inner) {
            declaration.insert(Spanned::new(name.span(), "value".into()), entry.clone());
            *entry.get_mut() = DeValue::Table(declaration);
        }
    }

    for (name, declaration) in declared {
        own.entry(name).or_insert(declaration);
    }
    Ok(())
}

fn parameters_of<'a, 'i>(system: &'a mut DeTable<'i>) -> Option<&'a mut DeTable<'i>> {
    match system.get_mut("parameters")?.get_mut() {
        DeValue::Table(parameters) => Some(parameters),
        _ => None,
    }
}
