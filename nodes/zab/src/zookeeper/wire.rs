//! The client protocol's messages: bytes to typed requests, typed replies to bytes.
//!
//! A request whose body is malformed is answered with an error, as ZooKeeper does. Only a malformed connect request or
//! header ends the connection. Decoding never panics.

use super::jute::{JuteReader, JuteWriter, Malformed};
use crate::znode::{
    Acl, Authentication, ChildrenAnswer, ClientOp, Connect, Create, CreateAnswer, CreateMode, ErrorCode, EventKind,
    LocalOp, MemberChange, NodeOp, OpResult, Password, ReadOp, Reconfig, SessionId, SetWatches, Stat, WatchKind,
    WatchReach, WriteOp, ZkReply,
};

/// Operation codes.
pub(super) mod code {
    pub(crate) const CREATE: i32 = 1;
    pub(crate) const DELETE: i32 = 2;
    pub(crate) const EXISTS: i32 = 3;
    pub(crate) const GET_DATA: i32 = 4;
    pub(crate) const SET_DATA: i32 = 5;
    pub(crate) const GET_ACL: i32 = 6;
    pub(crate) const SET_ACL: i32 = 7;
    pub(crate) const GET_CHILDREN: i32 = 8;
    pub(crate) const SYNC: i32 = 9;
    pub(crate) const PING: i32 = 11;
    pub(crate) const GET_CHILDREN2: i32 = 12;
    pub(crate) const CHECK: i32 = 13;
    pub(crate) const MULTI: i32 = 14;
    pub(crate) const CREATE2: i32 = 15;
    pub(crate) const RECONFIG: i32 = 16;
    pub(crate) const CHECK_WATCHES: i32 = 17;
    pub(crate) const REMOVE_WATCHES: i32 = 18;
    pub(crate) const CREATE_CONTAINER: i32 = 19;
    pub(crate) const DELETE_CONTAINER: i32 = 20;
    pub(crate) const CREATE_TTL: i32 = 21;
    pub(crate) const MULTI_READ: i32 = 22;
    pub(crate) const AUTH: i32 = 100;
    pub(crate) const SET_WATCHES: i32 = 101;
    pub(crate) const SASL: i32 = 102;
    pub(crate) const GET_EPHEMERALS: i32 = 103;
    pub(crate) const GET_ALL_CHILDREN_NUMBER: i32 = 104;
    pub(crate) const SET_WATCHES2: i32 = 105;
    pub(crate) const ADD_WATCH: i32 = 106;
    pub(crate) const WHO_AM_I: i32 = 107;
    pub(crate) const CREATE_SESSION: i32 = -10;
    pub(crate) const CLOSE_SESSION: i32 = -11;
    /// In the headers of a multi: an error, or the end.
    pub(crate) const ERROR: i32 = -1;
}

/// The xid of watch events.
const EVENT_XID: i32 = -1;
/// The state of the connection in an event: connected.
const SYNC_CONNECTED: i32 = 3;
/// The longest time to live in milliseconds, for which ZooKeeper has 40 bits.
const MAX_TTL_MS: u64 = (1 << 40) - 1;

/// The read-only flag of a connect request. A client that sends it expects it in the reply, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOnlyField {
    /// The client accepts a server in read-only mode.
    Set,
    /// It does not.
    Present,
    /// It does not know of that mode (before version 3.4).
    Absent,
}

/// Decodes the first message of a connection.
///
/// # Errors
/// The message is malformed.
pub fn decode_connect(frame: &[u8]) -> Result<(Connect, ReadOnlyField), Malformed> {
    let mut reader = JuteReader::new(frame);
    let _protocol = reader.int()?;
    let last_zxid_seen = reader.long()?;
    let timeout_ms = reader.int()?;
    let session = reader.long()?;
    let password = reader.buffer()?.unwrap_or_default();

    // Older clients end the message here.
    let field = match reader.bool() {
        Ok(true) => ReadOnlyField::Set,
        Ok(false) => ReadOnlyField::Present,
        Err(_) => ReadOnlyField::Absent,
    };

    // Session 0 asks for a new one, and its password means nothing.
    let resume = match session {
        0 => None,

        // A password of another length is as wrong as one of zeros.
        _ => Some((SessionId(session), Password::try_from(password).unwrap_or_default())),
    };

    Ok((Connect { last_zxid_seen, timeout_ms, resume }, field))
}

