//! Messages, of which the harness reads only the envelope and the type.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Message {
    /// The number that the router gives it.
    #[serde(skip_deserializing)]
    pub id: u64,
    pub src: String,
    pub dest: String,
    /// It is passed on unchanged, so that numbers of any size stay what they are.
    pub body: Box<RawValue>,
}

/// The reserved keys of a body. Between nodes they may have any type.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Head {
    #[serde(rename = "type")]
    pub kind: Value,
    pub msg_id: Value,
    pub in_reply_to: Value,
}

impl Message {
    pub(super) fn new(src: &str, dest: &str, body: &Value) -> Message {
        let body = serde_json::value::to_raw_value(body).expect("JSON can be written as JSON");
        Message { id: 0, src: src.to_owned(), dest: dest.to_owned(), body }
    }

    /// Parses a line that a node has written.
    pub(super) fn parse(line: &[u8]) -> Result<Message, String> {
        let message: Message = serde_json::from_slice(line).map_err(|error| error.to_string())?;
        match line.trim_ascii_start().starts_with(b"{") && message.body.get().starts_with('{') {
            true => Ok(message),
            false => Err("a message and its `body` must be objects".to_owned()),
        }
    }

    pub(super) fn head(&self) -> Head {
        serde_json::from_slice(self.body.get().as_bytes()).unwrap_or_default()
    }

    /// Returns true if it is from or to a client, by Maelstrom's rule.
    pub(super) fn involves_client(&self) -> bool {
        self.src.starts_with('c') || self.dest.starts_with('c')
    }

    /// Returns the reply to it with this body.
    pub(super) fn reply(&self, mut body: Value) -> Message {
        body["in_reply_to"] = self.head().msg_id;
        Message::new(&self.dest, &self.src, &body)
    }
}

/// Returns the body of an error.
pub(super) fn error(code: u32, text: &str) -> Value {
    json!({ "type": "error", "code": code, "text": text })
}
