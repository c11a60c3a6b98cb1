//! The door through which commands get a system, and the names in its file that only this layer knows.
//!
//! A mistake with which nothing can run is refused when the file is [read](System::read). Others matter only to some
//! commands, as a wrong name under `tolerates` does to a search. All commands warn of those, and the ones that need the
//! key refuse it.

use std::path::Path;
use std::sync::Mutex;

use grudge_workloads::registry;

use crate::console::exit::Failure;
use crate::fault::FaultKind;
use crate::store::bundled;
use crate::system::{Mistake, System, SystemError, SystemRef};

/// Returns the system that a word names: a built-in one, or the file at a path from `folder`. Either may end with a
/// release.
///
/// # Errors
/// There is no such system, or its file has a mistake; the error names the line.
pub fn open_system(word: &str, folder: &Path) -> Result<SystemRef, SystemError> {
    let system = SystemRef::from(word).described(folder)?;
    system.description()?;

    if let SystemRef::Described(system) = &system {
        warn_of_mistakes(system, None);
    }
    Ok(system)
}

/// Warns of each mistake that reading a system has let pass. `test` is the test file that describes it, if one does.
pub fn warn_of_mistakes(system: &System, test: Option<&Path>) {
    // A suite names a system for each of its tests, and a command may resolve its test several times.
    static WARNED: Mutex<Vec<String>> = Mutex::new(Vec::new());

    if !tracing::enabled!(tracing::Level::WARN) {
        return;
    }

    for mistake in system.passed_mistakes() {
        let warning = system.describe(&mistake, test);

        let mut warned = WARNED.lock().expect("no holder panics");
        if !warned.contains(&warning) {
            tracing::warn!("{warning}");
            warned.push(warning);
        }
    }
}

impl System {
    /// Returns the kinds of faults under which it keeps its promises. `test` is as for [`warn_of_mistakes`].
    ///
    /// # Errors
    /// `tolerates` has a wrong name; the error names the line.
    pub fn tolerated_faults(&self, test: Option<&Path>) -> Result<Vec<FaultKind>, Failure> {
        self.refuse(&self.wrong_tolerated(), test)?;
        Ok(match &self.tolerates {
            Some(names) => names.iter().filter_map(|name| FaultKind::named(name)).collect(),
            None => FaultKind::ALL.to_vec(),
        })
    }

    /// Returns the workloads of the optional features that it lacks. `test` is as for [`warn_of_mistakes`].
    ///
    /// # Errors
    /// `extensions` has a wrong name; the error names the line.
    pub fn lacking_extensions(&self, test: Option<&Path>) -> Result<Vec<&'static str>, Failure> {
        self.refuse(&self.wrong_extensions(), test)?;

        let mut lacking = extensions();
        lacking.retain(|name| !self.extensions.iter().any(|listed| listed == name));
        Ok(lacking)
    }

    /// Returns the mistakes that reading it has let pass.
    fn passed_mistakes(&self) -> Vec<Mistake> {
        [self.latent_mistakes(), self.wrong_tolerated(), self.wrong_extensions()].concat()
    }

    fn wrong_tolerated(&self) -> Vec<Mistake> {
        let names = self.tolerates.as_deref().unwrap_or_default();
        wrong_names(&["tolerates"], names, &FaultKind::names(), "kind of fault")
    }

    fn wrong_extensions(&self) -> Vec<Mistake> {
        wrong_names(&["extensions"], &self.extensions, &extensions(), "workload of an optional feature")
    }

    fn refuse(&self, mistakes: &[Mistake], test: Option<&Path>) -> Result<(), Failure> {
        match mistakes.first() {
            Some(mistake) => Err(Failure::BadArguments(self.describe(mistake, test))),
            None => Ok(()),
        }
    }
}

/// Returns the workloads of all optional features.
fn extensions() -> Vec<&'static str> {
    registry::list().iter().filter(|workload| workload.is_extension()).map(|workload| workload.name).collect()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::bundled::{BundledFile, BundledKind};

    #[test]
    fn no_bundled_system_has_a_mistake() {
        let tests = [BundledKind::Script, BundledKind::Row].into_iter().flat_map(BundledFile::of);
        let of_tests = tests.map(|file| file.test().expect(file.name).system.system().expect(file.name));

        for system in System::all().into_iter().chain(of_tests) {
            assert_eq!(system.passed_mistakes(), [], "{}", system.name);
        }
    }
}
