//! The tree of znodes.
//!
//! A deterministic value: the same changes with the same zxids and times give the same tree, bit by bit, on every
//! server. A change that fails with an [`ErrorCode`] has no effect. Access control lists are stored, not enforced.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::replace;

use serde::{Deserialize, Serialize};

use super::error::ErrorCode;
use super::op::Create;
use super::path;
use super::session::SessionId;

/// The metadata of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stat {
    /// The zxid that created it.
    pub czxid: i64,
    /// The zxid that last set its data.
    pub mzxid: i64,
    /// Time of its creation, milliseconds since 1970.
    pub ctime: i64,
    /// Time at which its data was last set, milliseconds since 1970.
    pub mtime: i64,
    /// Number of times its data was set.
    pub version: i32,
    /// Number of created and deleted children.
    pub cversion: i32,
    /// Number of times its access control list was set.
    pub aversion: i32,
    /// The session that owns it; 0 for a persistent node.
    pub ephemeral_owner: i64,
    /// Bytes of data.
    pub data_length: i32,
    /// Number of children.
    pub num_children: i32,
    /// The zxid that last created or deleted a child.
    pub pzxid: i64,
}

/// An entry of an access control list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acl {
    /// Bits: read 1, write 2, create 4, delete 8, admin 16.
    pub perms: i32,
    /// Authentication scheme: `world`, `digest`, …
    pub scheme: String,
    /// Identity within the scheme.
    pub id: String,
}

impl Acl {
    /// The list that permits everything to all clients.
    #[must_use]
    pub fn open() -> Vec<Acl> {
        vec![Acl { perms: 31, scheme: "world".into(), id: "anyone".into() }]
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Znode {
    data: Option<Vec<u8>>,
    acl: Vec<Acl>,
    czxid: i64,
    mzxid: i64,
    pzxid: i64,
    ctime: i64,
    mtime: i64,
    version: i32,
    aversion: i32,
    owner: Option<SessionId>,
    /// Number of children ever created: the number of the next sequential child.
    creates: i32,
    children: BTreeSet<String>,
}

impl Znode {
    fn new(zxid: i64, time: i64, data: Option<Vec<u8>>, acl: Vec<Acl>, owner: Option<SessionId>) -> Znode {
        Znode {
            data,
            acl,
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime: time,
            mtime: time,
            version: 0,
            aversion: 0,
            owner,
            creates: 0,
            children: BTreeSet::new(),
        }
    }

    fn stat(&self) -> Stat {
        let children = count(self.children.len());
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: self.creates.wrapping_mul(2).wrapping_sub(children),
            aversion: self.aversion,
            ephemeral_owner: self.owner.map_or(0, |SessionId(id)| id),
            data_length: count(self.data.as_ref().map_or(0, Vec::len)),
            num_children: children,
            pzxid: self.pzxid,
        }
    }
}

fn count(n: usize) -> i32 {
    i32::try_from(n).unwrap_or(i32::MAX)
}

/// Returns the value before.
fn increment(counter: &mut i32) -> i32 {
    replace(counter, counter.wrapping_add(1))
}

fn check_version(expected: i32, actual: i32) -> Result<(), ErrorCode> {
    if expected == -1 || expected == actual { Ok(()) } else { Err(ErrorCode::BadVersion) }
}

/// The fields of a node before a change. They are moved here, so a multi costs the same below a node of any size.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Undo {
    Node(Option<Znode>),
    Children { creates: i32, pzxid: i64 },
    Data { data: Option<Vec<u8>>, version: i32, mzxid: i64, mtime: i64 },
    Acl { acl: Vec<Acl>, aversion: i32 },
}

/// All znodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    nodes: BTreeMap<String, Znode>,
    /// The ephemeral nodes of each session; derived from `nodes`.
    ephemerals: BTreeMap<SessionId, BTreeSet<String>>,
    /// The former values of nodes changed by a multi in progress, newest last.
    #[serde(skip)]
    undo: Option<Vec<(String, Undo)>>,
}

impl Default for Tree {
    fn default() -> Tree {
        Tree::new()
    }
}

impl Tree {
    /// The tree of a new cluster: the root and the nodes that ZooKeeper reserves.
    #[must_use]
    pub fn new() -> Tree {
        let mut tree = Tree { nodes: BTreeMap::new(), ephemerals: BTreeMap::new(), undo: None };
        for path in ["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"] {
            tree.put(path, Some(Znode::new(0, 0, None, Acl::open(), None)));
        }
        tree
    }

