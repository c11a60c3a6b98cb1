//! The part of ZooKeeper's wire format that these clients need: jute records, big-endian, in frames with a length of
//! four bytes. A server's bytes are checked, never trusted.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::api::{CreateMode, MultiPart, Stat, WatchKind, WatchReach};
use crate::coordinator::Watching;

/// The limit of a frame. The largest expected answer is a znode of 1 MiB.
pub(crate) const MAX_FRAME_BYTES: usize = 2 << 20;
/// The length of a session's password.
const PASSWORD_BYTES: usize = 16;
/// The permissions to read, write, create, delete and administer.
pub const ALL_PERMISSIONS: i32 = 31;
/// The length of a stat, which has eleven numbers.
const STAT_BYTES: usize = 68;
/// The expected version that matches every version of a znode.
pub const ANY_VERSION: i32 = -1;

/// The opcodes of requests.
pub(super) mod op {
    /// The type of a part of a `multi` that has only an error code, and of the header that ends the parts.
    pub(in super::super) const ERROR: i32 = -1;
    /// The original `create`, whose answer has no stat. ZooKeeper 3.4 knows no other.
    pub(in super::super) const CREATE_WITHOUT_STAT: i32 = 1;
    pub(in super::super) const DELETE: i32 = 2;
    pub(in super::super) const EXISTS: i32 = 3;
    pub(in super::super) const GET_DATA: i32 = 4;
    pub(in super::super) const SET_DATA: i32 = 5;
    pub(in super::super) const GET_ACL: i32 = 6;
    pub(in super::super) const SET_ACL: i32 = 7;
    pub(in super::super) const GET_CHILDREN: i32 = 8;
    pub(in super::super) const SYNC: i32 = 9;
    pub(in super::super) const PING: i32 = 11;
    pub(in super::super) const GET_CHILDREN2: i32 = 12;
    pub(in super::super) const CHECK: i32 = 13;
    pub(in super::super) const MULTI: i32 = 14;
    /// `create` that answers with the new znode's stat, too.
    pub(in super::super) const CREATE: i32 = 15;
    pub(in super::super) const RECONFIG: i32 = 16;
    pub(in super::super) const CHECK_WATCHES: i32 = 17;
    pub(in super::super) const REMOVE_WATCHES: i32 = 18;
    pub(in super::super) const CREATE_CONTAINER: i32 = 19;
    pub(in super::super) const CREATE_TTL: i32 = 21;
    pub(in super::super) const MULTI_READ: i32 = 22;
    pub(in super::super) const AUTH: i32 = 100;
    pub(in super::super) const SET_WATCHES: i32 = 101;
    pub(in super::super) const GET_EPHEMERALS: i32 = 103;
    pub(in super::super) const GET_ALL_CHILDREN_NUMBER: i32 = 104;
    pub(in super::super) const SET_WATCHES2: i32 = 105;
    pub(in super::super) const ADD_WATCH: i32 = 106;
    pub(in super::super) const WHO_AM_I: i32 = 107;
    pub(in super::super) const CLOSE: i32 = -11;
}

/// Reserved xids: watch events, pings and logins.
pub(super) mod xid {
    pub(in super::super) const EVENT: i32 = -1;
    /// The xid of pings and their replies.
    pub const PING: i32 = -2;
    pub(in super::super) const AUTH: i32 = -4;
}

/// The error for bytes that are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// A session as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionTicket {
    /// Its number.
    pub session: i64,
    /// The secret with which it is resumed.
    pub password: Bytes,
    /// The session timeout, which the server decides.
    pub ttl: Duration,
}

/// The header of every reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplyHeader {
    pub(crate) xid: i32,
    pub(crate) zxid: i64,
    pub(crate) error: i32,
}

/// Sends one frame.
pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), body: &[u8]) -> std::io::Result<()> {
    let mut frame = BytesMut::with_capacity(body.len() + 4);
    put_buffer(&mut frame, body);
    stream.write_all(&frame).await?;
    stream.flush().await
}

