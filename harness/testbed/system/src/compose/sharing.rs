//! Decides which volumes lie on the disk of one node, where faults reach them, and which are shared between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::keys::Notes;
use super::service::ComposeService;
use crate::MountedPath;

/// An entry of `volumes` whose source other services may mount, too.
pub(super) struct Store {
    pub source: Source,
    pub mount: MountedPath,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// The name of a volume, followed by its `subpath`.
    Volume(PathBuf),
    Path(PathBuf),
}

impl Source {
    fn path(&self) -> &Path {
        let (Source::Volume(path) | Source::Path(path)) = self;
        path
    }

    /// Returns the file or folder of the machine with which it begins, if there is one.
    fn origin(&self) -> Option<String> {
        let Source::Path(path) = self else { return None };
        path.exists().then(|| path.display().to_string())
    }

    /// Returns the outermost of these sources that contains it.
    fn outermost(&self, all: &BTreeSet<Source>) -> Source {
        let of_same_kind = if matches!(self, Source::Volume(_)) { Source::Volume } else { Source::Path };

        // Monitors mount the root of the machine, and exchange no files through it.
        let outer = self.path().ancestors().filter(|path| path.parent().is_some());
        let outer = outer.map(|path| of_same_kind(path.to_owned()));
        outer.filter(|outer| all.contains(outer)).last().unwrap_or_else(|| self.clone())
    }
}

#[derive(Default)]
struct Usage {
    mounts: usize,
    is_written: bool,
}

/// Adds the stores of all services to their roles.
pub(super) fn place_stores(services: &mut [ComposeService], notes: &mut Notes) {
    let sources = services.iter().flat_map(|service| &service.stores).map(|store| store.source.clone()).collect();
    let usages = usages(services, &sources);

    // A volume that nobody writes to still passes the files of one image on to the others.
    let is_shared = |(source, usage): &(&Source, &Usage)| {
        usage.mounts > 1 && (usage.is_written || matches!(source, Source::Volume(_)))
    };
    let shared: Vec<&Source> = usages.iter().filter(is_shared).map(|(source, _)| source).collect();

    for ComposeService { role, stores, .. } in services {
        for Store { source, mount } in stores.drain(..) {
            let outer = source.outermost(&sources);
            match shared.binary_search(&&outer) {
                Ok(number) => {
                    let below = source.path().iter().skip(outer.path().iter().count());
                    let name =
                        below.fold(format!("volume-{number}"), |name, part| format!("{name}/{}", part.display()));
                    role.mounts.push(MountedPath { from: outer.origin(), shared: Some(name), ..mount });
                }
                Err(_) if mount.from.is_some() => role.mounts.push(mount),
                Err(_) => {
                    notes.without_effect.extend(mount.read_only.then(|| "volumes.read_only".to_owned()));
                    role.volumes.push(mount.to);
                }
            }
        }
    }
}

fn usages(services: &[ComposeService], sources: &BTreeSet<Source>) -> BTreeMap<Source, Usage> {
    let mut usages: BTreeMap<Source, Usage> = BTreeMap::new();
    for service in services {
        for store in &service.stores {
            let usage = usages.entry(store.source.outermost(sources)).or_default();
            usage.mounts += usize::from(service.role.count.unwrap_or(1));
            usage.is_written |= !store.mount.read_only;
        }
    }
    usages
}
