//! The tree of znodes.
//!
//! A deterministic value: the same changes with the same zxids and times give the same tree, bit by bit, on every
//! server. A change that fails with an [`ErrorCode`] has no effect. Access control lists are only stored here;
//! [`admission`](super::admission) enforces them.

use std::mem::replace;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::access::{Caller, Permission};
use super::error::ErrorCode;
use super::nodes::{Lifetime, Znode, Znodes};
use super::op::{Create, CreateMode};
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
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Acl {
    /// Bits: read 1, write 2, create 4, delete 8, admin 16.
    pub perms: i32,
    /// Authentication scheme: `world`, `digest`, …
    pub scheme: String,
    /// Identity within the scheme.
    pub id: String,
}

impl Acl {
    /// Returns the list that permits everything to all clients.
    #[must_use]
    pub fn open() -> Vec<Acl> {
        vec![Acl { perms: 31, scheme: "world".into(), id: "anyone".into() }]
    }
}

/// The list of `/zookeeper/config` until one is set: everybody may read it, and only the super user change it.
static CONFIG_ACL: LazyLock<Arc<[Acl]>> = LazyLock::new(|| [Acl { perms: 1, ..Acl::open().remove(0) }].into());

/// Increments a counter, and returns its former value.
fn increment(counter: &mut i32) -> i32 {
    replace(counter, counter.wrapping_add(1))
}

/// Checks the version of a node. An expected version of -1 matches any.
fn check_version(expected: i32, actual: i32) -> Result<(), ErrorCode> {
    if expected == -1 || expected == actual { Ok(()) } else { Err(ErrorCode::BadVersion) }
}

/// Returns the access control list that holds for a node. That of the configuration is not stored, so that a tree from
/// an earlier release's snapshot equals one from its log.
pub(super) fn list_of<'a>(path: &str, node: &'a Znode) -> &'a Arc<[Acl]> {
    if node.aversion == 0 && path == path::CONFIG { &CONFIG_ACL } else { &node.acl }
}

/// Returns the data of a node. As in ZooKeeper, those of a reserved node are empty, and not null, until they are set.
pub(super) fn data_of(path: &str, node: &Znode) -> Option<Bytes> {
    node.data.clone().or_else(|| (node.version == 0 && path::RESERVED.contains(&path)).then(Bytes::new))
}

/// The fields of a node before a change. They are moved here, so a multi costs the same below a node of any size.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Undo {
    Node(Option<Znode>),
    Children { creates: i32, pzxid: i64 },
    Data { data: Option<Bytes>, version: i32, mzxid: i64, mtime: i64 },
    Acl { acl: Arc<[Acl]>, aversion: i32 },
}

/// All znodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tree {
    pub(super) nodes: Znodes,
    /// The former values of nodes changed by a multi in progress, newest last.
    undo: Option<Vec<(String, Undo)>>,
}

/// The zxid of a change, and its time in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) zxid: i64,
    pub(super) time: i64,
}

impl Default for Tree {
    fn default() -> Tree {
        Tree::new()
    }
}

impl Tree {
    /// Creates the tree of a new cluster: the root and the nodes that ZooKeeper reserves.
    #[must_use]
    pub fn new() -> Tree {
        let mut nodes = Znodes::default();
        for path in path::RESERVED {
            nodes.add(path.into(), Znode::new(0, 0, None, Acl::open().into(), Lifetime::Persistent));
        }
        Tree::of(nodes)
    }

    pub(super) fn of(nodes: Znodes) -> Tree {
        Tree { nodes, undo: None }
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
        self.create_with(zxid, time, session, create, create.acl.as_slice().into())
    }

