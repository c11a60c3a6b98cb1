//! Decides which volumes lie on the disk of one node, where faults reach them, and which are shared between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use super::keys::Notes;
use super::service::ComposeService;
use crate::system::MountedPath;

/// An entry of `volumes` whose source other services may mount, too.
pub(super) struct Store {
    pub source: Source,
    /// The folder of the source that is mounted, if not all of it is.
    pub subpath: Option<String>,
    pub mount: MountedPath,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Volume(String),
    Path(PathBuf),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Volume(name) => f.write_str(name),
            Source::Path(path) => path.display().fmt(f),
        }
    }
}

#[derive(Default)]
struct Usage {
    mounts: usize,
    is_written: bool,
}

/// Adds the stores of all services to their roles.
pub(super) fn place_stores(services: &mut [ComposeService], notes: &mut Notes) {
    let usages = usages(services);
    note_nested_paths(&usages, notes);

    // A volume that nobody writes to still passes the files of one image on to the others.
    let is_shared = |(source, usage): &(&Source, &Usage)| {
        usage.mounts > 1 && (usage.is_written || matches!(source, Source::Volume(_)))
    };
    let shared: Vec<&Source> = usages.iter().filter(is_shared).map(|(source, _)| source).collect();
    if !shared.is_empty() {
        let names = Vec::from_iter(shared.iter().map(ToString::to_string)).join(", ");
        notes.sentences.push(format!("these volumes are shared, so no fault of disks reaches them: {names}"));
    }

    for ComposeService { role, stores, .. } in services {
        for Store { source, subpath, mount } in stores.drain(..) {
            match shared.binary_search(&&source) {
                Ok(number) => {
                    let name = format!("volume-{number}{}", String::from_iter(subpath.map(|it| format!("/{it}"))));
                    role.mounts.push(MountedPath { shared: Some(name), ..mount });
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

fn usages(services: &[ComposeService]) -> BTreeMap<Source, Usage> {
    let mut usages: BTreeMap<Source, Usage> = BTreeMap::new();
    for service in services {
        for store in &service.stores {
            let usage = usages.entry(store.source.clone()).or_default();
            usage.mounts += usize::from(service.role.count.unwrap_or(1));
            usage.is_written |= !store.mount.read_only;
        }
    }
    usages
}

/// Names the paths that are also mounted as a part of a folder above them, since the two mounts share nothing.
fn note_nested_paths(usages: &BTreeMap<Source, Usage>, notes: &mut Notes) {
    let mut nested = BTreeSet::new();
    for (source, inner) in usages {
        let Source::Path(path) = source else { continue };
        let mut outer = path.ancestors().skip(1).filter_map(|folder| usages.get(&Source::Path(folder.to_owned())));

        if outer.any(|outer| outer.is_written || inner.is_written) {
            nested.insert(source.to_string());
        }
    }

    if !nested.is_empty() {
        let paths = Vec::from_iter(nested).join(", ");
        notes.sentences.push(format!("these paths share no changes with the mounted folders above them: {paths}"));
    }
}
