//! The files that a node has changed in its overlays, by their paths.
//!
//! Each start of a node mounts its overlays anew, and the kernel then gives their files other numbers. Only their paths
//! lead back to their times.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::Inode;

#[derive(Default)]
pub(crate) struct ChangedFiles(BTreeMap<PathBuf, Rc<Inode>>);

impl ChangedFiles {
    pub(super) fn insert(&mut self, path: PathBuf, inode: Rc<Inode>) {
        self.0.insert(path, inode);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&PathBuf, &Rc<Inode>)> {
        self.0.iter()
    }

    pub(crate) fn remove(&mut self, path: &Path) {
        self.0.remove(path);
    }

    /// Gives a file or a folder another path. What has had that is gone, unless the two are exchanged.
    pub(crate) fn rename(&mut self, from: &Path, to: &Path, exchanges: bool) {
        let moved = self.take_tree(from);
        let replaced = self.take_tree(to);

        self.put_tree(to, moved);
        if exchanges {
            self.put_tree(from, replaced);
        }
    }

    /// Removes a path and all below it. Returns them by what follows that path.
    fn take_tree(&mut self, root: &Path) -> Vec<(PathBuf, Rc<Inode>)> {
        let below = self.0.range(root.to_owned()..).map(|(path, _)| path).take_while(|path| path.starts_with(root));
        let paths: Vec<PathBuf> = below.cloned().collect();

        let take = |path: PathBuf| Some((path.strip_prefix(root).ok()?.to_owned(), self.0.remove(&path)?));
        paths.into_iter().filter_map(take).collect()
    }

    fn put_tree(&mut self, root: &Path, tree: Vec<(PathBuf, Rc<Inode>)>) {
        self.0.extend(tree.into_iter().map(|(rest, inode)| (root.iter().chain(&rest).collect(), inode)));
    }
}