    /// Creates a node with another list than the one in the request.
    pub(super) fn create_with(
        &mut self,
        zxid: i64,
        time: i64,
        session: SessionId,
        create: &Create,
        acl: Arc<[Acl]>,
    ) -> Result<(String, Stat), ErrorCode> {
        let sequential = create.mode.is_sequential();

        // The number completes the name of a sequential node, so `/a/` is a valid path here.
        let probe = if sequential { format!("{}0", create.path) } else { create.path.clone() };
        path::validate(&probe)?;
        if acl.is_empty() {
            return Err(ErrorCode::InvalidAcl);
        }

        // Only the root has no parent, and it always exists.
        let Some((parent_path, _)) = path::split(&probe) else {
            return Err(ErrorCode::NodeExists);
        };
        let parent = self.nodes.get(parent_path).ok_or(ErrorCode::NoNode)?;

        // The number counts all children ever created, so a deletion never frees it for reuse.
        let full_path = if sequential { format!("{}{:010}", create.path, parent.creates) } else { create.path.clone() };
        if self.nodes.get(&full_path).is_some() {
            return Err(ErrorCode::NodeExists);
        }

        // An ephemeral node must stay deletable when its session ends.
        if parent.lifetime.owner().is_some() {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }

        self.change(parent_path, |parent| Undo::Children {
            creates: increment(&mut parent.creates),
            pzxid: replace(&mut parent.pzxid, zxid),
        });

        let lifetime = match create.mode {
            CreateMode::Persistent | CreateMode::PersistentSequential => Lifetime::Persistent,
            CreateMode::Ephemeral | CreateMode::EphemeralSequential => Lifetime::Ephemeral(session),
            CreateMode::Container => Lifetime::Container,
            CreateMode::WithTtl(millis) | CreateMode::SequentialWithTtl(millis) => Lifetime::Ttl(millis),
        };
        let node = Znode::new(zxid, time, create.data.clone().map(Bytes::from), acl, lifetime);
        let stat = node.stat();
        self.nodes.add(full_path.as_str().into(), node);
        self.remember(&full_path, Undo::Node(None));
        Ok((full_path, stat))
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
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }

        self.change(parent, |parent| Undo::Children {
            creates: parent.creates,
            pzxid: replace(&mut parent.pzxid, zxid),
        });

