//! The requests of [Maelstrom's workloads](https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md).

mod kafka;
mod session;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::operations::Clients;
use super::protocol_info::ProtocolInfo;
use super::{Effect, Operations, RequestError};
use crate::operation::{Invocation, Outcome};
use session::Session;
pub(crate) use session::{KEY_DOES_NOT_EXIST, PRECONDITION_FAILED};

pub(super) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| Clients::of(workload, operations),
    command_line: |one, _| format!(r#"echo '{{"type": "read", "msg_id": 1}}' | nc -q 1 {}"#, one.replace(':', " ")),
    tells_leader: false,
    ..ProtocolInfo::named("maelstrom")
};

/// The key of a reply that has the result, by the type of its value.
enum ResultKey {
    /// The reply only acknowledges.
    None,
    Any(&'static str),
    Integer(&'static str),
    List(&'static str),
    /// The steps of the request, with the values of its reads.
    Transaction,
}

fn operations(workload: &str) -> Option<Box<dyn Operations<Session>>> {
    let request: fn(&Invocation) -> (Value, ResultKey) = match workload {
        "kafka" => return Some(Box::<kafka::Consumer>::default()),
        "echo" => |call| (json!({ "echo": call.value }), ResultKey::Any("echo")),
        "unique-ids" => |_| (json!({}), ResultKey::Any("id")),
        "broadcast" => |call| update_or_read(call, "message", ResultKey::List("messages")),
        "g-set" => |call| update_or_read(call, "element", ResultKey::List("value")),
        "g-counter" | "pn-counter" => |call| update_or_read(call, "delta", ResultKey::Integer("value")),
        "txn-list-append" | "txn-rw-register" => |call| (json!({ "txn": call.value }), ResultKey::Transaction),
        "lin-kv" => of_register,
        _ => return None,
    };
    Some(Box::new(OneRequest(request)))
}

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

/// Operations that are one request each, whose type is their name. The function gives its other keys, and the place of
/// its result.
struct OneRequest(fn(&Invocation) -> (Value, ResultKey));

#[async_trait]
impl Operations<Session> for OneRequest {
    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let (mut body, result) = (self.0)(invocation);
        body["type"] = invocation.f.into();
        let reads_register = invocation.f == "read" && invocation.key.is_some();
        let effect = if invocation.f == "read" { Effect::None } else { Effect::Write };

        let mut reply = match session.call(effect, body).await {
            // This answer says that the register is empty, which can be wrong like any other value.
            Err(RequestError::Rejected(error)) if reads_register && error == KEY_DOES_NOT_EXIST => {
                return Ok(Outcome::ok(Value::Null, None));
            }
            reply => reply?,
        };

        let mut take = |key| reply.get_mut(key).map(Value::take);
        let (key, value) = match result {
            ResultKey::None => return Ok(Outcome::ok(invocation.value.clone(), None)),
            ResultKey::Any(key) => (key, take(key)),
            ResultKey::Integer(key) => (key, take(key).filter(Value::is_i64)),
            // Go writes an empty slice as `null`, and Maelstrom accepts that.
            ResultKey::List(key) => {
                (key, take(key).map(|it| if it.is_null() { json!([]) } else { it }).filter(Value::is_array))
            }
            ResultKey::Transaction => ("txn", take("txn").and_then(|steps| completed(&invocation.value, &steps))),
        };
        value.map(|value| Outcome::ok(value, None)).ok_or_else(|| malformed(effect, key))
    }
}

/// Fills the values of a reply's reads into a transaction. Returns none if the reply has other steps.
fn completed(asked: &Value, answered: &Value) -> Option<Value> {
    // The keys of a JSON object are texts, so some programs return a key as one.
    let is_same = |asked: &Value, answered: &Value| asked == answered || answered.as_str() == Some(&asked.to_string());
    let step = |(asked, answered): (&Value, &Value)| {
        let [f, key, value] = answered.as_array()?.as_slice() else { return None };
        let fits = *f == asked[0] && is_same(&asked[1], key) && (f == "r" || *value == asked[2]);
        fits.then(|| json!([f, asked[1], value]))
    };

    let asked = asked.as_array()?;
    let answered = answered.as_array().filter(|answered| answered.len() == asked.len())?;
    asked.iter().zip(answered).map(step).collect()
}

/// Returns the error of a reply that lacks this key, or has a wrong value there.
fn malformed(effect: Effect, key: &str) -> RequestError {
    RequestError::Ambiguous(effect, format!("reply-with-bad-{key}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_must_have_the_steps_of_its_transaction() {
        let asked = json!([["r", 1, null], ["w", 2, 7]]);
        assert_eq!(completed(&asked, &json!([["r", "1", 5], ["w", 2, 7]])), Some(json!([["r", 1, 5], ["w", 2, 7]])));

        for other in
            [json!([]), json!([["r", 1, 5]]), json!([["r", 3, 5], ["w", 2, 7]]), json!([["r", 1, 5], ["w", 2, 8]])]
        {
            assert_eq!(completed(&asked, &other), None, "{other}");
        }
    }
}