/// Decodes a later message: its xid and the operation.
///
/// # Errors
/// The message has no whole header.
pub fn decode_request(frame: &[u8]) -> Result<(i32, ClientOp), Malformed> {
    let mut reader = JuteReader::new(frame);
    let xid = reader.int()?;
    let code = reader.int()?;
    Ok((xid, decode_op(&mut reader, code).unwrap_or(refused(ErrorCode::Marshalling))))
}

fn refused(error: ErrorCode) -> ClientOp {
    ClientOp::Local(LocalOp::Refused(error))
}

fn decode_op(reader: &mut JuteReader, code: i32) -> Result<ClientOp, Malformed> {
    let op = match code {
        code::CREATE
        | code::CREATE2
        | code::CREATE_CONTAINER
        | code::CREATE_TTL
        | code::DELETE
        | code::SET_DATA
        | code::SET_ACL => decode_node_op(reader, code)?.map_or_else(refused, |op| ClientOp::Write(WriteOp::Node(op))),
        code::MULTI => decode_multi(reader)?,
        code::CLOSE_SESSION => ClientOp::Write(WriteOp::CloseSession),
        code::RECONFIG => ClientOp::Reconfig(decode_reconfig(reader)?),
        code::SYNC => ClientOp::Sync { path: reader.string()? },

        code::AUTH => {
            let _unused_type = reader.int()?;
            let scheme = reader.string()?;
            ClientOp::Authenticate(Authentication::Credential {
                scheme,
                credential: reader.buffer()?.unwrap_or_default(),
            })
        }
        code::SASL => ClientOp::Authenticate(Authentication::Sasl(reader.buffer()?.unwrap_or_default())),

        // Only a leader sweeps.
        code::DELETE_CONTAINER => refused(ErrorCode::BadArguments),
        // A connection has its session already. ZooKeeper knows the code, so the connection stays open.
        code::CREATE_SESSION => refused(ErrorCode::Unimplemented),
        _ => ClientOp::Local(decode_local(reader, code)?),
    };
    Ok(op)
}

fn decode_local(reader: &mut JuteReader, code: i32) -> Result<LocalOp, Malformed> {
    Ok(match code {
        code::PING => LocalOp::Ping,
        code::WHO_AM_I => LocalOp::WhoAmI,
        code::SET_WATCHES | code::SET_WATCHES2 => LocalOp::SetWatches(decode_set_watches(reader, code)?),
        code::CHECK_WATCHES => LocalOp::CheckWatches { path: reader.string()?, kind: decode_watch_kind(reader)? },
        code::REMOVE_WATCHES => LocalOp::RemoveWatches { path: reader.string()?, kind: decode_watch_kind(reader)? },

        code::ADD_WATCH => {
            let path = reader.string()?;
            let reach = match reader.int()? {
                0 => WatchReach::Node,
                1 => WatchReach::Subtree,
                _ => return Err(Malformed::Value("mode")),
            };
            LocalOp::AddWatch { path, reach }
        }

        code::MULTI_READ => {
            let mut reads = Vec::new();
            while let Some(code) = decode_multi_header(reader)? {
                let is_allowed = matches!(code, code::GET_DATA | code::GET_CHILDREN);
                reads.push(decode_read(reader, code)?.filter(|_| is_allowed).ok_or(Malformed::NotInMulti(code))?);
            }
            LocalOp::MultiRead(reads)
        }

        _ => decode_read(reader, code)?.map_or(LocalOp::Unknown, LocalOp::Read),
    })
}

