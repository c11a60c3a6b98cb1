//! What the answers so far suggest of a tree, so that most requests meet a znode and its version.

use std::collections::BTreeMap;

use grudge_checkers::recipes::znodes::{Answer, Code, Request};

#[derive(Clone)]
pub(super) struct Belief {
    pub(super) root: String,
    znodes: BTreeMap<String, Versions>,
    /// The last number that was used to make a value or a name unique.
    last_number: u64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Versions {
    pub(super) data: i32,
    pub(super) acl: i32,
}

impl Belief {
    pub(super) fn new(root: String) -> Belief {
        Belief { root, znodes: BTreeMap::new(), last_number: 0 }
    }

    pub(super) fn has_root(&self) -> bool {
        self.znodes.contains_key(&self.root)
    }

    /// Returns the paths of the znodes below the root.
    pub(super) fn paths(&self) -> Vec<&str> {
        self.znodes.keys().map(String::as_str).filter(|path| *path != self.root).collect()
    }

    pub(super) fn versions(&self, path: &str) -> Versions {
        self.znodes.get(path).copied().unwrap_or_default()
    }

    pub(super) fn unique_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn learn(&mut self, request: &Request, answer: &Answer) {
        for (request, answer) in request.parts().iter().zip(answer.parts()) {
            self.learn_part(request, answer);
        }
    }

    fn learn_part(&mut self, request: &Request, answer: &Answer) {
        let Some(path) = request.path().filter(|path| path.starts_with(&self.root)) else { return };
        match (request, answer) {
            (Request::Create(_), Answer::Path(path) | Answer::Created { path, .. }) => self.add(path),
            (Request::Create(_), Answer::Error(Code::NodeExists)) => self.add(path),
            (Request::Create(_), Answer::Error(Code::NoNode)) => {
                self.remove(path.rsplit_once('/').map_or(path, |(parent, _)| parent));
            }
            (Request::Delete { .. }, Answer::Done) | (_, Answer::Error(Code::NoNode)) => self.remove(path),

            (Request::GetChildren { .. }, Answer::Names(names)) | (_, Answer::Children { names, .. }) => {
                names.iter().for_each(|name| self.add(&format!("{path}/{name}")));
            }
            _ => {}
        }

        if let Some(stat) = answer.stat().filter(|_| !matches!(request, Request::Create(_))) {
            self.znodes.insert(path.to_owned(), Versions { data: stat.version, acl: stat.aversion });
        }
    }

    /// Assumes that a part of a `multi` succeeds, so that the next part can build on it.
    pub(super) fn assume(&mut self, part: &Request) {
        match part {
            Request::Create(create) if !create.sequential => self.add(&create.path),
            Request::Delete { path, .. } => self.remove(path),
            Request::SetData { path, .. } => {
                self.znodes.entry(path.clone()).and_modify(|versions| versions.data = versions.data.wrapping_add(1));
            }
            _ => {}
        }
    }

    fn add(&mut self, path: &str) {
        // A server that is wrong must not lead the client out of its tree.
        if path.starts_with(&self.root) {
            self.znodes.entry(path.to_owned()).or_default();
        }
    }

    fn remove(&mut self, path: &str) {
        self.znodes.remove(path);
    }
}