        let node = self.nodes.remove(path);
        self.remember(path, Undo::Node(Some(node)));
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
        self.set_data_as(None, Moment { zxid, time }, path, data, version).map(|(stat, _)| stat)
    }

    /// Replaces the data of a node if its list lets the caller write, and returns that list, too. This is the most
    /// frequent write, so it searches the node only once.
    pub(super) fn set_data_as(
        &mut self,
        caller: Option<&Caller>,
        Moment { zxid, time }: Moment,
        path: &str,
        data: Option<Vec<u8>>,
        version: i32,
    ) -> Result<(Stat, Arc<[Acl]>), ErrorCode> {
        path::validate(path)?;
        let changed = self.nodes.try_update(path, |node| {
            let acl = Arc::clone(list_of(path, node));
            caller.map_or(Ok(()), |caller| caller.require(Permission::Write, &acl))?;

            check_version(version, node.version)?;
            let before = Undo::Data {
                data: replace(&mut node.data, data.map(Bytes::from)),
                version: increment(&mut node.version),
                mzxid: replace(&mut node.mzxid, zxid),
                mtime: replace(&mut node.mtime, time),
            };
            Ok((before, node.stat(), acl))
        });

        let (before, stat, acl) = changed.ok_or(ErrorCode::NoNode)??;
        self.remember(path, before);
        Ok((stat, acl))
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
            acl: replace(&mut node.acl, acl.into()),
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
        let paths: Vec<String> = self.ephemerals(session).map(str::to_owned).collect();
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
            // A later change may build on an earlier one, so the newest is undone first.
            for (path, before) in undo.into_iter().rev() {
                self.restore(&path, before);
            }
        }

        result
    }

    /// Returns a node's stat.
    #[must_use]
    pub fn stat(&self, path: &str) -> Option<Stat> {
        self.nodes.get(path).map(Znode::stat)
    }

    /// Returns a node's data and stat.
    #[must_use]
    pub fn data(&self, path: &str) -> Option<(Option<Bytes>, Stat)> {
        self.nodes.get(path).map(|node| (data_of(path, node), node.stat()))
    }

    /// Returns the sorted names of a node's children, and its stat.
    #[must_use]
    pub fn children(&self, path: &str) -> Option<(Vec<String>, Stat)> {
        self.nodes.get(path).map(|node| (self.nodes.below(path, 1).map(str::to_owned).collect(), node.stat()))
    }

    /// Returns a node's access control list and stat.
    #[must_use]
    pub fn acl(&self, path: &str) -> Option<(&[Acl], Stat)> {
        Some((self.list_of(path)?, self.stat(path)?))
    }

    /// Returns the access control list that holds for a node.
    pub(super) fn list_of(&self, path: &str) -> Option<&Arc<[Acl]>> {
        self.nodes.get(path).map(|node| list_of(path, node))
    }

    /// Returns the paths of a session's ephemeral nodes, sorted.
    pub fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = &str> {
        self.nodes.ephemerals_from(session).map_while(move |(owner, path)| (owner == session).then_some(path))
    }

    /// Counts the ephemeral nodes.
    #[must_use]
    pub fn ephemeral_count(&self) -> usize {
        self.nodes.ephemeral_count()
    }

    /// Returns the sessions that own ephemeral nodes.
    pub fn owners(&self) -> impl Iterator<Item = SessionId> {
        let first_from = |id| self.nodes.ephemerals_from(SessionId(id)).next().map(|(owner, _)| owner);
        std::iter::successors(first_from(i64::MIN), move |last| first_from(last.0.checked_add(1)?))
    }

    /// Counts the nodes below a node.
    #[must_use]
    pub fn descendants(&self, path: &str) -> Option<usize> {
        self.nodes.get(path).map(|_| self.nodes.below(path, usize::MAX).count())
    }

    /// Counts the nodes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns false: the root exists.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Changes an existing node, and returns its new stat.
    fn change(&mut self, path: &str, change: impl FnOnce(&mut Znode) -> Undo) -> Stat {
        let (before, stat) = self.nodes.update(path, |node| (change(node), node.stat()));
        self.remember(path, before);
        stat
    }

    /// Records how to undo a change, if a multi is in progress.
    fn remember(&mut self, path: &str, before: Undo) {
        if let Some(undo) = &mut self.undo {
            undo.push((path.to_owned(), before));
        }
    }

    fn restore(&mut self, path: &str, before: Undo) {
        let nodes = &mut self.nodes;
        match before {
            Undo::Node(None) => {
                nodes.remove(path);
            }
            Undo::Node(Some(node)) => nodes.add(path.into(), node),
            Undo::Children { creates, pzxid } => nodes.update(path, |node| {
                node.creates = creates;
                node.pzxid = pzxid;
            }),
            Undo::Data { data, version, mzxid, mtime } => nodes.update(path, |node| {
                node.data = data;
                node.version = version;
                node.mzxid = mzxid;
                node.mtime = mtime;
            }),
            Undo::Acl { acl, aversion } => nodes.update(path, |node| {
                node.acl = acl;
                node.aversion = aversion;
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::znode::op::CreateAnswer;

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
                0 => tree.create(zxid, zxid, SessionId(1), &create(CreateMode::Persistent)).err(),
                1 => tree.create(zxid, zxid, SessionId(1), &create(CreateMode::Container)).err(),
                6 => tree.create(zxid, zxid, SessionId(1), &create(CreateMode::WithTtl(5))).err(),
                2 => tree.create(zxid, zxid, SessionId(zxid), &create(CreateMode::Ephemeral)).err(),
                3 => tree.delete(zxid, path, -1).err(),
                4 => tree.set_data(zxid, zxid, path, data, -1).err(),
                _ => tree.set_acl(path, vec![Acl { perms: zxid as i32, ..Acl::open().remove(0) }], -1).err(),
            };
        }
    }

    proptest! {
        #[test]
        fn a_failed_multi_changes_nothing(changes in prop::collection::vec((0..7_u8, "(/[ab]){1,2}"), 40)) {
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