/// Decodes a read of the tree. Returns `None` if the code is not that of one.
fn decode_read(reader: &mut JuteReader, code: i32) -> Result<Option<ReadOp>, Malformed> {
    Ok(Some(match code {
        code::EXISTS => ReadOp::Exists { path: decode_path(reader)?, watch: reader.bool()? },
        code::GET_DATA => ReadOp::GetData { path: decode_path(reader)?, watch: reader.bool()? },
        code::GET_ACL => ReadOp::GetAcl { path: decode_path(reader)? },
        code::GET_EPHEMERALS => ReadOp::GetEphemerals { prefix: reader.string()? },
        code::GET_ALL_CHILDREN_NUMBER => ReadOp::CountDescendants { path: decode_path(reader)? },

        code::GET_CHILDREN | code::GET_CHILDREN2 => {
            let answer = if code == code::GET_CHILDREN { ChildrenAnswer::Names } else { ChildrenAnswer::NamesAndStat };
            ReadOp::GetChildren { path: decode_path(reader)?, watch: reader.bool()?, answer }
        }
        _ => return Ok(None),
    }))
}

/// Decodes the path of a read. An empty one names the root, so null must not count as empty.
fn decode_path(reader: &mut JuteReader) -> Result<String, Malformed> {
    String::from_utf8(reader.buffer()?.ok_or(Malformed::Value("path"))?).map_err(|_| Malformed::NotUtf8)
}

fn decode_watch_kind(reader: &mut JuteReader) -> Result<WatchKind, Malformed> {
    match reader.int()? {
        1 => Ok(WatchKind::Children),
        2 => Ok(WatchKind::Data),
        3 => Ok(WatchKind::Any),
        _ => Err(Malformed::Value("type")),
    }
}

fn decode_reconfig(reader: &mut JuteReader) -> Result<Reconfig, Malformed> {
    let joining = reader.string()?;
    let leaving = reader.string()?;

    // Only null asks for an incremental change.
    let change = match reader.buffer()?.map(String::from_utf8) {
        None => MemberChange::Amend { joining, leaving },
        Some(Ok(members)) if !members.is_empty() => MemberChange::Replace(members),
        Some(_) => return Err(Malformed::Value("newMembers")),
    };
    Ok(Reconfig { change, from_version: reader.long()? })
}

fn decode_set_watches(reader: &mut JuteReader, code: i32) -> Result<SetWatches, Malformed> {
    let mut watches = SetWatches {
        relative_zxid: reader.long()?,
        data: reader.vector(JuteReader::string)?,
        exist: reader.vector(JuteReader::string)?,
        child: reader.vector(JuteReader::string)?,
        ..SetWatches::default()
    };

    if code == code::SET_WATCHES2 {
        watches.persistent = reader.vector(JuteReader::string)?;
        watches.recursive = reader.vector(JuteReader::string)?;
    }
    Ok(watches)
}

/// Decodes a change of one node. The inner error is for a well-formed change with invalid flags.
fn decode_node_op(reader: &mut JuteReader, code: i32) -> Result<Result<NodeOp, ErrorCode>, Malformed> {
    let path = reader.string()?;
    Ok(Ok(match code {
        code::CREATE | code::CREATE2 | code::CREATE_CONTAINER | code::CREATE_TTL => {
            let data = reader.buffer()?;
            let acl = decode_acl(reader)?;
            let Some(mode) = decode_mode(reader, code)? else { return Ok(Err(ErrorCode::BadArguments)) };

            let answer = if code == code::CREATE { CreateAnswer::Path } else { CreateAnswer::PathAndStat };
            NodeOp::Create(Create { path, data, acl, mode, answer })
        }
        code::DELETE => NodeOp::Delete { path, version: reader.int()? },
        code::SET_DATA => NodeOp::SetData { path, data: reader.buffer()?, version: reader.int()? },
        code::SET_ACL => NodeOp::SetAcl { path, acl: decode_acl(reader)?, version: reader.int()? },
        code::CHECK => NodeOp::Check { path, version: reader.int()? },
        other => return Err(Malformed::NotInMulti(other)),
    }))
}

