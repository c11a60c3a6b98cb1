//! A leading server over a simulated broadcast, whose commits the tests can hold back.

mod chaos;
mod limits;
mod properties;
mod serving;
mod sessions;
mod trees;
mod watching;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::{ClientId, NodeId, Time};

use super::op::*;
use super::replica::ZkConfig;
use super::service::{ServiceEffect, ZkService};
use super::tree::Acl;
use super::{ErrorCode, Password, SessionId};
use crate::zab;

const TICK: Duration = Duration::from_millis(500);

pub(super) fn config() -> ZkConfig {
    let zab = zab::ZabConfig::new(NodeId(1), vec![NodeId(1)]);
    ZkConfig { tick: TICK, ..ZkConfig::new(zab, 1_700_000_000_000, 7) }
}

/// A leading server. Its proposals are committed at once, except after [`Server::hold`].
pub(super) struct Server {
    pub(super) service: ZkService,
    pub(super) now: Time,
    pub(super) zxid: i64,
    holding: bool,
    proposed: VecDeque<Bytes>,
    barriers: VecDeque<u64>,
    replies: BTreeMap<ClientId, VecDeque<ZkReply>>,
    next_client: u64,
    next_xid: i32,
}

impl Server {
    pub(super) fn start() -> Server {
        let mut server = Server {
            service: ZkService::new(config(), Duration::ZERO),
            now: Duration::ZERO,
            zxid: 1 << 32,
            holding: false,
            proposed: VecDeque::new(),
            barriers: VecDeque::new(),
            replies: BTreeMap::new(),
            next_client: 1,
            next_xid: 1,
        };

        server.change_role(zab::ZabStatus::Leading { epoch: 1 });
        server
    }

    pub(super) fn change_role(&mut self, status: zab::ZabStatus) {
        let mut effects = Vec::new();
        self.service.change_role(self.now, status, &mut effects);
        self.perform(effects);
    }

    pub(super) fn request(&mut self, client: ClientId, request: ZkRequest) {
        let mut effects = Vec::new();
        self.service.request(self.now, client, request, &mut effects);
        self.perform(effects);
    }

    fn perform(&mut self, effects: Vec<ServiceEffect>) {
        for effect in effects {
            match effect {
                ServiceEffect::Reply { client, reply } => self.replies.entry(client).or_default().push_back(reply),
                ServiceEffect::Propose(payload) => self.proposed.push_back(payload),
                ServiceEffect::Barrier(token) => self.barriers.push_back(token),
                ServiceEffect::Reconfigure(..) | ServiceEffect::ReportStatus(_) => panic!("these need the broadcast"),
                ServiceEffect::SendToLeader(_) | ServiceEffect::SendToFollower(..) => {
                    panic!("a leader alone talks to nobody")
                }
            }
        }

        while !self.holding
            && let Some(payload) = self.proposed.pop_front()
        {
            self.commit(&payload);
        }

        while !self.holding
            && let Some(token) = self.barriers.pop_front()
        {
            let mut effects = Vec::new();
            self.service.barrier_confirmed(self.now, token, &mut effects);
            self.perform(effects);
        }
    }

    fn commit(&mut self, payload: &[u8]) {
        self.zxid += 1;
        let mut effects = Vec::new();
        self.service.deliver(self.now, self.zxid, payload, false, &mut effects);
        self.perform(effects);
        assert_eq!(self.service.check(), Ok(()));
    }

    /// Holds back commits and confirmations.
    pub(super) fn hold(&mut self) {
        self.holding = true;
    }

    /// Commits and confirms all that was held back.
    pub(super) fn release(&mut self) {
        self.holding = false;
        self.perform(Vec::new());
    }

    /// Lets time pass, with a tick whenever the service asks for one.
    pub(super) fn sleep(&mut self, time: Duration) {
        let end = self.now + time;
        while self.service.wake() <= end {
            self.now = self.now.max(self.service.wake());
            self.tick();
        }

        self.now = end;
        self.tick();
    }