/// Receives one frame. One that is too long is an error of the connection.
pub(super) async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<Bytes> {
    let length = usize::try_from(stream.read_i32().await?).unwrap_or(usize::MAX);
    if length > MAX_FRAME_BYTES {
        return Err(std::io::ErrorKind::InvalidData.into());
    }

    let mut body = BytesMut::zeroed(length);
    stream.read_exact(&mut body).await?;
    Ok(body.freeze())
}

/// Encodes a `ConnectRequest`, which resumes the session of `ticket` or asks for a new one.
pub(super) fn connect(last_zxid_seen: i64, timeout_ms: i32, ticket: Option<&SessionTicket>) -> BytesMut {
    let mut body = BytesMut::new();
    body.put_i32(0); // protocol version
    body.put_i64(last_zxid_seen);
    body.put_i32(timeout_ms);
    body.put_i64(ticket.map_or(0, |ticket| ticket.session));
    put_buffer(&mut body, ticket.map_or(&[0; PASSWORD_BYTES][..], |ticket| &ticket.password));
    body.put_u8(0); // A read-only server is not accepted.
    body
}

/// Decodes a `ConnectResponse`. Returns none if the session has expired.
pub(crate) fn connected(mut body: Bytes) -> Result<Option<SessionTicket>, Malformed> {
    let _version = body.try_get_i32().map_err(|_| Malformed)?;
    let timeout_ms = body.try_get_i32().map_err(|_| Malformed)?;
    let session = body.try_get_i64().map_err(|_| Malformed)?;
    let password = take_buffer(&mut body)?;

    // A server reports an expired session by zeros in place of its timeout and id.
    let ttl = u64::try_from(timeout_ms).map_or(Duration::ZERO, Duration::from_millis);
    let is_valid = !ttl.is_zero() && session != 0;
    Ok(is_valid.then_some(SessionTicket { session, password, ttl }))
}

/// Prepends the header to a request.
pub(super) fn request(xid: i32, op: i32, body: &[u8]) -> BytesMut {
    let mut request = BytesMut::with_capacity(body.len() + 8);
    request.put_i32(xid);
    request.put_i32(op);
    request.put_slice(body);
    request
}

/// Splits an answer's header off.
pub(crate) fn head(body: &mut Bytes) -> Result<ReplyHeader, Malformed> {
    let xid = body.try_get_i32().map_err(|_| Malformed)?;
    let zxid = body.try_get_i64().map_err(|_| Malformed)?;
    let error = body.try_get_i32().map_err(|_| Malformed)?;
    Ok(ReplyHeader { xid, zxid, error })
}

/// Encodes the `create` of a znode that every client may use.
pub(super) fn create(path: &str, data: &[u8], mode: CreateMode) -> BytesMut {
    create_with_flags(path, data, mode as i32)
}

/// Encodes a `createContainer`.
pub(super) fn create_container(path: &str) -> BytesMut {
    const CONTAINER: i32 = 4;
    create_with_flags(path, b"", CONTAINER)
}

/// Encodes a `createTTL`.
pub(super) fn create_with_ttl(path: &str, ttl: Duration) -> BytesMut {
    const PERSISTENT_WITH_TTL: i32 = 5;

    let mut body = create_with_flags(path, b"", PERSISTENT_WITH_TTL);
    body.put_i64(i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX));
    body
}

fn create_with_flags(path: &str, data: &[u8], flags: i32) -> BytesMut {
    let mut body = BytesMut::new();
    put_buffer(&mut body, path.as_bytes());
    put_buffer(&mut body, data);

    // The ACL is a list of one entry.
    body.put_i32(1);
    body.put_i32(ALL_PERMISSIONS);
    put_buffer(&mut body, b"world");
    put_buffer(&mut body, b"anyone");

    body.put_i32(flags);
    body
}

