//! The znodes of a model. The root `/` is shared with other clients, so it is not among them.

use std::collections::{BTreeMap, BTreeSet};

use crate::recipes::znodes::{Code, Grant, Life, Stat};

/// The zxid of a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::recipes::znodes) enum Stamp {
    At(i64),
    /// No reply has shown it yet, but it is greater than this.
    After(i64),
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Znode {
    pub data: Option<String>,
    pub acl: Vec<Grant>,
    pub life: Life,
    /// The session that has created it.
    pub creator: i64,
    pub created: Stamp,
    pub data_changed: Stamp,
    pub children_changed: Stamp,
    /// The times of its creation and of the last change of its data, once a reply has shown them.
    pub ctime: Option<i64>,
    pub mtime: Option<i64>,
    pub version: i32,
    pub aversion: i32,
    pub children_created: i32,
    pub children_deleted: i32,
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Tree(BTreeMap<String, Znode>);

/// Returns the path of a znode's parent; none if that is the root.
pub(super) fn parent_of(path: &str) -> Option<&str> {
    path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty())
}

/// Returns the rest of a path that lies below another.
pub(super) fn below<'p>(path: &'p str, ancestor: &str) -> Option<&'p str> {
    path.strip_prefix(ancestor)?.strip_prefix('/')
}

impl Stamp {
    /// Returns the least zxid that it can be.
    pub(super) fn least(self) -> i64 {
        match self {
            Stamp::At(zxid) => zxid,
            Stamp::After(zxid) => zxid.saturating_add(1),
        }
    }

    /// Returns whether it is greater than a zxid, if that is known.
    pub(super) fn is_after(self, zxid: i64) -> Option<bool> {
        match self {
            Stamp::At(own) => Some(own > zxid),
            Stamp::After(earlier) => (earlier >= zxid).then_some(true),
        }
    }

    /// Returns its zxid. An unknown one becomes the possible one that is nearest to what a reply at `now` has shown.
    fn settle(&mut self, shown: i64, now: i64) -> i64 {
        if let Stamp::After(_) = self {
            *self = Stamp::At(shown.min(now).max(self.least()));
        }
        self.least()
    }
}

impl Znode {
    pub(super) fn children(&self) -> i32 {
        self.children_created - self.children_deleted
    }

    fn owner(&self) -> Option<i64> {
        (self.life == Life::Ephemeral).then_some(self.creator)
    }

    /// Returns its stat, and learns the fields that it does not know from the stat that a reply at `now` has shown.
    pub(super) fn stat(&mut self, shown: Option<&Stat>, now: i64) -> Stat {
        let Some(shown) = shown else { return Stat::default() };

        let ctime = *self.ctime.get_or_insert(shown.ctime);
        let mtime = *self.mtime.get_or_insert(if self.version == 0 { ctime } else { shown.mtime });

        Stat {
            czxid: self.created.settle(shown.czxid, now),
            mzxid: self.data_changed.settle(shown.mzxid, now),
            pzxid: self.children_changed.settle(shown.pzxid, now),
            ctime,
            mtime,
            version: self.version,
            cversion: self.children_created + self.children_deleted,
            aversion: self.aversion,
            ephemeral_owner: self.owner().unwrap_or(0),
            data_length: self.data.as_ref().map_or(0, |data| i32::try_from(data.len()).unwrap_or(i32::MAX)),
            num_children: self.children(),
        }
    }
}

impl Tree {
    pub(super) fn get(&self, path: &str) -> Result<&Znode, Code> {
        self.0.get(path).ok_or(Code::NoNode)
    }

    pub(super) fn get_mut(&mut self, path: &str) -> Result<&mut Znode, Code> {
        self.0.get_mut(path).ok_or(Code::NoNode)
    }

    /// Returns the parent of a znode that need not exist; none if that is the root.
    pub(super) fn parent(&self, path: &str) -> Result<Option<&Znode>, Code> {
        parent_of(path).map(|parent| self.get(parent)).transpose()
    }

    pub(super) fn insert(&mut self, path: &str, znode: Znode) {
        if let Some(parent) = parent_of(path).and_then(|parent| self.0.get_mut(parent)) {
            parent.children_created += 1;
            parent.children_changed = znode.created;
        }
        self.0.insert(path.to_owned(), znode);
    }

    pub(super) fn remove(&mut self, path: &str, stamp: Stamp) {
        if let Some(parent) = parent_of(path).and_then(|parent| self.0.get_mut(parent)) {
            parent.children_deleted += 1;
            parent.children_changed = stamp;
        }
        self.0.remove(path);
    }

    /// Returns the paths of all znodes below one, relative to it.
    pub(super) fn descendants(&self, path: &str) -> Vec<&str> {
        self.0.keys().filter_map(|other| below(other, path)).collect()
    }

    pub(super) fn children(&self, path: &str) -> Vec<String> {
        self.descendants(path).into_iter().filter(|rest| !rest.contains('/')).map(str::to_owned).collect()
    }

    pub(super) fn ephemerals(&self, session: i64) -> Vec<String> {
        self.0.iter().filter(|(_, znode)| znode.owner() == Some(session)).map(|(path, _)| path.clone()).collect()
    }

    pub(super) fn owners(&self) -> BTreeSet<i64> {
        self.0.values().filter_map(Znode::owner).collect()
    }

    pub(super) fn empty_containers(&self) -> Vec<&str> {
        let is_due = |znode: &Znode| znode.life == Life::Container && znode.children_created > 0;
        self.0.iter().filter(|(_, znode)| is_due(znode) && znode.children() == 0).map(|(path, _)| &**path).collect()
    }
}