    /// Creates a node and returns its path and stat. An ephemeral node belongs to `session`.
    ///
    /// # Errors
    /// The path is bad or taken, the parent is missing or ephemeral, the access control list is empty.
    pub fn create(
        &mut self,
        zxid: i64,
        time: i64,
        session: SessionId,
        create: &Create,
    ) -> Result<(String, Stat), ErrorCode> {
        let sequential = create.mode.is_sequential();
        // The number completes the name of a sequential node, so `/a/` is a valid path here.
        let probe = if sequential { format!("{}0", create.path) } else { create.path.clone() };
        path::validate(&probe)?;
        if create.acl.is_empty() {
            return Err(ErrorCode::InvalidAcl);
        }
        let Some((parent_path, _)) = path::split(&probe) else {
            return Err(ErrorCode::NodeExists);
        };
        let parent = self.nodes.get(parent_path).ok_or(ErrorCode::NoNode)?;
        let full = if sequential { format!("{}{:010}", create.path, parent.creates) } else { create.path.clone() };
        if self.nodes.contains_key(&full) {
            return Err(ErrorCode::NodeExists);
        }
        if parent.owner.is_some() {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        self.change(parent_path, |parent| Undo::Children {
            creates: increment(&mut parent.creates),
            pzxid: replace(&mut parent.pzxid, zxid),
        });
        let owner = create.mode.is_ephemeral().then_some(session);
        let node = Znode::new(zxid, time, create.data.clone(), create.acl.clone(), owner);
        let stat = node.stat();
        self.put(&full, Some(node));
        Ok((full, stat))
    }

    /// Deletes a node.
    ///
    /// # Errors
    /// It is missing, has another version or children, or is the root.
    pub fn delete(&mut self, zxid: i64, path: &str, version: i32) -> Result<(), ErrorCode> {
        path::validate(path)?;
        let (parent, _) = path::split(path).ok_or(ErrorCode::BadArguments)?;
        let node = self.nodes.get(path).ok_or(ErrorCode::NoNode)?;
        check_version(version, node.version)?;
        if !node.children.is_empty() {
            return Err(ErrorCode::NotEmpty);
        }
        self.change(parent, |parent| Undo::Children {
            creates: parent.creates,
            pzxid: replace(&mut parent.pzxid, zxid),
        });
        self.put(path, None);
        Ok(())
    }

    /// Replaces a node's data.
    ///
    /// # Errors
    /// It is missing or has another version.
    pub fn set_data(
        &mut self,
        zxid: i64,
        time: i64,
        path: &str,
        data: Option<Vec<u8>>,
        version: i32,
    ) -> Result<Stat, ErrorCode> {
        path::validate(path)?;
        self.check(path, version)?;
        Ok(self.change(path, |node| Undo::Data {
            data: replace(&mut node.data, data),
            version: increment(&mut node.version),
            mzxid: replace(&mut node.mzxid, zxid),
            mtime: replace(&mut node.mtime, time),
        }))
    }

    /// Replaces a node's access control list.
    ///
    /// # Errors
    /// It is missing, has another ACL version, or the new list is empty.
    pub fn set_acl(&mut self, path: &str, acl: Vec<Acl>, version: i32) -> Result<Stat, ErrorCode> {
        path::validate(path)?;
        if acl.is_empty() {
            return Err(ErrorCode::InvalidAcl);
        }
        let node = self.nodes.get(path).ok_or(ErrorCode::NoNode)?;
        check_version(version, node.aversion)?;
        Ok(self.change(path, |node| Undo::Acl {
            acl: replace(&mut node.acl, acl),
            aversion: increment(&mut node.aversion),
        }))
    }

    /// Checks that the node has this data version.
    ///
    /// # Errors
    /// It is missing or has another version.
    pub fn check(&self, path: &str, version: i32) -> Result<(), ErrorCode> {
        check_version(version, self.nodes.get(path).ok_or(ErrorCode::NoNode)?.version)
    }

    /// Deletes the ephemeral nodes of a session that has ended, and returns their paths.
    pub fn end_session(&mut self, zxid: i64, session: SessionId) -> Vec<String> {
        let paths: Vec<String> = self.ephemerals.get(&session).into_iter().flatten().cloned().collect();
        for path in &paths {
            self.delete(zxid, path, -1).expect("an ephemeral node is there and has no children");
        }
        paths
    }

    /// Runs several changes as a whole: an error undoes them all.
    ///
    /// # Errors
    /// Those of `changes`.
    pub fn atomically<T, E>(&mut self, changes: impl FnOnce(&mut Tree) -> Result<T, E>) -> Result<T, E> {
        self.undo = Some(Vec::new());
        let result = changes(self);
        let undo = self.undo.take().unwrap_or_default();
        if result.is_err() {
            for (path, before) in undo.into_iter().rev() {
                self.restore(&path, before);
            }
        }
        result
    }

    /// A node's stat.
    #[must_use]
    pub fn stat(&self, path: &str) -> Option<Stat> {
        self.nodes.get(path).map(Znode::stat)
    }

    /// A node's data and stat.
    #[must_use]
    pub fn data(&self, path: &str) -> Option<(Option<&[u8]>, Stat)> {
        self.nodes.get(path).map(|node| (node.data.as_deref(), node.stat()))
    }

    /// A node's children by name, sorted, and its stat.
    #[must_use]
    pub fn children(&self, path: &str) -> Option<(Vec<String>, Stat)> {
        self.nodes.get(path).map(|node| (node.children.iter().cloned().collect(), node.stat()))
    }

    /// A node's access control list and stat.
    #[must_use]
    pub fn acl(&self, path: &str) -> Option<(&[Acl], Stat)> {
        self.nodes.get(path).map(|node| (node.acl.as_slice(), node.stat()))
    }

    /// The paths of a session's ephemeral nodes, sorted.
    pub fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = &str> {
        self.ephemerals.get(&session).into_iter().flatten().map(String::as_str)
    }

    /// The number of ephemeral nodes.
    #[must_use]
    pub fn ephemeral_count(&self) -> usize {
        self.ephemerals.values().map(BTreeSet::len).sum()
    }

    /// The sessions that own ephemeral nodes.
    pub fn owners(&self) -> impl Iterator<Item = SessionId> {
        self.ephemerals.keys().copied()
    }

    /// The number of nodes below a node.
    #[must_use]
    pub fn descendants(&self, path: &str) -> Option<usize> {
        self.nodes.get(path)?;
        let prefix = path::join(path, "");
        let below = self.nodes.range(prefix.clone()..).take_while(|(other, _)| other.starts_with(&prefix));
        Some(below.filter(|(other, _)| *other != path).count())
    }

    /// The number of nodes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Always false: the root exists.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    fn existing(&mut self, path: &str) -> &mut Znode {
        self.nodes.get_mut(path).expect("the caller has seen that the node is there")
    }

