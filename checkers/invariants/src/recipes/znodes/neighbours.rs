//! The watches that other connections may have at a server. ZooKeeper 3.8 answers `checkWatches` with a success if any
//! connection watches the path, so such an answer proves nothing where another one may.

use std::collections::BTreeMap;

use grudge_checkers_apis::znodes::Request;

/// A connection at its server.
#[derive(Clone, Copy)]
pub(super) struct Place<'h> {
    pub(super) server: Option<&'h str>,
    /// The position of the call that has made the connection.
    pub(super) connection: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Watchers {
    One(usize),
    Several,
}

/// The connections that have ever asked for a watch, by server and path. A server may not have noticed their end.
#[derive(Default)]
pub(super) struct Neighbours<'c, 'h>(BTreeMap<Option<&'h str>, BTreeMap<&'c str, Watchers>>);

impl<'c, 'h> Neighbours<'c, 'h> {
    /// Notes a request that may have reached its server.
    pub(super) fn note(&mut self, place: Place<'h>, request: &'c Request) {
        let paths: Vec<&str> = match request {
            Request::Exists { path, watch: true }
            | Request::GetData { path, watch: true }
            | Request::GetChildren { path, watch: true }
            | Request::GetChildren2 { path, watch: true }
            | Request::AddWatch { path, .. } => vec![path],
            Request::SetWatches(watches) => watches.lists().into_iter().flatten().map(String::as_str).collect(),
            _ => return,
        };

        let own = Watchers::One(place.connection);
        for path in paths {
            let watchers = self.0.entry(place.server).or_default().entry(path).or_insert(own);
            if *watchers != own {
                *watchers = Watchers::Several;
            }
        }
    }

    /// Returns true if a request is a `check-watches` that may find the watch of another connection.
    pub(super) fn may_mislead(&self, place: Place<'h>, request: &Request) -> bool {
        let Request::CheckWatches { path, .. } = request else { return false };
        let watchers = self.0.get(&place.server).and_then(|paths| paths.get(path.as_str()));
        watchers.is_some_and(|watchers| *watchers != Watchers::One(place.connection))
    }
}
