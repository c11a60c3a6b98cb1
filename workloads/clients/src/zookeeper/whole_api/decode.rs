//! Frames as answers and events. No count is trusted: memory is taken only for what is really there.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes};
use grudge_checkers_apis::znodes::{
    Answer, Change, Code, Grant, Granted, Grantee, Request, Stat, Ticket, User, WatchEvent,
};

use super::encode;
use crate::zookeeper::outcome::ErrorCode;
use crate::zookeeper::wire::{self, Malformed, op, take_buffer, take_string};

/// Decodes the first frame of a connection. Returns none if the session has expired.
pub(super) fn granted(frame: Bytes) -> Result<Option<Granted>, Malformed> {
    Ok(wire::connected(frame)?.map(|granted| Granted {
        ticket: Ticket { session: granted.session, password: STANDARD.encode(&granted.password) },
        timeout_ms: i32::try_from(granted.ttl.as_millis()).unwrap_or(i32::MAX),
    }))
}

pub(super) fn event(mut body: Bytes) -> Result<WatchEvent, Malformed> {
    const CONNECTED: i32 = 3;

    let change = match int(&mut body)? {
        1 => Change::Created,
        2 => Change::Deleted,
        3 => Change::DataChanged,
        4 => Change::ChildrenChanged,
        _ => return Err(Malformed),
    };
    if int(&mut body)? != CONNECTED {
        return Err(Malformed);
    }
    Ok(WatchEvent { change, path: take_string(&mut body)? })
}

/// Decodes the answer to a request, whose header has this error code.
pub(super) fn answer(request: &Request, error: i32, mut body: Bytes) -> Result<Answer, Malformed> {
    if error == 0 { take_answer(request, &mut body) } else { Ok(Answer::Error(code(error))) }
}

/// Returns the code of an error that has kept the server from judging a request.
pub(super) fn obstacle(request: &Request, answer: &Answer) -> Option<i32> {
    // A `multi` of a session that has expired has that error in the place of a part.
    let answers = if matches!(request, Request::Multi(_)) { answer.parts() } else { std::slice::from_ref(answer) };
    answers.iter().find_map(|answer| match answer {
        Answer::Error(Code::Other(code)) if ErrorCode(*code).is_obstacle() => Some(*code),
        _ => None,
    })
}

fn code(number: i32) -> Code {
    match number {
        0 => Code::RolledBack,
        -2 => Code::NotTried,
        -8 => Code::BadArguments,
        -101 => Code::NoNode,
        -102 => Code::NoAuth,
        -103 => Code::BadVersion,
        -108 => Code::NoChildrenForEphemerals,
        -110 => Code::NodeExists,
        -111 => Code::NotEmpty,
        -114 => Code::InvalidAcl,
        -121 => Code::NoWatcher,
        other => Code::Other(other),
    }
}

fn take_answer(request: &Request, body: &mut Bytes) -> Result<Answer, Malformed> {
    Ok(match request {
        Request::Create(create) if create.with_stat => Answer::Created { path: take_string(body)?, stat: stat(body)? },
        Request::Create(_) | Request::Sync { .. } => Answer::Path(take_string(body)?),
        Request::SetData { .. } | Request::SetAcl { .. } | Request::Exists { .. } => Answer::Stat(stat(body)?),
        Request::Multi(parts) | Request::MultiRead(parts) => Answer::Parts(take_parts(parts, body)?),

        Request::GetData { .. } => Answer::Data { data: data(body)?, stat: stat(body)? },
        Request::GetChildren { .. } | Request::GetEphemerals { .. } => Answer::Names(names(body)?),
        Request::GetChildren2 { .. } => Answer::Children { names: names(body)?, stat: stat(body)? },
        Request::GetAcl { .. } => Answer::Acl { acl: acl(body)?, stat: stat(body)? },
        Request::GetAllChildrenNumber { .. } => Answer::Count(int(body)?),
        Request::WhoAmI => Answer::Names(users(body)?),

        Request::Delete { .. }
        | Request::Check { .. }
        | Request::CloseSession
        | Request::AddWatch { .. }
        | Request::CheckWatches { .. }
        | Request::RemoveWatches { .. }
        | Request::SetWatches(_)
        | Request::Ping
        | Request::AddAuth(_) => Answer::Done,
    })
}

fn take_parts(requests: &[Request], body: &mut Bytes) -> Result<Vec<Answer>, Malformed> {
    let mut answers = Vec::new();
    loop {
        let opcode = int(body)?;
        let is_end = body.try_get_u8().map_err(|_| Malformed)? != 0;
        let _error = int(body)?;

        let answer = match requests.get(answers.len()) {
            _ if is_end => return Ok(answers),
            _ if opcode == op::ERROR => Answer::Error(code(int(body)?)),
            Some(request) if opcode == encode::opcode(request) => take_answer(request, body)?,
            _ => return Err(Malformed),
        };
        answers.push(answer);
    }
}

fn stat(body: &mut Bytes) -> Result<Stat, Malformed> {
    // The fields are read in the order in which they are written here, which is that of the protocol.
    Ok(Stat {
        czxid: long(body)?,
        mzxid: long(body)?,
        ctime: long(body)?,
        mtime: long(body)?,
        version: int(body)?,
        cversion: int(body)?,
        aversion: int(body)?,
        ephemeral_owner: long(body)?,
        data_length: int(body)?,
        num_children: int(body)?,
        pzxid: long(body)?,
    })
}

fn data(body: &mut Bytes) -> Result<Option<String>, Malformed> {
    let is_null = int(&mut body.clone())? < 0;
    let bytes = take_buffer(body)?;
    Ok((!is_null).then(|| String::from_utf8_lossy(&bytes).into_owned()))
}

fn names(body: &mut Bytes) -> Result<Vec<String>, Malformed> {
    let mut names = (0..int(body)?).map(|_| take_string(body)).collect::<Result<Vec<_>, _>>()?;
    names.sort();
    Ok(names)
}

fn acl(body: &mut Bytes) -> Result<Vec<Grant>, Malformed> {
    let mut acl = Vec::new();
    for _ in 0..int(body)? {
        let perms = int(body)?;
        let identity = format!("{}:{}", take_string(body)?, take_string(body)?);

        let users = User::ALL.into_iter().flat_map(|user| [Grantee::User(user), Grantee::Masked(user)]);
        let known =
            users.chain([Grantee::Anyone, Grantee::Elsewhere]).find(|grantee| encode::identity(grantee) == identity);
        acl.push(Grant { to: known.unwrap_or(Grantee::Invalid(identity)), perms });
    }

    acl.sort();
    Ok(acl)
}

/// Decodes the identities of a connection, and returns the names of those that it has by a password.
fn users(body: &mut Bytes) -> Result<Vec<String>, Malformed> {
    let mut users = Vec::new();
    for _ in 0..int(body)? {
        let scheme = take_string(body)?;
        let user = take_string(body)?;
        users.extend((scheme == "digest").then_some(user));
    }

    users.sort();
    Ok(users)
}

fn int(body: &mut Bytes) -> Result<i32, Malformed> {
    body.try_get_i32().map_err(|_| Malformed)
}

fn long(body: &mut Bytes) -> Result<i64, Malformed> {
    body.try_get_i64().map_err(|_| Malformed)
}
