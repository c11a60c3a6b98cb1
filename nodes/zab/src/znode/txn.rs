//! Transactions and the state they build.
//!
//! The log contains *requests*, each with a timestamp of the leader. Every server applies them to the same state with
//! the same results, errors included; so a write that fails has a zxid, too, as in ZooKeeper.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::encoding::{digest, encode};
use grudge_nodes_core::storage::snapshot::{SnapshotState, encode_head};
use postcard::{DeserializerError, UnexpectedEnd};
use serde::{Deserialize, Serialize};

use super::access::Caller;
use super::admission::admit;
use super::error::ErrorCode;
use super::nodes::{Znodes, ZnodesHead};
use super::op::{CreateAnswer, EventKind, NodeOp, OpResult, WriteOp};
use super::path;
use super::session::{Session, SessionId};
use super::tree::{Acl, Moment, Tree};
use crate::zab::{Members, Zxid};

/// The server that received a request from a client, and answers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestOrigin {
    pub(crate) node: NodeId,
    /// Identifies the incarnation of the server: another one may use the same tickets.
    pub(crate) life: u64,
    pub(crate) ticket: u64,
}

/// A write in the log, with its session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionTxn {
    /// None if the leader itself ends a session that has expired, or sweeps a node.
    pub(crate) origin: Option<RequestOrigin>,
    pub(crate) session: SessionId,
    /// The leader's clock, milliseconds since 1970.
    pub(crate) time_ms: i64,
    pub(crate) write: WriteOp,
    /// The client, for a change of nodes. It follows the other fields, which are all that earlier formats have.
    #[serde(skip)]
    pub(crate) caller: Option<Caller>,
}

impl SessionTxn {
    /// Encodes the transaction as a payload of the broadcast. Its caller, if it has one, comes last.
    pub fn encode(&self) -> Bytes {
        self.caller.as_ref().map_or_else(|| encode(self), |caller| encode(&(self, caller)))
    }

    /// Decodes a payload of the broadcast, with or without a caller.
    pub fn decode(payload: &[u8]) -> Result<SessionTxn, DeserializerError<UnexpectedEnd, Infallible>> {
        let (txn, rest) = postcard::take_from_bytes(payload)?;
        let caller = if rest.is_empty() { None } else { Some(postcard::from_bytes(rest)?) };
        Ok(SessionTxn { caller, ..txn })
    }
}

/// Treatment of a transaction that a server replays from its own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replay {
    /// The same as of a new one.
    Normal,
    /// The end of a session leaves its ephemeral nodes: the seeded bug `zab-ephemeral-replay`.
    KeepsEphemerals,
}

/// The result of a transaction, and its changes to the tree.
#[derive(Debug)]
pub(crate) struct TxnOutcome {
    pub(crate) result: Result<OpResult, ErrorCode>,
    /// The changes that may fire watches, in order.
    pub(crate) changes: Vec<TreeChange>,
}

/// A change that may fire watches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TreeChange {
    pub(crate) kind: EventKind,
    pub(crate) path: String,
    /// The node's list, which decides whose persistent watches fire.
    pub(crate) acl: Arc<[Acl]>,
}

/// The replicated state: the tree and the sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ZkState {
    pub(crate) tree: Tree,
    pub(crate) sessions: BTreeMap<SessionId, Session>,
    /// The last transaction applied.
    pub(crate) zxid: i64,
}

impl SnapshotState for ZkState {
    type Head = (ZnodesHead, BTreeMap<SessionId, Session>, i64);
    type Key = <Znodes as SnapshotState>::Key;
    type Value = <Znodes as SnapshotState>::Value;

    fn head(&self) -> Self::Head {
        (self.tree.nodes.head(), self.sessions.clone(), self.zxid)
    }

    fn from_head((nodes, sessions, zxid): Self::Head) -> Option<ZkState> {
        Some(ZkState { tree: Tree::of(Znodes::from_head(nodes)?), sessions, zxid })
    }

