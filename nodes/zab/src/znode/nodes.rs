//! The znodes by their paths, in a form whose clone costs little.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use byteview::StrView;
use grudge_nodes_core::storage::snapshot::{SharedMap, SnapshotState, entries_from};
use serde::{Deserialize, Serialize};

use super::path;
use super::session::SessionId;
use super::tree::{Acl, Stat};

/// The approximate memory of a node, without its path and data.
const NODE_OVERHEAD: usize = 160;

/// The event that ends a node, unless it is deleted before. The first two are encoded as an optional session, which
/// earlier formats have in this place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Lifetime {
    Persistent,
    Ephemeral(SessionId),
    Container,
    /// Milliseconds after the last change of its data.
    Ttl(u64),
}

impl Lifetime {
    pub(super) fn owner(self) -> Option<SessionId> {
        if let Lifetime::Ephemeral(session) = self { Some(session) } else { None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Znode {
    pub data: Option<Bytes>,
    pub acl: Arc<[Acl]>,
    czxid: i64,
    pub mzxid: i64,
    pub pzxid: i64,
    ctime: i64,
    pub mtime: i64,
    pub version: i32,
    pub aversion: i32,
    pub lifetime: Lifetime,
    /// Number of children ever created: the number of the next sequential child.
    pub creates: i32,
    #[serde(skip)]
    pub children: i32,
}

impl Znode {
    pub(super) fn new(zxid: i64, time: i64, data: Option<Bytes>, acl: Arc<[Acl]>, lifetime: Lifetime) -> Znode {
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
            lifetime,
            creates: 0,
            children: 0,
        }
    }

    pub(super) fn stat(&self) -> Stat {
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            // Creations plus deletions, where the deletions are the creations less the present children.
            cversion: self.creates.wrapping_mul(2).wrapping_sub(self.children),
            aversion: self.aversion,
            ephemeral_owner: self.lifetime.owner().map_or(0, |SessionId(id)| id),
            data_length: i32::try_from(self.data.as_ref().map_or(0, Bytes::len)).unwrap_or(i32::MAX),
            num_children: self.children,
            pzxid: self.pzxid,
        }
    }

    /// Returns the time after which the node is swept, as it is now. A container that has had no child yet is never
    /// due, or it could vanish before its creator has used it.
    pub(super) fn due_after(&self) -> Option<i64> {
        match self.lifetime {
            Lifetime::Persistent | Lifetime::Ephemeral(_) => None,
            _ if self.children > 0 => None,
            Lifetime::Container if self.creates == 0 => Some(i64::MAX),
            Lifetime::Container => Some(i64::MIN),
            Lifetime::Ttl(millis) => Some(self.mtime.saturating_add_unsigned(millis)),
        }
    }

    fn size(&self, path: &str) -> usize {
        path.len() + self.data.as_ref().map_or(0, Bytes::len) + NODE_OVERHEAD
    }
}

/// All nodes. Each but the root has its parent here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Znodes {
    /// The nodes of each depth, so that the children of a node are a range. A short path lies in its entry of the map,
    /// so that a search follows no pointers to compare.
    levels: Vec<SharedMap<StrView, Arc<Znode>>>,
    /// The paths of each session's ephemeral nodes.
    ephemerals: SharedMap<(SessionId, StrView), ()>,
    /// The paths of the nodes that wait to be swept, by [`Znode::due_after`].
    sweepable: SharedMap<(i64, StrView), ()>,
    bytes: usize,
}

fn depth(path: &str) -> usize {
    if path == "/" { 0 } else { path.bytes().filter(|byte| *byte == b'/').count() }
}

impl Znodes {
    pub(super) fn get(&self, path: &str) -> Option<&Znode> {
        self.levels.get(depth(path))?.get(path).map(Arc::as_ref)
    }

    pub(super) fn len(&self) -> usize {
        self.levels.iter().map(SharedMap::len).sum()
    }

    /// Iterates over the ephemeral nodes with their owners, from those of this session on.
    pub(super) fn ephemerals_from(&self, first: SessionId) -> impl Iterator<Item = (SessionId, &str)> {
        entries_from(&self.ephemerals, Bound::Included(&(first, "".into())))
            .map(|((owner, path), ())| (*owner, &**path))
    }

    /// Returns true if a session owns a descendant of this node.
    pub(super) fn owns_below(&self, session: SessionId, path: &str) -> bool {
        let prefix = path::join(path, "");
        let next = entries_from(&self.ephemerals, Bound::Included(&(session, prefix.as_str().into()))).next();
        next.is_some_and(|((owner, path), ())| *owner == session && path.starts_with(&prefix))
    }

    pub(super) fn ephemeral_count(&self) -> usize {
        self.ephemerals.len()
    }

    /// Returns the nodes that wait to be swept with their times, the earliest first.
    pub(super) fn sweepable(&self) -> impl Iterator<Item = (i64, &str)> {
        entries_from::<_, _, (i64, StrView)>(&self.sweepable, Bound::Unbounded)
            .map(|((due_after, path), ())| (*due_after, &**path))
    }

