//! Requests and replies as text for a transcript. They are decoded from the very bytes that are sent and received.

use std::fmt::{self, Display, Formatter};

use bytes::{Buf, Bytes};

use super::api::Stat;
use super::connection::Reply;
use super::outcome::ErrorCode;
use super::wire::{self, Malformed, op, take_buffer};
use crate::transcript::Quoted;

/// The names of the flags of `create`, by their numbers.
const CREATE_MODES: [&str; 6] =
    ["PERSISTENT", "EPHEMERAL", "PERSISTENT_SEQUENTIAL", "EPHEMERAL_SEQUENTIAL", "CONTAINER", "PERSISTENT_WITH_TTL"];

/// Shows a request as a call of ZooKeeper's API.
pub(super) struct RequestText<'b> {
    pub op: i32,
    pub body: &'b [u8],
}

/// Shows the reply to a request.
pub(super) struct ReplyText<'b> {
    pub op: i32,
    pub reply: &'b Reply<Bytes>,
}

impl Display for RequestText<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match call(self.op, &mut Bytes::copy_from_slice(self.body)) {
            Ok(text) => f.write_str(&text),
            Err(Malformed) => write!(f, "opcode {}", self.op),
        }
    }
}

impl Display for ReplyText<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let text = match &self.reply.result {
            Ok(body) => {
                result(self.op, body.clone()).unwrap_or_else(|Malformed| format!("malformed: {}", Quoted(body)))
            }
            Err(code) => error(code.0),
        };
        write!(f, "{text} (zxid {:#x})", self.reply.zxid)
    }
}

/// Takes a request from the front of `body`.
fn call(op: i32, body: &mut Bytes) -> Result<String, Malformed> {
    Ok(match op {
        op::CREATE_WITHOUT_STAT | op::CREATE_CONTAINER | op::CREATE_TTL => create(op, body)?,
        op::DELETE => format!("delete {} version={}", text(body)?, int(body)?),
        op::CHECK => format!("check {} version={}", text(body)?, int(body)?),
        op::SET_DATA => format!("setData {} {} version={}", text(body)?, text(body)?, int(body)?),
        op::EXISTS => format!("exists {} watch={}", text(body)?, flag(body)?),
        op::GET_DATA => format!("getData {} watch={}", text(body)?, flag(body)?),
        op::GET_CHILDREN => format!("getChildren {} watch={}", text(body)?, flag(body)?),
        op::SYNC => format!("sync {}", text(body)?),
        op::ADD_WATCH => format!("addWatch {} mode={}", text(body)?, int(body)?),
        op::SET_WATCHES => format!("setWatches relativeZxid={:#x}", long(body)?),
        op::RECONFIG => {
            format!(
                "reconfig joining={} leaving={} members={} from={}",
                text(body)?,
                text(body)?,
                text(body)?,
                long(body)?
            )
        }
        op::MULTI => multi(body)?,
        // Its credential is a secret.
        op::AUTH => "addAuth digest".to_owned(),
        op::CLOSE => "closeSession".to_owned(),
        _ => return Err(Malformed),
    })
}

fn create(op: i32, body: &mut Bytes) -> Result<String, Malformed> {
    let path = text(body)?;
    let data = text(body)?;

    // Each entry of the ACL has its permissions, a scheme and an id.
    for _ in 0..int(body)? {
        int(body)?;
        take_buffer(body)?;
        take_buffer(body)?;
    }

    let mode = usize::try_from(int(body)?).ok().and_then(|flags| CREATE_MODES.get(flags)).ok_or(Malformed)?;
    let ttl = if op == op::CREATE_TTL { format!(" ttl={}", long(body)?) } else { String::new() };
    Ok(format!("create {path} {data} {mode}{ttl}"))
}

fn multi(body: &mut Bytes) -> Result<String, Malformed> {
    let mut lines = vec!["multi".to_owned()];
    loop {
        let op = int(body)?;
        let is_done = flag(body)?;
        let _error = int(body)?;

        if is_done {
            return Ok(lines.join("\n  "));
        }
        lines.push(call(op, body)?);
    }
}

/// Decodes the body of a successful reply.
fn result(op: i32, mut body: Bytes) -> Result<String, Malformed> {
    Ok(match op {
        op::CREATE_WITHOUT_STAT | op::CREATE_CONTAINER | op::CREATE_TTL => format!("created {}", text(&mut body)?),
        op::GET_DATA => format!("{} {}", text(&mut body)?, stat(body)?),
        op::SET_DATA | op::EXISTS => stat(body)?,
        op::GET_CHILDREN => format!("{:?}", wire::children(body)?),
        op::MULTI => wire::multi_result(body)?.map_or_else(error, |_| "ok".to_owned()),
        _ => "ok".to_owned(),
    })
}

fn error(code: i32) -> String {
    format!("error {code}, {}", ErrorCode(code).token())
}

fn stat(body: Bytes) -> Result<String, Malformed> {
    let Stat { czxid, mzxid, version } = wire::stat(body)?;
    Ok(format!("czxid={czxid:#x} mzxid={mzxid:#x} version={version}"))
}

fn text(body: &mut Bytes) -> Result<String, Malformed> {
    Ok(Quoted(&take_buffer(body)?).to_string())
}

fn flag(body: &mut Bytes) -> Result<bool, Malformed> {
    body.try_get_u8().map(|byte| byte != 0).map_err(|_| Malformed)
}

fn int(body: &mut Bytes) -> Result<i32, Malformed> {
    body.try_get_i32().map_err(|_| Malformed)
}

fn long(body: &mut Bytes) -> Result<i64, Malformed> {
    body.try_get_i64().map_err(|_| Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zookeeper::api::MultiPart;

    #[test]
    fn a_multi_is_shown_with_its_parts() {
        let body = wire::multi(&[MultiPart::Create("/a".into()), MultiPart::Check("/b".into(), 3)]);
        let text = RequestText { op: op::MULTI, body: &body }.to_string();
        assert_eq!(text, "multi\n  create \"/a\" \"\" PERSISTENT\n  check \"/b\" version=3");
    }

    #[test]
    fn a_credential_is_not_shown() {
        assert_eq!(RequestText { op: op::AUTH, body: &wire::authenticate("a:secret") }.to_string(), "addAuth digest");
    }

    #[test]
    fn a_malformed_reply_is_shown_as_it_came() {
        let reply = ReplyText { op: op::GET_DATA, reply: &Reply { zxid: 17, result: Ok(Bytes::from_static(b"what")) } };
        assert_eq!(reply.to_string(), "malformed: \"what\" (zxid 0x11)");
    }
}