/// Decodes the flags of a create, and its time to live. Returns `None` if they do not fit each other.
fn decode_mode(reader: &mut JuteReader, code: i32) -> Result<Option<CreateMode>, Malformed> {
    let flags = reader.int()?;
    let ttl_ms = if code == code::CREATE_TTL { u64::try_from(reader.long()?).ok() } else { None };

    Ok(match (flags, ttl_ms) {
        (0..=4, None) if code == code::CREATE_CONTAINER => Some(CreateMode::Container),
        (0, None) => Some(CreateMode::Persistent),
        (1, None) => Some(CreateMode::Ephemeral),
        (2, None) => Some(CreateMode::PersistentSequential),
        (3, None) => Some(CreateMode::EphemeralSequential),
        (4, None) => Some(CreateMode::Container),
        (5, Some(millis @ 1..=MAX_TTL_MS)) => Some(CreateMode::WithTtl(millis)),
        (6, Some(millis @ 1..=MAX_TTL_MS)) => Some(CreateMode::SequentialWithTtl(millis)),
        _ => None,
    })
}

fn decode_acl(reader: &mut JuteReader) -> Result<Vec<Acl>, Malformed> {
    reader.vector(|reader| Ok(Acl { perms: reader.int()?, scheme: reader.string()?, id: reader.string()? }))
}

/// Decodes the header of an operation in a multi, and returns its code. Returns `None` at the end of the list.
fn decode_multi_header(reader: &mut JuteReader) -> Result<Option<i32>, Malformed> {
    let code = reader.int()?;
    let is_end = reader.bool()?;
    let _error = reader.int()?;
    Ok(if is_end { None } else { Some(code) })
}

fn decode_multi(reader: &mut JuteReader) -> Result<ClientOp, Malformed> {
    let mut ops = Vec::new();
    while let Some(code) = decode_multi_header(reader)? {
        if code == code::SET_ACL {
            return Err(Malformed::NotInMulti(code));
        }

        match decode_node_op(reader, code)? {
            Ok(op) => ops.push(op),
            Err(error) => return Ok(refused(error)),
        }
    }
    Ok(ClientOp::Write(WriteOp::Multi(ops)))
}

/// Encodes a reply as a frame; none for a close and for a status, which this protocol does not contain.
#[must_use]
pub fn encode_reply(reply: &ZkReply, field: ReadOnlyField) -> Option<Vec<u8>> {
    let mut writer = JuteWriter::new();
    match reply {
        ZkReply::Connected { session, password, timeout_ms }
        | ZkReply::ConnectedReadOnly { session, password, timeout_ms } => {
            let timeout_ms = i32::try_from(*timeout_ms).unwrap_or(i32::MAX);
            encode_connected(&mut writer, timeout_ms, *session, password);
        }

        // A timeout of 0 tells the client that its session has expired.
        ZkReply::Expired => encode_connected(&mut writer, 0, SessionId(0), &[0; 16]),

        ZkReply::Answer { xid, zxid, result } => {
            let error = result.as_ref().err().map_or(0, |error| error.code());
            writer.int(*xid).long(*zxid).int(error);
            match result {
                Ok(answer) => encode_result(&mut writer, answer),

                // Java's client reads a token of SASL before it looks at the error. Other logins have a reserved xid.
                Err(ErrorCode::AuthFailed) if *xid >= 0 => _ = writer.buffer(None),
                Err(_) => {}
            }
        }

        ZkReply::Event { kind, path } => {
            let kind = match kind {
                EventKind::Created => 1,
                EventKind::Deleted => 2,
                EventKind::DataChanged => 3,
                EventKind::ChildrenChanged => 4,
            };

            // An event has the header of an answer, with a reserved xid, no zxid and no error.
            writer.int(EVENT_XID).long(-1).int(0).int(kind).int(SYNC_CONNECTED).string(path);
        }

        ZkReply::Status(_) | ZkReply::Details(_) | ZkReply::Close => return None,
    }

    let answers_connect = !matches!(reply, ZkReply::Answer { .. } | ZkReply::Event { .. });
    if answers_connect && field != ReadOnlyField::Absent {
        writer.bool(matches!(reply, ZkReply::ConnectedReadOnly { .. }));
    }
    Some(writer.frame())
}