    /// Returns the paths of a node's descendants, relative to it, down to `generations` levels below it.
    pub(super) fn below(&self, path: &str, generations: usize) -> impl Iterator<Item = &str> {
        let prefix: StrView = path::join(path, "").into();
        self.levels.iter().skip(depth(path) + 1).take(generations).flat_map(move |level| {
            let prefix = prefix.clone();
            entries_from(level, Bound::Included(&prefix)).map_while(move |(path, _)| path.strip_prefix(&*prefix))
        })
    }

    /// Changes a node that exists.
    pub(super) fn update<T>(&mut self, path: &str, change: impl FnOnce(&mut Znode) -> T) -> T {
        self.try_update(path, change).expect("the caller has seen the node")
    }

    /// Changes a node, other than in its lifetime; `None` if it does not exist.
    pub(super) fn try_update<T>(&mut self, path: &str, change: impl FnOnce(&mut Znode) -> T) -> Option<T> {
        // The node is copied only if a snapshot shares it.
        let node = Arc::make_mut(self.levels.get_mut(depth(path))?.get_mut_cow(path)?);
        self.bytes -= node.size(path);
        let was_due_after = node.due_after();

        let lifetime = node.lifetime;
        let result = change(node);
        assert!(node.lifetime == lifetime, "the lifetime of a node never changes");
        self.bytes += node.size(path);

        let is_due_after = node.due_after();
        self.reschedule(path, was_due_after, is_due_after);
        Some(result)
    }

    fn reschedule(&mut self, path: &str, old: Option<i64>, new: Option<i64>) {
        if let Some(old) = old {
            self.sweepable.remove_cow(&(old, path.into()));
        }
        if let Some(new) = new {
            self.sweepable.insert_cow((new, path.into()), ());
        }
    }

    /// Adds a node without children below a parent that exists.
    pub(super) fn add(&mut self, path: StrView, mut node: Znode) {
        assert!(node.children == 0, "a node is added before its children");

        if let Some((parent, _)) = path::split(&path) {
            self.update(parent, |parent| {
                assert!(parent.lifetime.owner().is_none(), "an ephemeral node has no children");
                parent.children += 1;
                // Most nodes have the same list, which takes as much memory as the rest of a small node.
                if parent.acl == node.acl {
                    node.acl = Arc::clone(&parent.acl);
                }
            });
        }

        if let Some(session) = node.lifetime.owner() {
            self.ephemerals.insert_cow((session, path.clone()), ());
        }

        self.reschedule(&path, None, node.due_after());
        self.bytes += node.size(&path);
        let depth = depth(&path);
        self.levels.resize_with(self.levels.len().max(depth + 1), SharedMap::new);
        let replaced = self.levels[depth].insert_cow(path, Arc::new(node));
        assert!(replaced.is_none(), "a node is added only at a free path");
    }

    /// Removes a node that exists and has no children.
    pub(super) fn remove(&mut self, path: &str) -> Znode {
        let node = self.levels[depth(path)].remove_cow::<StrView>(&path.into()).expect("the caller has seen the node");
        assert!(node.children == 0, "a node is removed after its children");

        // An empty last level is dropped, so that equal trees compare equal whatever their past.
        self.levels.pop_if(|level| level.len() == 0);
        self.bytes -= node.size(path);
        self.reschedule(path, node.due_after(), None);

        if let Some((parent, _)) = path::split(path) {
            self.update(parent, |parent| parent.children -= 1);
        }

        if let Some(session) = node.lifetime.owner() {
            self.ephemerals.remove_cow(&(session, path.into()));
        }

        Arc::unwrap_or_clone(node)
    }
}

/// The head of a snapshot of the nodes. The lists are empty, except in format version 1.
#[derive(Default, Serialize, Deserialize)]
pub struct ZnodesHead {
    /// Each with the names of its children.
    nodes: Vec<(StrView, Arc<Znode>, Vec<String>)>,
    ephemerals: Vec<(SessionId, Vec<String>)>,
}

impl SnapshotState for Znodes {
    type Head = ZnodesHead;
    type Key = StrView;
    type Value = Arc<Znode>;

    fn head(&self) -> ZnodesHead {
        ZnodesHead::default()
    }

    fn from_head(head: ZnodesHead) -> Option<Znodes> {
        let mut nodes = Znodes::default();
        for (path, node, _children) in head.nodes {
            nodes.insert(path, node)?;
        }
        Some(nodes)
    }

    fn items_after(&self, after: Option<&StrView>) -> impl Iterator<Item = (StrView, Arc<Znode>)> {
        // The nodes go level by level, so that a parent is inserted before its children.
        let levels = self.levels.iter().skip(after.map_or(0, |path| depth(path))).enumerate();
        let items = levels.flat_map(move |(nth, level)| {
            let start = after.filter(|_| nth == 0).map_or(Bound::Unbounded, Bound::Excluded);
            entries_from(level, start)
        });
        items.map(|(path, node)| (path.clone(), Arc::clone(node)))
    }

    fn insert(&mut self, path: StrView, node: Arc<Znode>) -> Option<()> {
        path::validate(&path).ok()?;
        let parent = path::split(&path).map_or(Some(&*node), |(parent, _)| self.get(parent))?;

        // Neither the root, which stands for its own parent here, nor any other parent is ephemeral.
        if parent.lifetime.owner().is_some() || self.get(&path).is_some() {
            return None;
        }

        self.add(path, Arc::unwrap_or_clone(node));
        Some(())
    }

    fn size(&self) -> usize {
        self.bytes
    }
}
