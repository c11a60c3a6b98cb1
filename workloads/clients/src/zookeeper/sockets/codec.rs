//! Requests as frames, and frames as replies and events. What passes here is noted in the transcript.

use bytes::{Bytes, BytesMut};

use crate::coordinator::Watching;
use crate::transcript;
use crate::zookeeper::outcome::ErrorCode;
use crate::zookeeper::text::{ReplyText, RequestText};
use crate::zookeeper::transport::{Answer, ConnectionState, NoReply, Reply, Request};
use crate::zookeeper::wire::{self, ANY_VERSION, Malformed, op, xid};

/// The limit of queued events, far above the number of a client's watches. More end the connection.
const MAX_EVENTS: usize = 256;

/// A request that lacks only its xid.
pub(super) struct Encoded {
    pub(super) op: i32,
    pub(super) body: BytesMut,
}

pub(super) fn encode(request: Request<'_>) -> Encoded {
    let (op, body) = match request {
        Request::Create { path, data, mode } => (op::CREATE_WITHOUT_STAT, wire::create(path, data, mode)),
        Request::CreateSwept { path, ttl: Some(ttl) } => (op::CREATE_TTL, wire::create_with_ttl(path, ttl)),
        Request::CreateSwept { path, ttl: None } => (op::CREATE_CONTAINER, wire::create_container(path)),
        Request::Delete { path } => (op::DELETE, wire::at_version(path, ANY_VERSION)),
        Request::SetData { path, data, version } => (op::SET_DATA, wire::set_data(path, data, version)),
        Request::Multi(parts) => (op::MULTI, wire::multi(parts)),
        Request::GetData { path, watch } => (op::GET_DATA, wire::read_request(path, watch)),
        Request::GetChildren { path, watch } => (op::GET_CHILDREN, wire::read_request(path, watch)),
        Request::WatchNode { path } => (op::EXISTS, wire::read_request(path, Watching::Yes)),
        Request::Sync { path } => (op::SYNC, wire::sync(path)),
        Request::AddWatch { path, reach } => (op::ADD_WATCH, wire::add_watch(path, reach)),
        Request::SetWatches { zxid, kind, paths } => (op::SET_WATCHES, wire::set_watches(zxid, kind, paths)),
        Request::Authenticate { credential } => (op::AUTH, wire::authenticate(credential)),
        Request::Reconfig { members, version } => (op::RECONFIG, wire::reconfig(members, version)),
        Request::CloseSession => (op::CLOSE, BytesMut::new()),
    };

    transcript::request(RequestText { op, body: &body });
    Encoded { op, body }
}

/// Hands a frame of the server to the state of its connection.
pub(super) fn deliver(state: &mut ConnectionState<Bytes>, mut frame: Bytes) {
    let Ok(head) = wire::head(&mut frame) else { return state.lose(NoReply::Malformed) };

    match head.xid {
        xid::PING => {}
        xid::EVENT => match wire::event(frame) {
            Ok(path) if state.queued_events() < MAX_EVENTS => state.receive_event(path),
            _ => state.lose(NoReply::Malformed),
        },
        xid => {
            let result = if head.error == 0 { Ok(frame) } else { Err(ErrorCode(head.error)) };
            state.receive_reply(xid, Reply { zxid: head.zxid, result });
        }
    }
}

/// Decodes the reply to a request with this opcode.
pub(super) fn decode(op: i32, reply: Reply<Bytes>) -> Result<Reply<Answer>, NoReply> {
    transcript::answer(ReplyText { op, reply: &reply });

    let result = match reply.result {
        Ok(body) => Ok(answer(op, body, reply.zxid).map_err(|Malformed| NoReply::Malformed)?),
        Err(code) => Err(code),
    };
    Ok(Reply { zxid: reply.zxid, result })
}

fn answer(op: i32, body: Bytes, zxid: i64) -> Result<Answer, Malformed> {
    match op {
        op::CREATE_WITHOUT_STAT => wire::created(body, zxid).map(|(path, stat)| Answer::Created(path, stat)),
        op::SET_DATA | op::EXISTS => wire::stat(body).map(Answer::Stat),
        op::GET_DATA => wire::data(body).map(|(data, stat)| Answer::Data(data.to_vec(), stat)),
        op::GET_CHILDREN => wire::children(body).map(Answer::Children),
        op::MULTI => wire::multi_result(body).map(|result| Answer::Multi(result.map_err(ErrorCode))),
        _ => Ok(Answer::Done),
    }
}
