//! Requests that a server answers alone: reads of its own tree, and watches.

use bytes::Bytes;
use grudge_nodes_core::replica::ClientId;

use super::access::{Caller, Permission};
use super::error::ErrorCode;
use super::large::{LargeRead, Walk, collect_reads};
use super::nodes::Znode;
use super::op::{EventKind, LocalOp, OpResult, ReadOp, SetWatches, WatchKind, WatchReach, ZkReply};
use super::path;
use super::service::{ServiceEffect, ZkService};
use super::session::SessionId;
use super::tree::{self, Stat, Tree};
use super::watch::WatchTarget;

impl ZkService {
    /// Answers from the local state.
    pub(super) fn answer(
        &mut self,
        client: ClientId,
        session: SessionId,
        xid: i32,
        op: LocalOp,
        out: &mut Vec<ServiceEffect>,
    ) -> ZkReply {
        let zxid = self.state.zxid;
        let (zxid, result) = match op {
            LocalOp::Read(read) => (zxid, self.read(client, session, &read)),
            LocalOp::SetWatches(watches) => {
                self.set_watches(client, &watches, out);
                (zxid, Ok(OpResult::Done))
            }
            LocalOp::CheckWatches { path, kind } => (zxid, self.find_watches(client, &path, kind)),
            LocalOp::RemoveWatches { path, kind } => {
                let found = self.find_watches(client, &path, kind);
                self.watches.remove(client, &path, kind);
                (zxid, found)
            }
            LocalOp::Ping => (zxid, Ok(OpResult::Done)),
            LocalOp::MultiRead(reads) => {
                (zxid, collect_reads(reads.iter().map(|read| self.read(client, session, read))))
            }
            LocalOp::AddWatch { path, reach } => {
                let target = match reach {
                    WatchReach::Node => WatchTarget::Persistent,
                    WatchReach::Subtree => WatchTarget::Recursive,
                };
                self.watches.arm(client, &path, target);
                (zxid, Ok(OpResult::WatchAdded))
            }
            LocalOp::WhoAmI => (zxid, Ok(OpResult::Identities(self.connections[&client].caller.names()))),
            LocalOp::Unknown => (zxid, Err(ErrorCode::Unimplemented)),
            LocalOp::Refused(error) => (zxid, Err(error)),
        };
        ZkReply::Answer { xid, zxid, result }
    }

    fn find_watches(&self, client: ClientId, path: &str, kind: WatchKind) -> Result<OpResult, ErrorCode> {
        if self.watches.is_armed(client, path, kind) { Ok(OpResult::Done) } else { Err(ErrorCode::NoWatcher) }
    }

    /// Returns a node's data and stat. Until the first change of members, no transaction has listed them.
    fn contents(&self, path: &str, node: &Znode) -> (Option<Bytes>, Stat) {
        match &self.founders {
            Some(listing) if node.mzxid == 0 && path == path::CONFIG => {
                (Some(listing.clone()), Stat { data_length: listing.len() as i32, ..node.stat() })
            }
            _ => (tree::data_of(path, node), node.stat()),
        }
    }

    fn read(&mut self, client: ClientId, session: SessionId, read: &ReadOp) -> Result<OpResult, ErrorCode> {
        let tree = &self.state.tree;
        let connection = &self.connections[&client];
        let caller = &connection.caller;

        let begin = |walk: Walk| {
            if connection.finishes_reads && walk.is_large(tree) {
                OpResult::Unfinished(Box::new(LargeRead { walk, tree: tree.clone() }))
            } else {
                walk.result(tree)
            }
        };

        match read {
            // As in ZooKeeper 3.8.0, this needs no permission.
            ReadOp::Exists { path, watch } => {
                // This is the only watch of a read that can be armed on a missing node; it fires when that is created.
                if *watch {
                    self.watches.arm(client, path, WatchTarget::Data);
                }

                let node = tree.nodes.get(or_root(path)).ok_or(ErrorCode::NoNode)?;
                Ok(OpResult::Stat(self.contents(path, node).1))
            }

            ReadOp::GetData { path, watch } => {
                let (data, stat) = self.contents(path, readable(tree, caller, path)?);
                if *watch {
                    self.watches.arm(client, path, WatchTarget::Data);
                }
                Ok(OpResult::Data(data, stat))
            }

            ReadOp::GetChildren { path, watch, answer } => {
                readable(tree, caller, path)?;
                if *watch {
                    self.watches.arm(client, path, WatchTarget::Children);
                }
                Ok(begin(Walk::Children(or_root(path).to_owned(), *answer)))
            }

            ReadOp::GetAcl { path } => {
                let (acl, stat) = tree.acl(or_root(path)).ok_or(ErrorCode::NoNode)?;
                Ok(OpResult::Acl(caller.view(acl)?, stat))
            }

            ReadOp::GetEphemerals { prefix } => Ok(begin(Walk::Ephemerals { owner: session, prefix: prefix.clone() })),

            ReadOp::CountDescendants { path } => {
                readable(tree, caller, path)?;
                Ok(begin(Walk::Descendants(or_root(path).to_owned())))
            }
        }
    }

    /// Arms the watches of a former connection again, and fires those that have missed a change.
    fn set_watches(&mut self, client: ClientId, watches: &SetWatches, out: &mut Vec<ServiceEffect>) {
        let mut notify = |kind, path: &str| {
            out.push(ServiceEffect::Reply { client, reply: ZkReply::Event { kind, path: path.to_owned() } });
        };
        let tree = &self.state.tree;

        // The client has seen all changes up to `relative_zxid`. A later `mzxid` means that it has missed one.
        for path in &watches.data {
            match tree.stat(path) {
                None => notify(EventKind::Deleted, path),
                Some(stat) if stat.mzxid > watches.relative_zxid => notify(EventKind::DataChanged, path),
                Some(_) => self.watches.arm(client, path, WatchTarget::Data),
            }
        }

        // These nodes were missing. As in ZooKeeper, one that was created and deleted meanwhile goes unnoticed.
        for path in &watches.exist {
            match tree.stat(path) {
                None => self.watches.arm(client, path, WatchTarget::Data),
                Some(_) => notify(EventKind::Created, path),
            }
        }

        // For children, `pzxid` tells the last change.
        for path in &watches.child {
            match tree.stat(path) {
                None => notify(EventKind::Deleted, path),
                Some(stat) if stat.pzxid > watches.relative_zxid => notify(EventKind::ChildrenChanged, path),
                Some(_) => self.watches.arm(client, path, WatchTarget::Children),
            }
        }

        // As in ZooKeeper, persistent watches are not told of the changes that they have missed.
        watches.persistent.iter().for_each(|path| self.watches.arm(client, path, WatchTarget::Persistent));
        watches.recursive.iter().for_each(|path| self.watches.arm(client, path, WatchTarget::Recursive));
    }
}

/// Returns the root for the empty path, which is its second name in ZooKeeper.
fn or_root(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}

fn readable<'a>(tree: &'a Tree, caller: &Caller, path: &str) -> Result<&'a Znode, ErrorCode> {
    let node = tree.nodes.get(or_root(path)).ok_or(ErrorCode::NoNode)?;
    caller.require(Permission::Read, tree::list_of(path, node))?;
    Ok(node)
}
