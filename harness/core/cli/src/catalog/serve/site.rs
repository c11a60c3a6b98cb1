//! The store that is served, with its catalog.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use grudge_testbed::store;
use tokio::sync::{Mutex, watch};

use super::page::Refusal;
use crate::catalog::Catalog;

/// The time for which a page waits for a fresh catalog. With a large store it shows the one before.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(300);

/// The state that all requests share.
pub(crate) struct Site {
    store: PathBuf,
    catalog: watch::Sender<Arc<Catalog>>,
    /// Held during a refresh.
    refreshing: Arc<Mutex<()>>,
}

impl Site {
    /// Reads the store for the first time.
    pub(crate) fn open(store: &Path) -> std::io::Result<Site> {
        let store = store.canonicalize()?;

        // The catalog passes over folders that it cannot read, so an unreadable store would look empty.
        store.read_dir()?;

        let catalog = watch::Sender::new(Arc::new(Catalog::default().refreshed(&store)));
        Ok(Site { store, catalog, refreshing: Arc::default() })
    }

    /// Returns the newest catalog, after giving a refresh a moment to finish.
    pub(super) async fn catalog(&self) -> Arc<Catalog> {
        // Only one refresh runs at a time. Requests that arrive meanwhile get the catalog as it is.
        if let Ok(refreshing) = Arc::clone(&self.refreshing).try_lock_owned() {
            let store = self.store.clone();
            let catalog = self.catalog.clone();
            let before = self.catalog.borrow().clone();
            let refresh = tokio::task::spawn_blocking(move || {
                catalog.send_replace(Arc::new(before.refreshed(&store)));
                drop(refreshing);
            });

            // After the timeout the refresh goes on, for the benefit of a later request.
            let _ = tokio::time::timeout(REFRESH_TIMEOUT, refresh).await;
        }

        self.catalog.borrow().clone()
    }

    /// Returns the file or folder at a path of a request. With all links resolved it must lie in the store, and there
    /// in the folder of a run, a suite or a search.
    pub(super) fn resolve(&self, path: &str) -> Result<PathBuf, Refusal> {
        let is_served = |path: &PathBuf| {
            let mut inside = path.ancestors().take_while(|folder| folder.starts_with(&self.store));
            inside.any(|folder| store::is_run(folder) || store::is_suite(folder) || store::is_search(folder))
        };

        let found = self.store.join(path).canonicalize().ok().filter(is_served);
        found.ok_or_else(|| Refusal::missing("The store has no such file. Its run may have been pruned."))
    }

    /// Returns true for the report of a run, and not for a file of that name that a node has written.
    pub(super) fn is_report(&self, file: &Path) -> bool {
        self.run_around(file).is_some_and(|run| run.join("report.html") == file)
    }

    /// Returns the folder of the search whose page a request names. One of an earlier release has no such file.
    pub(super) fn search_with_page(&self, path: &str) -> Option<PathBuf> {
        let folder = self.resolve(path.strip_suffix("/report.html")?).ok()?;
        (store::is_search(&folder) && self.run_around(&folder).is_none()).then_some(folder)
    }

    /// Returns the run in whose folder a path lies. The data of a node can look like a run, too, so it is the outermost.
    fn run_around<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        path.ancestors().filter(|folder| folder.starts_with(&self.store) && store::is_run(folder)).last()
    }
}
