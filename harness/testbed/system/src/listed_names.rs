//! The lists of names in a system file that only some commands need: `tolerates` and `extensions`.

use std::path::Path;

use grudge_console::exit::Failure;
use grudge_store::bundled;
use grudge_workloads_catalog::EXTENSIONS;

use crate::{Mistake, System};

/// The kinds of faults, which a later crate defines. It has the only implementation, so callers need not name `Kind`.
pub trait Tolerates<Kind> {
    fn names_of_kinds() -> Vec<&'static str>;

    /// Returns the kinds that the system lists, or all if it has no list.
    fn tolerated(&self) -> Vec<Kind>;
}

impl System {
    /// Returns the kinds of faults under which it keeps its promises. `test` is the test file that describes it, if any.
    ///
    /// # Errors
    /// `tolerates` has a wrong name; the error names the line.
    pub fn tolerated_faults<Kind>(&self, test: Option<&Path>) -> Result<Vec<Kind>, Failure>
    where
        Self: Tolerates<Kind>,
    {
        self.refuse(&self.wrong_tolerated(&Self::names_of_kinds()), test)?;
        Ok(self.tolerated())
    }

    /// Returns the workloads of the optional features that it lacks. `test` is the test file that describes it, if any.
    ///
    /// # Errors
    /// `extensions` has a wrong name; the error names the line.
    pub fn lacking_extensions(&self, test: Option<&Path>) -> Result<Vec<&'static str>, Failure> {
        self.refuse(&self.wrong_extensions(), test)?;

        let mut lacking = EXTENSIONS.to_vec();
        lacking.retain(|name| !self.extensions.iter().any(|listed| listed == name));
        Ok(lacking)
    }

    pub fn wrong_tolerated(&self, known: &[&str]) -> Vec<Mistake> {
        let names = self.tolerates.as_deref().unwrap_or_default();
        wrong_names(&["tolerates"], names, known, "kind of fault")
    }

    pub fn wrong_extensions(&self) -> Vec<Mistake> {
        wrong_names(&["extensions"], &self.extensions, EXTENSIONS, "workload of an optional feature")
    }

    fn refuse(&self, mistakes: &[Mistake], test: Option<&Path>) -> Result<(), Failure> {
        match mistakes.first() {
            Some(mistake) => Err(Failure::BadArguments(self.describe(mistake, test))),
            None => Ok(()),
        }
    }
}

/// Returns a mistake for each name in the list under a key that is none of the known ones.
fn wrong_names(keys: &'static [&'static str; 1], names: &[String], known: &[&str], what: &str) -> Vec<Mistake> {
    let [key] = keys;
    let mut mistakes = Vec::new();

    for (index, name) in names.iter().enumerate() {
        if !known.contains(&name.as_str()) {
            let meant = bundled::did_you_mean(&bundled::similar(name, known.iter().copied()));
            let sentence = format!("`{key}` has `{name}`{meant}, which is no {what}; use {}", known.join(", "));
            mistakes.push(Mistake::new(keys, sentence).in_entry(&index));
        }
    }
    mistakes
}
