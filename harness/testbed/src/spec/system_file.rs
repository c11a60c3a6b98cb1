//! The door through which commands get a system.
//!
//! A mistake with which nothing can run is refused when the file is [read](System::read). Others matter only to some
//! commands, as a wrong name under `tolerates` does to a search. All commands warn of those, and the ones that need the
//! key refuse it.

use std::path::Path;
use std::sync::Mutex;

use grudge_cluster::fault::FaultKind;
use grudge_system::{Mistake, System, SystemError, SystemRef};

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

    for mistake in passed_mistakes(system) {
        let warning = system.describe(&mistake, test);

        let mut warned = WARNED.lock().expect("no holder panics");
        if !warned.contains(&warning) {
            tracing::warn!("{warning}");
            warned.push(warning);
        }
    }
}

/// Returns the mistakes that reading a system has let pass.
fn passed_mistakes(system: &System) -> Vec<Mistake> {
    [system.latent_mistakes(), system.wrong_tolerated(&FaultKind::names()), system.wrong_extensions()].concat()
}

#[cfg(test)]
mod tests {
    use grudge_store::bundled::{BundledFile, BundledKind};

    use super::*;

    #[test]
    fn no_bundled_system_has_a_mistake() {
        let tests = [BundledKind::Script, BundledKind::Row].into_iter().flat_map(BundledFile::of);
        let of_tests = tests.map(|file| file.test().expect(file.name).system.system().expect(file.name));

        for system in System::all().into_iter().chain(of_tests) {
            assert_eq!(passed_mistakes(&system), [], "{}", system.name);
        }
    }
}