/// Encodes an `addWatch`.
pub(super) fn add_watch(path: &str, reach: WatchReach) -> BytesMut {
    let mut body = with_path(path);
    body.put_i32(reach as i32);
    body
}

/// Encodes an `addauth` in the scheme `digest`.
pub(super) fn authenticate(credential: &str) -> BytesMut {
    let mut body = BytesMut::new();
    body.put_i32(0); // type
    put_buffer(&mut body, b"digest");
    put_buffer(&mut body, credential.as_bytes());
    body
}

/// Encodes a `reconfig` that replaces all members.
pub(super) fn reconfig(members: &str, version: i64) -> BytesMut {
    let mut body = BytesMut::new();
    body.put_i32(-1); // no joining servers
    body.put_i32(-1); // no leaving servers
    put_buffer(&mut body, members.as_bytes());
    body.put_i64(version);
    body
}

/// Encodes a `sync`.
pub(super) fn sync(path: &str) -> BytesMut {
    with_path(path)
}

/// Begins the body of a request with its path.
fn with_path(path: &str) -> BytesMut {
    let mut body = BytesMut::new();
    put_buffer(&mut body, path.as_bytes());
    body
}

/// Encodes a `getData`, `getChildren` or `exists`, which have the same body.
pub(super) fn read_request(path: &str, watch: Watching) -> BytesMut {
    let mut body = with_path(path);
    body.put_u8(u8::from(watch == Watching::Yes));
    body
}

/// Encodes a `delete` or `check` that expects this version, or [`ANY_VERSION`].
pub(super) fn at_version(path: &str, version: i32) -> BytesMut {
    let mut body = with_path(path);
    body.put_i32(version);
    body
}

/// Encodes a `setData` that expects this version, or [`ANY_VERSION`].
pub(super) fn set_data(path: &str, data: &[u8], version: i32) -> BytesMut {
    let mut body = BytesMut::new();
    put_buffer(&mut body, path.as_bytes());
    put_buffer(&mut body, data);
    body.put_i32(version);
    body
}

/// Encodes a `setWatches` for these znodes.
pub(super) fn set_watches(zxid: i64, kind: WatchKind, paths: &[String]) -> BytesMut {
    let mut body = BytesMut::new();
    body.put_i64(zxid);

    for listed in [WatchKind::Data, WatchKind::Missing, WatchKind::Children] {
        let list = if listed == kind { paths } else { &[] };
        body.put_i32(i32::try_from(list.len()).expect("a workload has few keys"));
        list.iter().for_each(|path| put_buffer(&mut body, path.as_bytes()));
    }
    body
}

/// Decodes the path in the event of a watch.
pub(crate) fn event(mut body: Bytes) -> Result<String, Malformed> {
    // The type of the event and the state of the session come first, four bytes each.
    body.try_get_i64().map_err(|_| Malformed)?;
    take_string(&mut body)
}

/// Encodes a `multi`.
pub(super) fn multi(parts: &[MultiPart]) -> BytesMut {
    let mut body = BytesMut::new();
    for part in parts {
        let (op, request) = match part {
            MultiPart::Create(path) => (op::CREATE_WITHOUT_STAT, create(path, b"", CreateMode::Persistent)),
            MultiPart::Check(path, version) => (op::CHECK, at_version(path, *version)),
            MultiPart::SetData(path, data) => (op::SET_DATA, set_data(path, data, ANY_VERSION)),
        };

        put_part_header(&mut body, op);
        body.put_slice(&request);
    }

    put_end_header(&mut body);
    body
}

/// Appends the header of a part of a `multi`.
pub(super) fn put_part_header(body: &mut BytesMut, op: i32) {
    body.put_i32(op);
    body.put_u8(0); // done
    body.put_i32(-1); // error code
}

/// Appends the header that ends the parts of a `multi`.
pub(super) fn put_end_header(body: &mut BytesMut) {
    body.put_i32(op::ERROR);
    body.put_u8(1); // done
    body.put_i32(-1); // error code
}