    fn tick(&mut self) {
        let mut effects = Vec::new();
        self.service.tick(self.now, &mut effects);
        self.perform(effects);
    }

    pub(super) fn client(&mut self) -> ClientId {
        self.next_client += 1;
        ClientId(self.next_client)
    }

    /// Takes the replies to a client since the last call.
    pub(super) fn take_replies(&mut self, client: ClientId) -> Vec<ZkReply> {
        self.replies.remove(&client).unwrap_or_default().into()
    }

    pub(super) fn connect(&mut self, resume: Option<(SessionId, Password)>) -> (ClientId, Vec<ZkReply>) {
        let client = self.client();
        self.request(client, ZkRequest::Connect(Connect { last_zxid_seen: 0, timeout_ms: 2000, resume }));
        (client, self.take_replies(client))
    }

    /// Connects a client with a new session.
    pub(super) fn open(&mut self) -> (ClientId, SessionId, Password) {
        let (client, replies) = self.connect(None);
        match replies.as_slice() {
            [ZkReply::Connected { session, password, timeout_ms: 2000 }] => (client, *session, *password),
            other => panic!("a new session was answered by {other:?}"),
        }
    }

    pub(super) fn send(&mut self, client: ClientId, op: ClientOp) -> i32 {
        let xid = self.next_xid;
        self.next_xid += 1;
        self.request(client, ZkRequest::Op { xid, op });
        xid
    }

    /// Sends an operation and returns its result. There must be exactly one reply.
    pub(super) fn call(&mut self, client: ClientId, op: ClientOp) -> Result<OpResult, ErrorCode> {
        let xid = self.send(client, op.clone());
        let mut replies = self.take_replies(client);
        match replies.pop() {
            Some(ZkReply::Answer { xid: answered, result, .. }) if answered == xid && replies.is_empty() => result,
            last => panic!("{op:?} was answered by {replies:?} and {last:?}"),
        }
    }
}

pub(super) fn node(op: NodeOp) -> ClientOp {
    ClientOp::Write(WriteOp::Node(op))
}

pub(super) fn create_op(path: &str, mode: CreateMode) -> NodeOp {
    let data = Some(b"x".to_vec());
    NodeOp::Create(Create { path: path.into(), data, acl: Acl::open(), mode, answer: CreateAnswer::Path })
}

pub(super) fn create(path: &str, mode: CreateMode) -> ClientOp {
    node(create_op(path, mode))
}

pub(super) fn delete(path: &str) -> ClientOp {
    node(NodeOp::Delete { path: path.into(), version: -1 })
}

pub(super) fn set(path: &str, data: &str) -> ClientOp {
    node(NodeOp::SetData { path: path.into(), data: Some(data.into()), version: -1 })
}

pub(super) fn get(path: &str, watch: bool) -> ClientOp {
    ClientOp::Local(LocalOp::Read(ReadOp::GetData { path: path.into(), watch }))
}

pub(super) fn exists(path: &str, watch: bool) -> ClientOp {
    ClientOp::Local(LocalOp::Read(ReadOp::Exists { path: path.into(), watch }))
}

pub(super) fn children(path: &str, watch: bool) -> ClientOp {
    ClientOp::Local(LocalOp::Read(ReadOp::GetChildren { path: path.into(), watch, answer: ChildrenAnswer::Names }))
}

pub(super) fn ping() -> ClientOp {
    ClientOp::Local(LocalOp::Ping)
}

pub(super) fn path(path: &str) -> Result<OpResult, ErrorCode> {
    Ok(OpResult::Path(path.into()))
}

pub(super) fn names(names: &[&str]) -> Result<OpResult, ErrorCode> {
    Ok(OpResult::Names(names.iter().map(|&name| name.to_owned()).collect()))
}

pub(super) fn event(kind: EventKind, path: &str) -> ZkReply {
    ZkReply::Event { kind, path: path.into() }
}