fn encode_connected(writer: &mut JuteWriter, timeout: i32, session: SessionId, password: &Password) {
    writer.int(0).int(timeout).long(session.0).buffer(Some(password));
}

fn encode_result(writer: &mut JuteWriter, answer: &OpResult) {
    match answer {
        OpResult::Done | OpResult::Deleted | OpResult::Checked => {}
        OpResult::Path(path) => {
            writer.string(path);
        }
        OpResult::PathAndStat(path, stat) => encode_stat(writer.string(path), stat),
        OpResult::Stat(stat) => encode_stat(writer, stat),
        OpResult::Data(data, stat) => encode_stat(writer.buffer(data.as_deref()), stat),
        OpResult::Unfinished(read) => encode_result(writer, &read.result()),
        OpResult::Names(names) => encode_names(writer, names),
        OpResult::NamesAndStat(names, stat) => {
            encode_names(writer, names);
            encode_stat(writer, stat);
        }
        OpResult::Acl(acl, stat) => {
            writer.vector(acl, |writer, acl| {
                writer.int(acl.perms).string(&acl.scheme).string(&acl.id);
            });
            encode_stat(writer, stat);
        }
        OpResult::Count(count) => {
            writer.int(*count);
        }
        OpResult::Multi(answers) => {
            for answer in answers {
                writer.int(multi_code(answer)).bool(false).int(0);
                encode_result(writer, answer);
            }
            encode_multi_end(writer);
        }
        OpResult::MultiFailed(errors) => {
            errors.iter().for_each(|error| encode_multi_error(writer, error.map_or(0, ErrorCode::code)));
            encode_multi_end(writer);
        }
        OpResult::MultiRead(results) => {
            for result in results {
                match result {
                    Ok(answer) => encode_result(writer.int(multi_code(answer)).bool(false).int(0), answer),
                    Err(error) => encode_multi_error(writer, error.code()),
                }
            }
            encode_multi_end(writer);
        }

        // The body is an error code, which is always 0.
        OpResult::WatchAdded => {
            writer.int(0);
        }
        OpResult::Token(token) => {
            writer.buffer(token.as_deref());
        }
        OpResult::Identities(identities) => {
            writer.vector(identities, |writer, (scheme, user)| {
                writer.string(scheme).string(user);
            });
        }
    }
}

fn encode_multi_error(writer: &mut JuteWriter, error: i32) {
    // The code comes twice: in the header, and as the body of the error result.
    writer.int(code::ERROR).bool(false).int(error).int(error);
}

/// Returns the code of the operation whose result this is, in the answer to a multi.
fn multi_code(answer: &OpResult) -> i32 {
    match answer {
        OpResult::Path(_) => code::CREATE,
        OpResult::PathAndStat(..) => code::CREATE2,
        OpResult::Deleted => code::DELETE,
        OpResult::Checked => code::CHECK,
        OpResult::Data(..) => code::GET_DATA,
        OpResult::Names(_) | OpResult::Unfinished(_) => code::GET_CHILDREN,
        _ => code::SET_DATA,
    }
}

fn encode_multi_end(writer: &mut JuteWriter) {
    writer.int(code::ERROR).bool(true).int(-1);
}

fn encode_names(writer: &mut JuteWriter, names: &[String]) {
    writer.vector(names, |writer, name| {
        writer.string(name);
    });
}

fn encode_stat(writer: &mut JuteWriter, stat: &Stat) {
    writer.long(stat.czxid).long(stat.mzxid).long(stat.ctime).long(stat.mtime);
    writer.int(stat.version).int(stat.cversion).int(stat.aversion).long(stat.ephemeral_owner);
    writer.int(stat.data_length).int(stat.num_children).long(stat.pzxid);
}
