//! The names under `tolerates` and `extensions`.
//!
//! Only a search uses them, so a test and its recorded runs work although one is wrong. Reading a description therefore
//! accepts any name, and each command decides whether to refuse a wrong one or to warn of it.

use std::fs;
use std::path::Path;

use grudge_workloads::registry;
use toml::de::DeTable;

use super::{System, Version, is_path};
use crate::console::text::escaped;
use crate::store::bundled;

/// The most files that are searched for a name.
const MAX_FILES: usize = 100;

impl System {
    /// Returns a sentence with its place for each name under `tolerates` that is none of these kinds of faults.
    pub(crate) fn wrong_tolerated(&self, kinds: &[&str]) -> Vec<String> {
        self.wrong_names("tolerates", self.tolerates.as_deref().unwrap_or_default(), kinds, "kind of fault")
    }

    /// Returns a sentence with its place for each wrong name under `extensions`.
    pub(crate) fn wrong_extensions(&self) -> Vec<String> {
        let extensions = registry::list().iter().filter(|workload| workload.is_extension());
        let known: Vec<&str> = extensions.map(|workload| workload.name).collect();
        self.wrong_names("extensions", &self.extensions, &known, "workload of an optional feature")
    }

    fn wrong_names(&self, key: &str, names: &[String], known: &[&str], what: &str) -> Vec<String> {
        let describe = |name: &String| {
            let place = self.source.as_ref().and_then(|source| place_of(&source.path(), key, name, MAX_FILES));
            let place = place.unwrap_or_else(|| format!("system `{}`", self.name));
            let meant = bundled::did_you_mean(&bundled::similar(name, known.iter().copied()));
            escaped(&format!("{place}: `{key}` has `{name}`{meant}, which is no {what}; use {}", known.join(", ")))
        };
        names.iter().filter(|name| !known.contains(&name.as_str())).map(describe).collect()
    }
}

/// Returns the file and the line of a name: in a system's file, in the system of a test, or in a file that it is like.
fn place_of(file: &Path, key: &str, name: &str, files_left: usize) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let root = DeTable::parse(&text).ok()?.into_inner();
    let system = root.get("system").and_then(|system| system.get_ref().as_table()).unwrap_or(&root);

    let Some(list) = system.get(key) else {
        let (base, _) = Version::split_off(system.get("like")?.get_ref().as_str()?);
        let base = Some(base).filter(|base| is_path(base))?;
        return place_of(&file.parent()?.join(base), key, name, files_left.checked_sub(1)?);
    };

    let entry = list.get_ref().as_array()?.iter().find(|entry| entry.get_ref().as_str() == Some(name))?;
    let line = text[..entry.span().start].matches('\n').count() + 1;
    Some(format!("{}, line {line}", file.display()))
}