/// Decodes the answer to `create`: the znode's path, and its stat by the zxid in the header. A server answers a write
/// right after it has applied it, with the last zxid that it has applied.
pub(crate) fn created(mut body: Bytes, zxid: i64) -> Result<(String, Stat), Malformed> {
    Ok((take_string(&mut body)?, Stat { czxid: zxid, mzxid: zxid, version: 0 }))
}

/// Decodes the answer to `getData`.
pub(crate) fn data(mut body: Bytes) -> Result<(Bytes, Stat), Malformed> {
    let data = take_buffer(&mut body)?;
    Ok((data, stat(body)?))
}

/// Decodes the answer to `getChildren`.
pub(crate) fn children(mut body: Bytes) -> Result<Vec<String>, Malformed> {
    // The count is not trusted: memory is allocated only for the names that are really there.
    let count = body.try_get_i32().map_err(|_| Malformed)?.max(0);
    (0..count).map(|_| take_string(&mut body)).collect()
}

/// Decodes the answer to a `multi`: the error code if it was refused, and otherwise its zxid. Some servers leave the
/// zxid out (ZOOKEEPER-4026, 4667).
pub(crate) fn multi_result(mut body: Bytes) -> Result<Result<Option<i64>, i32>, Malformed> {
    let mut refusal = None;
    let mut zxid = None;
    loop {
        let kind = body.try_get_i32().map_err(|_| Malformed)?;
        let done = body.try_get_u8().map_err(|_| Malformed)? != 0;
        let _error = body.try_get_i32().map_err(|_| Malformed)?;

        match kind {
            _ if done => return Ok(refusal.map_or(Ok(zxid), Err)),
            op::CREATE => {
                let _path = take_string(&mut body)?;
                zxid = zxid.or(Some(take_stat(&mut body)?.czxid));
            }
            op::SET_DATA => zxid = Some(take_stat(&mut body)?.mzxid),
            op::CHECK => {}
            op::CREATE_WITHOUT_STAT => drop(take_string(&mut body)?),

            // All parts of a refused multi are errors. Those before the failed one have the code 0.
            op::ERROR => {
                let error = body.try_get_i32().map_err(|_| Malformed)?;
                refusal = refusal.or(Some(error).filter(|error| *error != 0));
            }
            _ => return Err(Malformed),
        }
    }
}

/// Decodes an answer that consists of a stat.
pub(crate) fn stat(mut body: Bytes) -> Result<Stat, Malformed> {
    take_stat(&mut body)
}

/// Takes a stat from the front of `body`.
fn take_stat(body: &mut Bytes) -> Result<Stat, Malformed> {
    /// The length of the six numbers after the version, which no workload uses.
    const UNUSED_BYTES: usize = 32;

    if body.len() < STAT_BYTES {
        return Err(Malformed);
    }

    let czxid = body.get_i64();
    let mzxid = body.get_i64();
    let _created = body.get_i64();
    let _modified = body.get_i64();
    let version = body.get_i32();

    body.advance(UNUSED_BYTES);
    Ok(Stat { czxid, mzxid, version })
}

/// Appends a buffer with its length.
pub(super) fn put_buffer(into: &mut BytesMut, bytes: &[u8]) {
    into.put_i32(i32::try_from(bytes.len()).expect("what a workload writes is short"));
    into.put_slice(bytes);
}

pub(super) fn take_string(from: &mut Bytes) -> Result<String, Malformed> {
    String::from_utf8(take_buffer(from)?.into()).map_err(|_| Malformed)
}