    /// Changes an existing node, and returns its new stat.
    fn change(&mut self, path: &str, change: impl FnOnce(&mut Znode) -> Undo) -> Stat {
        let node = self.existing(path);
        let (before, stat) = (change(node), node.stat());
        if let Some(undo) = &mut self.undo {
            undo.push((path.to_owned(), before));
        }
        stat
    }

    fn restore(&mut self, path: &str, before: Undo) {
        match before {
            Undo::Node(node) => self.put(path, node),
            Undo::Children { creates, pzxid } => {
                let node = self.existing(path);
                (node.creates, node.pzxid) = (creates, pzxid);
            }
            Undo::Data { data, version, mzxid, mtime } => {
                let node = self.existing(path);
                (node.data, node.version, node.mzxid, node.mtime) = (data, version, mzxid, mtime);
            }
            Undo::Acl { acl, aversion } => {
                let node = self.existing(path);
                (node.acl, node.aversion) = (acl, aversion);
            }
        }
    }

    /// Inserts or removes the node at a path, also among the children of its parent and the ephemeral nodes.
    fn put(&mut self, path: &str, node: Option<Znode>) {
        if let Some((parent, name)) = path::split(path) {
            let children = &mut self.existing(parent).children;
            if node.is_some() {
                children.insert(name.to_owned());
            } else {
                children.remove(name);
            }
        }
        let owner = node.as_ref().and_then(|node| node.owner);
        let before = match node {
            Some(node) => self.nodes.insert(path.to_owned(), node),
            None => self.nodes.remove(path),
        };
        if let Some(session) = before.as_ref().and_then(|node| node.owner)
            && let Some(owned) = self.ephemerals.get_mut(&session)
        {
            owned.remove(path);
            if owned.is_empty() {
                self.ephemerals.remove(&session);
            }
        }
        if let Some(session) = owner {
            self.ephemerals.entry(session).or_default().insert(path.to_owned());
        }
        if let Some(undo) = &mut self.undo {
            undo.push((path.to_owned(), Undo::Node(before)));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::znode::op::{CreateAnswer, CreateMode};

    /// Tries changes, each given as its kind and its path.
    fn try_all(tree: &mut Tree, zxid: i64, changes: &[(u8, String)]) {
        for (kind, path) in changes {
            let data = Some(zxid.to_be_bytes().to_vec());
            let create = |mode| Create {
                path: path.clone(),
                data: data.clone(),
                acl: Acl::open(),
                mode,
                answer: CreateAnswer::Path,
            };
            let _refused = match kind {
                0 | 1 => tree.create(zxid, zxid, SessionId(1), &create(CreateMode::Persistent)).err(),
                2 => tree.create(zxid, zxid, SessionId(zxid), &create(CreateMode::Ephemeral)).err(),
                3 => tree.delete(zxid, path, -1).err(),
                4 => tree.set_data(zxid, zxid, path, data, -1).err(),
                _ => tree.set_acl(path, vec![Acl { perms: zxid as i32, ..Acl::open().remove(0) }], -1).err(),
            };
        }
    }

    proptest! {
        #[test]
        fn a_failed_multi_changes_nothing(changes in prop::collection::vec((0..6_u8, "(/[ab]){1,2}"), 40)) {
            let mut tree = Tree::new();
            try_all(&mut tree, 1, &changes[..20]);
            let before = tree.clone();
            let failed = tree.atomically(|tree| {
                try_all(tree, 2, &changes[20..]);
                Err::<(), ()>(())
            });
            prop_assert_eq!((failed, tree), (Err(()), before));
        }
    }
}
