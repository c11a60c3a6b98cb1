//! The requests of [Maelstrom's workloads](https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md).

mod kafka;
mod reply;
mod session;

use async_trait::async_trait;
use grudge_checkers_core::transactions::kind::Kind;
pub use kafka::highest_offsets;
use reply::ResultKey;
pub use reply::{KEY_DOES_NOT_EXIST, MalformedReply, PRECONDITION_FAILED, ReplyReader, without_quotation};
use serde_json::{Value, json};
use session::Session;

use super::operations::Clients;
use super::protocol_info::ProtocolInfo;
use super::{ClientSession, Effect, Operations, RequestError};
use crate::operation::{Invocation, Outcome};

pub(super) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| {
        let reader = ReplyReader::default();
        Clients::of(workload, move |workload| operations::<Session>(workload, reader.clone()))
    },
    command_line: |one, _| format!(r#"echo '{{"type": "read", "msg_id": 1}}' | nc -q 1 {}"#, one.replace(':', " ")),
    tells_leader: false,
    ..ProtocolInfo::named("maelstrom")
};

/// A session with one node.
pub trait MaelstromApi: ClientSession<Error = RequestError> {
    /// Sends the body of a request once, and returns the body of its reply, whatever that says.
    fn exchange(&mut self, effect: Effect, request: &Value)
    -> impl Future<Output = Result<Value, RequestError>> + Send;
}

/// Returns the operations of a workload, or none if it is not one of Maelstrom's.
#[must_use]
pub fn operations<S: MaelstromApi>(workload: &str, reader: ReplyReader) -> Option<Box<dyn Operations<S>>> {
    let request: Request = match workload {
        "kafka" => return Some(Box::new(kafka::Consumer::new(reader))),
        "echo" => |call| (json!({ "echo": call.value }), ResultKey::Any("echo")),
        "unique-ids" => |_| (json!({}), ResultKey::Any("id")),
        "broadcast" => |call| update_or_read(call, "message", ResultKey::List("messages")),
        "g-set" => |call| update_or_read(call, "element", ResultKey::List("value")),
        "g-counter" | "pn-counter" => |call| update_or_read(call, "delta", ResultKey::Integer("value")),
        "txn-list-append" => |call| (json!({ "txn": call.value }), ResultKey::Transaction(Kind::ListAppend)),
        "txn-rw-register" => |call| (json!({ "txn": call.value }), ResultKey::Transaction(Kind::RwRegister)),
        "lin-kv" => of_register,
        _ => return None,
    };
    Some(Box::new(OneRequest { request, reader }))
}

/// Gives the keys of an operation's request beside its type, and the place of its result.
type Request = fn(&Invocation) -> (Value, ResultKey);

fn update_or_read(call: &Invocation, argument: &str, result: ResultKey) -> (Value, ResultKey) {
    if call.f == "read" { (json!({}), result) } else { (json!({ argument: call.value }), ResultKey::None) }
}

fn of_register(Invocation { f, key, value }: &Invocation) -> (Value, ResultKey) {
    let key = key.as_deref().and_then(|key| key.parse::<u64>().ok());
    match *f {
        "read" => (json!({ "key": key }), ResultKey::Any("value")),
        "write" => (json!({ "key": key, "value": value }), ResultKey::None),
        _ => (json!({ "key": key, "from": value[0], "to": value[1] }), ResultKey::None),
    }
}

/// Operations that are one request each, whose type is their name.
struct OneRequest {
    request: Request,
    reader: ReplyReader,
}

#[async_trait]
impl<S: MaelstromApi> Operations<S> for OneRequest {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let (mut request, result) = (self.request)(invocation);
        request["type"] = invocation.f.into();
        let reads_register = invocation.f == "read" && invocation.key.is_some();
        let effect = if invocation.f == "read" { Effect::None } else { Effect::Write };

        let value = match self.reader.call(session, effect, &request, result).await {
            // This answer says that the register is empty, which can be wrong like any other value.
            Err(RequestError::Rejected(error)) if reads_register && error == KEY_DOES_NOT_EXIST => Value::Null,
            Ok(_) if matches!(result, ResultKey::None) => invocation.value.clone(),
            value => value?,
        };
        Ok(Outcome::ok(value, None))
    }
}