/// Takes a buffer with its length. A null buffer, whose length is -1, counts as empty.
pub(super) fn take_buffer(from: &mut Bytes) -> Result<Bytes, Malformed> {
    let length = from.try_get_i32().map_err(|_| Malformed)?;
    let length = usize::try_from(length.max(0)).map_err(|_| Malformed)?;
    if length > from.len() {
        return Err(Malformed);
    }
    Ok(from.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(parts: impl FnOnce(&mut BytesMut)) -> Bytes {
        let mut bytes = BytesMut::new();
        parts(&mut bytes);
        bytes.freeze()
    }

    /// Appends a stat with these zxids, and zeros for the rest.
    fn put_stat(bytes: &mut BytesMut, czxid: i64, mzxid: i64) {
        bytes.put_i64(czxid);
        bytes.put_i64(mzxid);
        bytes.put_bytes(0, STAT_BYTES - 16);
    }

    #[test]
    fn an_answer_that_is_cut_short_is_malformed() {
        let welcome = encode(|bytes| {
            bytes.put_i32(0);
            bytes.put_i32(4000);
            bytes.put_i64(7);
            put_buffer(bytes, &[1; PASSWORD_BYTES]);
        });
        let ticket = connected(welcome.clone()).expect("it is whole").expect("there is a session");
        assert_eq!(
            ticket,
            SessionTicket {
                session: 7,
                password: Bytes::from_static(&[1; PASSWORD_BYTES]),
                ttl: Duration::from_secs(4)
            }
        );

        let read = encode(|bytes| {
            put_buffer(bytes, b"17");
            put_stat(bytes, 3, 9);
        });
        let (value, stat) = data(read.clone()).expect("it is whole");
        assert_eq!((&value[..], stat), (&b"17"[..], Stat { czxid: 3, mzxid: 9, version: 0 }));

        let listed = encode(|bytes| {
            bytes.put_i32(2);
            put_buffer(bytes, b"a");
            put_buffer(bytes, b"bc");
        });
        assert_eq!(children(listed.clone()), Ok(vec!["a".to_owned(), "bc".to_owned()]));

        let pair = encode(|bytes| {
            for path in [b"/a", b"/b"] {
                put_part_header(bytes, op::CREATE);
                put_buffer(bytes, path);
                put_stat(bytes, 5, 5);
            }
            put_end_header(bytes);
        });
        assert_eq!(multi_result(pair.clone()), Ok(Ok(Some(5))));

        type Parses = fn(Bytes) -> bool;
        let answers: [(&Bytes, Parses); 4] = [
            (&welcome, |bytes| connected(bytes).is_ok()),
            (&read, |bytes| data(bytes).is_ok()),
            (&listed, |bytes| children(bytes).is_ok()),
            (&pair, |bytes| multi_result(bytes).is_ok()),
        ];

        for (answer, parses) in answers {
            for length in 0..answer.len() {
                assert!(!parses(answer.slice(..length)), "{length} of {answer:?}");
            }
        }

        for length in 0..16 {
            assert!(head(&mut Bytes::from(vec![0; length])).is_err(), "{length}");
        }
    }

    #[test]
    fn a_huge_child_count_allocates_nothing() {
        assert_eq!(children(Bytes::from_static(&[0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0])), Err(Malformed));
    }

    #[test]
    fn a_refused_multi_returns_the_error_of_the_failed_part() {
        let refusal = encode(|bytes| {
            for error in [0, -110, -2] {
                put_part_header(bytes, op::ERROR);
                bytes.put_i32(error);
            }
            put_end_header(bytes);
        });
        assert_eq!(multi_result(refusal), Ok(Err(-110)));

        let without_stat = encode(|bytes| {
            put_part_header(bytes, op::CREATE_WITHOUT_STAT);
            put_buffer(bytes, b"/a");
            put_end_header(bytes);
        });
        assert_eq!(multi_result(without_stat), Ok(Ok(None)));
    }

    #[test]
    fn an_expired_session_has_no_ticket() {
        let expired = encode(|bytes| {
            bytes.put_i32(0);
            bytes.put_i32(0);
            bytes.put_i64(0);
            put_buffer(bytes, &[0; PASSWORD_BYTES]);
        });
        assert_eq!(connected(expired).expect("it is whole"), None);
    }
}