    fn items_after(&self, key: Option<&Self::Key>) -> impl Iterator<Item = (Self::Key, Self::Value)> {
        self.tree.nodes.items_after(key)
    }

    fn insert(&mut self, key: Self::Key, value: Self::Value) -> Option<()> {
        self.tree.nodes.insert(key, value)
    }

    fn size(&self) -> usize {
        self.tree.nodes.size()
    }
}

impl ZkState {
    /// Returns a digest of the tree, the sessions and the last zxid.
    pub(crate) fn digest(&self) -> u64 {
        digest(&encode_head(self, usize::MAX).0)
    }

    /// Applies the transaction of this zxid.
    pub(crate) fn apply(&mut self, zxid: i64, txn: &SessionTxn, replay: Replay) -> TxnOutcome {
        self.zxid = zxid;
        let mut changes = Vec::new();
        let result = match &txn.write {
            WriteOp::OpenSession { password, timeout_ms } => {
                self.open(txn.session, Session { password: *password, timeout_ms: *timeout_ms })
            }

            WriteOp::Sweep { path, includes_unused } => {
                self.sweep(zxid, txn.time_ms, path, *includes_unused, &mut changes)
            }
            WriteOp::Reconfigured(members) => self.publish_members(zxid, txn.time_ms, members, &mut changes),
            WriteOp::Failed(error) => Err(*error),

            // A write may be ordered after the end of its session. It must fail, or an ephemeral node would have no
            // owner.
            _ if !self.sessions.contains_key(&txn.session) => Err(ErrorCode::SessionExpired),

            WriteOp::CloseSession => {
                self.sessions.remove(&txn.session);
                if replay == Replay::Normal {
                    changes = self.delete_ephemerals(zxid, txn.session, usize::MAX);
                }
                Ok(OpResult::Done)
            }

            WriteOp::SetTimeout(timeout_ms) => {
                self.sessions.entry(txn.session).and_modify(|session| session.timeout_ms = *timeout_ms);
                Ok(OpResult::Done)
            }

            WriteOp::Node(op) => apply_op(&mut self.tree, zxid, txn, op, &mut changes),

            WriteOp::Multi(ops) => Ok(self.apply_multi(zxid, txn, ops, &mut changes)),
        };

        TxnOutcome { result, changes }
    }

    /// Returns the state after the first half of the operations of a multi, but with the zxid of the multi.
    pub(crate) fn apply_half_of_multi(&self, zxid: i64, txn: &SessionTxn) -> ZkState {
        let mut state = self.clone();
        if let WriteOp::Multi(ops) = &txn.write {
            let half = WriteOp::Multi(ops[..ops.len() / 2].to_vec());
            state.apply(zxid, &SessionTxn { write: half, ..txn.clone() }, Replay::Normal);
        }
        state
    }

    /// Deletes at most so many of the nodes of a session.
    pub(crate) fn delete_ephemerals(&mut self, zxid: i64, session: SessionId, most: usize) -> Vec<TreeChange> {
        let paths = self.tree.ephemerals(session).take(most);
        let changes: Vec<TreeChange> = paths.map(|path| self.change(EventKind::Deleted, path)).collect();

        for change in &changes {
            self.tree.delete(zxid, &change.path, -1).expect("an ephemeral node is there and has no children");
        }
        changes
    }

    fn change(&self, kind: EventKind, path: &str) -> TreeChange {
        TreeChange { kind, path: path.to_owned(), acl: self.tree.list_of(path).cloned().unwrap_or_default() }
    }

    /// Deletes a node that the leader has found due, unless a write that was ordered before this has renewed it.
    fn sweep(
        &mut self,
        zxid: i64,
        time_ms: i64,
        path: &str,
        includes_unused: bool,
        changes: &mut Vec<TreeChange>,
    ) -> Result<OpResult, ErrorCode> {
        let due_after = self.tree.nodes.get(path).ok_or(ErrorCode::NoNode)?.due_after();
        if !due_after.is_some_and(|due_after| is_due(due_after, time_ms, includes_unused)) {
            return Err(ErrorCode::NotEmpty);
        }

        let deletion = self.change(EventKind::Deleted, path);
        self.tree.delete(zxid, path, -1)?;
        changes.push(deletion);
        Ok(OpResult::Deleted)
    }

