//! The releases and images that are known to be in the cache, so that many runs of a system install it once.

use std::collections::BTreeSet;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::packages::ImageName;
use grudge_testbed::system::{System, Version};

/// The systems that need no further installation.
#[derive(Default)]
pub struct Installations(BTreeSet<Needs>);

/// What decides which packages and images a system needs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Needs {
    system: String,
    releases: Vec<Version>,
    images: BTreeSet<ImageName>,
}

impl Needs {
    fn of(system: &System) -> Needs {
        let releases = system.releases().used().cloned().collect();
        Needs { system: system.name.clone(), releases, images: system.installation().images() }
    }
}

impl Installations {
    /// Adds a system without installing it. Returns true if it is new.
    pub fn note(&mut self, system: &System) -> bool {
        self.0.insert(Needs::of(system))
    }

    /// Installs a system unless it is known. After a failure, the next call tries again.
    pub(super) fn install(&mut self, system: &System) -> Result<(), Failure> {
        let needs = Needs::of(system);
        if !self.0.contains(&needs) {
            system.installation().install()?;
            self.0.insert(needs);
        }
        Ok(())
    }
}
