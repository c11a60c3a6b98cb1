//! The requests of clients as those of a replica, and its replies as theirs. Neither is ever encoded.

use std::time::Duration;

use grudge_nodes::stores::znode::{
    self, Acl, Authentication, ChildrenAnswer, ClientOp, Create, CreateAnswer, LocalOp, MemberChange, NodeOp, OpResult,
    ReadOp, Reconfig, SetWatches, WriteOp, ZkReply,
};
use grudge_workloads::client::coordinator::Watching;
use grudge_workloads::client::zookeeper::transport::{
    ALL_PERMISSIONS, ANY_VERSION, Answer, ConnectionState, NoReply, PING_XID, Reply, Request,
};
use grudge_workloads::client::zookeeper::{CreateMode, ErrorCode, MultiPart, Stat, WatchKind, WatchReach};

pub(super) fn request(request: Request<'_>) -> ClientOp {
    match request {
        Request::Create { path, data, mode } => write(create(path, data, create_mode(mode))),
        Request::CreateSwept { path, ttl } => write(create(path, b"", swept_mode(ttl))),
        Request::Delete { path } => write(NodeOp::Delete { path: path.to_owned(), version: ANY_VERSION }),
        Request::SetData { path, data, version } => write(set_data(path, data, version)),
        Request::Multi(parts) => ClientOp::Write(WriteOp::Multi(parts.iter().map(part).collect())),
        Request::CloseSession => ClientOp::Write(WriteOp::CloseSession),

        Request::GetData { path, watch } => {
            read(ReadOp::GetData { path: path.to_owned(), watch: watch == Watching::Yes })
        }
        Request::GetChildren { path, watch } => {
            let watch = watch == Watching::Yes;
            read(ReadOp::GetChildren { path: path.to_owned(), watch, answer: ChildrenAnswer::Names })
        }
        Request::WatchNode { path } => read(ReadOp::Exists { path: path.to_owned(), watch: true }),
        Request::Sync { path } => ClientOp::Sync { path: path.to_owned() },

        Request::AddWatch { path, reach } => {
            let reach = match reach {
                WatchReach::Node => znode::WatchReach::Node,
                WatchReach::Subtree => znode::WatchReach::Subtree,
            };
            ClientOp::Local(LocalOp::AddWatch { path: path.to_owned(), reach })
        }
        Request::SetWatches { zxid, kind, paths } => {
            let mut watches = SetWatches { relative_zxid: zxid, ..SetWatches::default() };
            match kind {
                WatchKind::Data => watches.data = paths.to_vec(),
                WatchKind::Missing => watches.exist = paths.to_vec(),
                WatchKind::Children => watches.child = paths.to_vec(),
            }
            ClientOp::Local(LocalOp::SetWatches(watches))
        }

        Request::Authenticate { credential } => {
            let scheme = "digest".to_owned();
            ClientOp::Authenticate(Authentication::Credential { scheme, credential: credential.into() })
        }
        Request::Reconfig { members, version } => {
            ClientOp::Reconfig(Reconfig { change: MemberChange::Replace(members.to_owned()), from_version: version })
        }
    }
}

fn read(read: ReadOp) -> ClientOp {
    ClientOp::Local(LocalOp::Read(read))
}

fn write(write: NodeOp) -> ClientOp {
    ClientOp::Write(WriteOp::Node(write))
}

fn part(part: &MultiPart) -> NodeOp {
    match part {
        MultiPart::Create(path) => create(path, b"", znode::CreateMode::Persistent),
        MultiPart::Check(path, version) => NodeOp::Check { path: path.clone(), version: *version },
        MultiPart::SetData(path, data) => set_data(path, data, ANY_VERSION),
    }
}

fn set_data(path: &str, data: &[u8], version: i32) -> NodeOp {
    NodeOp::SetData { path: path.to_owned(), data: Some(data.to_vec()), version }
}

/// Creates a znode that every client may use.
fn create(path: &str, data: &[u8], mode: znode::CreateMode) -> NodeOp {
    let acl = vec![Acl { perms: ALL_PERMISSIONS, scheme: "world".to_owned(), id: "anyone".to_owned() }];
    let answer = CreateAnswer::PathAndStat;
    NodeOp::Create(Create { path: path.to_owned(), data: Some(data.to_vec()), acl, mode, answer })
}

fn create_mode(mode: CreateMode) -> znode::CreateMode {
    match mode {
        CreateMode::Persistent => znode::CreateMode::Persistent,
        CreateMode::Ephemeral => znode::CreateMode::Ephemeral,
        CreateMode::PersistentSequential => znode::CreateMode::PersistentSequential,
        CreateMode::EphemeralSequential => znode::CreateMode::EphemeralSequential,
    }
}

fn swept_mode(ttl: Option<Duration>) -> znode::CreateMode {
    let Some(ttl) = ttl else { return znode::CreateMode::Container };
    znode::CreateMode::WithTtl(u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX))
}

/// Hands a message of the replica to the state of its connection.
pub(super) fn deliver(state: &mut ConnectionState<OpResult>, message: ZkReply) {
    match message {
        ZkReply::Answer { xid: PING_XID, .. } => {}
        ZkReply::Answer { xid, zxid, result } => state.receive_reply(xid, Reply { zxid, result: result.map_err(code) }),
        ZkReply::Event { path, .. } => state.receive_event(path),
        ZkReply::Close => state.lose(NoReply::Lost),
        _ => state.lose(NoReply::Malformed),
    }
}

pub(super) fn reply(reply: Reply<OpResult>) -> Reply<Answer> {
    Reply { zxid: reply.zxid, result: reply.result.map(answer) }
}

fn answer(result: OpResult) -> Answer {
    match result {
        OpResult::PathAndStat(path, it) => Answer::Created(path, stat(&it)),
        OpResult::Stat(it) => Answer::Stat(stat(&it)),
        OpResult::Data(data, it) => Answer::Data(data.unwrap_or_default().into(), stat(&it)),
        OpResult::Names(names) => Answer::Children(names),

        OpResult::Multi(parts) => Answer::Multi(Ok(parts.iter().find_map(|part| match part {
            OpResult::PathAndStat(_, stat) | OpResult::Stat(stat) => Some(stat.mzxid),
            _ => None,
        }))),
        OpResult::MultiFailed(errors) => {
            errors.into_iter().flatten().next().map_or(Answer::Done, |error| Answer::Multi(Err(code(error))))
        }
        _ => Answer::Done,
    }
}

fn code(error: znode::ErrorCode) -> ErrorCode {
    ErrorCode(error.code())
}

fn stat(stat: &znode::Stat) -> Stat {
    Stat { czxid: stat.czxid, mzxid: stat.mzxid, version: stat.version }
}