    /// Writes the members to `/zookeeper/config`.
    fn publish_members(
        &mut self,
        zxid: i64,
        time_ms: i64,
        members: &Members,
        changes: &mut Vec<TreeChange>,
    ) -> Result<OpResult, ErrorCode> {
        let listing = members.listing(Zxid(zxid as u64)).into_bytes();
        let stat = self.tree.set_data(zxid, time_ms, path::CONFIG, Some(listing.clone()), -1)?;

        changes.push(self.change(EventKind::DataChanged, path::CONFIG));
        Ok(OpResult::Data(Some(listing.into()), stat))
    }

    fn open(&mut self, id: SessionId, session: Session) -> Result<OpResult, ErrorCode> {
        // Servers never choose the same number; one server may if its clock was set back across a restart.
        if self.sessions.contains_key(&id) {
            return Err(ErrorCode::SessionMoved);
        }
        self.sessions.insert(id, session);
        Ok(OpResult::Done)
    }

    fn apply_multi(&mut self, zxid: i64, txn: &SessionTxn, ops: &[NodeOp], changes: &mut Vec<TreeChange>) -> OpResult {
        let mut done = Vec::new();
        let result = self.tree.atomically(|tree| {
            for op in ops {
                done.push(apply_op(tree, zxid, txn, op, changes)?);
            }
            Ok(())
        });

        match result {
            Ok(()) => OpResult::Multi(done),
            Err(error) => {
                // The changes were undone, so they fire no watch.
                changes.clear();

                // As in ZooKeeper, each operation gets a code: none before the failure, and a fixed one after it.
                let untried = ops.len() - done.len() - 1;
                let mut steps = vec![None; done.len()];
                steps.push(Some(error));
                steps.extend(vec![Some(ErrorCode::RuntimeInconsistency); untried]);
                OpResult::MultiFailed(steps)
            }
        }
    }
}

/// Returns true if a node is to be swept at this time.
pub(super) fn is_due(due_after: i64, time_ms: i64, includes_unused: bool) -> bool {
    time_ms > due_after || includes_unused && due_after == i64::MAX
}

fn apply_op(
    tree: &mut Tree,
    zxid: i64,
    txn: &SessionTxn,
    op: &NodeOp,
    changes: &mut Vec<TreeChange>,
) -> Result<OpResult, ErrorCode> {
    let acl = admit(tree, txn.caller.as_ref(), op)?;
    match op {
        NodeOp::Create(create) => {
            let (path, stat) = tree.create_with(zxid, txn.time_ms, txn.session, create, Arc::clone(&acl))?;
            changes.push(TreeChange { kind: EventKind::Created, path: path.clone(), acl });
            Ok(match create.answer {
                CreateAnswer::Path => OpResult::Path(path),
                CreateAnswer::PathAndStat => OpResult::PathAndStat(path, stat),
            })
        }

        NodeOp::Delete { path, version } => {
            tree.delete(zxid, path, *version)?;
            changes.push(TreeChange { kind: EventKind::Deleted, path: path.clone(), acl });
            Ok(OpResult::Deleted)
        }

        NodeOp::SetData { path, data, version } => {
            let moment = Moment { zxid, time: txn.time_ms };
            let (stat, acl) = tree.set_data_as(txn.caller.as_ref(), moment, path, data.clone(), *version)?;
            changes.push(TreeChange { kind: EventKind::DataChanged, path: path.clone(), acl });
            Ok(OpResult::Stat(stat))
        }

        NodeOp::SetAcl { path, version, .. } => tree.set_acl(path, acl.to_vec(), *version).map(OpResult::Stat),

        NodeOp::Check { path, version } => tree.check(path, *version).map(|()| OpResult::Checked),
    }
}
