//! The client of the workload `zookeeper-api`: it sends what it is told to, and reports all that comes back.
//!
//! It has two connections and no task in the background. So it sends no ping by itself, and takes the events of watches
//! with the reply that follows them. Sessions belong to the generator, which is how they outlive an unknown outcome.
//!
//! A connection is closed after every operation on it that is not `ok`, so no request is sent later or twice.

mod decode;
mod encode;
mod sockets;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use grudge_checkers_apis::znodes::{Batch, Connect, EXPIRED, Reply, Request, Slot};
use serde::Deserialize;
use serde_json::json;
pub(super) use sockets::Sockets;

use super::outcome::{ErrorCode, ZooKeeperError, half_done};
use super::wire::{self, Malformed, xid};
use crate::operation::{Invocation, Outcome};
use crate::{ClientSession, Effect, Operations, transcript};

/// The most events before one reply, far more than a client's watches can have.
const MAX_EVENTS: usize = 10_000;

/// Two connections that carry the frames of ZooKeeper's protocol, without their lengths. All waiting ends with the
/// operation's time.
#[doc(hidden)]
pub trait FrameApi: ClientSession<Error = ZooKeeperError> {
    /// Connects to the n-th server after the client's own, in a circle.
    fn dial(&mut self, slot: Slot, server: usize) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Sends frames at once.
    fn send(
        &mut self,
        slot: Slot,
        effect: Effect,
        frames: &[BytesMut],
    ) -> impl Future<Output = Result<(), ZooKeeperError>> + Send;

    /// Waits for the next frame.
    fn receive(&mut self, slot: Slot, effect: Effect) -> impl Future<Output = Result<Bytes, ZooKeeperError>> + Send;

    /// Closes a connection, if there is one.
    fn hang_up(&mut self, slot: Slot);
}

/// The operations of the workload.
#[derive(Default)]
pub(super) struct WholeApi {
    last_xid: i32,
}

#[async_trait]
impl<S: FrameApi> Operations<S> for WholeApi {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let (slot, result) = if let Ok(batch) = Batch::deserialize(&invocation.value) {
            (batch.slot, self.exchange(session, &batch).await)
        } else if let Ok(request) = Connect::deserialize(&invocation.value) {
            (request.slot, connect(session, &request).await)
        } else {
            return Ok(Outcome::fail("unsupported"));
        };

        if !matches!(result, Ok(Outcome::Ok { .. })) {
            session.hang_up(slot);
        }
        result
    }
}

async fn connect<S: FrameApi>(session: &mut S, request: &Connect) -> Result<Outcome, ZooKeeperError> {
    let Connect { slot, server, .. } = *request;
    session.hang_up(slot);
    session.dial(slot, server).await?;

    transcript::request(format_args!("{request:?}"));
    session.send(slot, Effect::None, &[encode::connect(request)]).await?;
    let frame = session.receive(slot, Effect::None).await?;

    let granted = decode::granted(frame).map_err(|Malformed| ZooKeeperError::BadReply(Effect::None))?;
    transcript::answer(format_args!("{granted:?}"));
    Ok(granted.map_or_else(|| Outcome::fail(EXPIRED), |granted| Outcome::ok(json!(granted), None)))
}

impl WholeApi {
    async fn exchange<S: FrameApi>(&mut self, session: &mut S, batch: &Batch) -> Result<Outcome, ZooKeeperError> {
        let effect = if batch.requests.iter().any(Request::is_write) { Effect::Write } else { Effect::None };
        let xids: Vec<i32> = batch.requests.iter().map(|request| self.xid_of(request)).collect();
        let frames: Vec<BytesMut> = batch.requests.iter().zip(&xids).map(|(it, xid)| encode::frame(*xid, it)).collect();

        transcript::request(format_args!("{:?}", batch.requests));
        session.send(batch.slot, effect, &frames).await?;

        let mut replies = Vec::new();
        for (index, request) in batch.answered().iter().enumerate() {
            match receive_reply(session, batch.slot, effect, request, &xids[index..]).await {
                Ok(reply) => replies.push(reply),

                // The refusal of one request says nothing of the others.
                Err(error) if batch.requests.len() > 1 && effect == Effect::Write => return Ok(half_done(error)),
                Err(error) => return Err(error),
            }
        }

        transcript::answer(format_args!("{replies:?}"));
        Ok(Outcome::ok(json!(replies), None))
    }

    fn xid_of(&mut self, request: &Request) -> i32 {
        match request {
            Request::Ping => xid::PING,
            Request::AddAuth(_) => xid::AUTH,
            _ => {
                // Negative xids are reserved, so the count starts again at 1.
                self.last_xid = self.last_xid.checked_add(1).unwrap_or(1);
                self.last_xid
            }
        }
    }
}

/// Waits for the reply to a request, and collects the events that come before it. `open_xids` begins with its own xid,
/// and has those of the requests that were sent after it.
async fn receive_reply<S: FrameApi>(
    session: &mut S,
    slot: Slot,
    effect: Effect,
    request: &Request,
    open_xids: &[i32],
) -> Result<Reply, ZooKeeperError> {
    let bad_reply = |Malformed| ZooKeeperError::BadReply(effect);
    let mut events = Vec::new();

    loop {
        let mut frame = session.receive(slot, effect).await?;
        let head = wire::head(&mut frame).map_err(bad_reply)?;

        if head.xid == xid::EVENT && events.len() < MAX_EVENTS {
            events.push(decode::event(frame).map_err(bad_reply)?);
            continue;
        }

        // ZooKeeper refuses a type of request that it does not know at once, ahead of the replies to earlier ones: see
        // its `UnimplementedRequestProcessor`.
        if ErrorCode(head.error) == ErrorCode::UNIMPLEMENTED && open_xids[1..].contains(&head.xid) {
            return Err(ZooKeeperError::Code(effect, ErrorCode::UNIMPLEMENTED));
        }
        if head.xid != open_xids[0] {
            return Err(bad_reply(Malformed));
        }

        let answer = decode::answer(request, head.error, frame).map_err(bad_reply)?;
        return match decode::obstacle(request, &answer) {
            Some(code) => Err(ZooKeeperError::Code(effect, ErrorCode(code))),
            None => Ok(Reply { zxid: head.zxid, events, answer }),
        };
    }
}

/// Decodes bytes as an event and as answers of each form.
pub(crate) fn decode_as_anything(body: &Bytes) {
    let path = String::new;
    let reads = vec![Request::GetAcl { path: path() }, Request::GetChildren2 { path: path(), watch: false }];
    let requests = [Request::WhoAmI, Request::GetData { path: path(), watch: false }, Request::MultiRead(reads)];

    let _event = decode::event(body.clone());
    for request in requests.iter().chain(requests[2].parts()) {
        let _answer = decode::answer(request, 0, body.clone());
    }
}

#[cfg(test)]
mod tests;
