//! Stored data as it goes into the history, whatever its bytes are.

use redis::{FromRedisValue, ParsingError};
use serde_json::Value;

/// Stored data as text. The library's own conversions fail on bytes that no client has written, which would turn the
/// wrong answer into a mere error.
pub(super) struct Stored(pub(super) String);

impl Stored {
    /// Decodes it as JSON. Other data stays text, and so does `null`, which in a history means that there is no data.
    pub(super) fn into_value(self) -> Value {
        serde_json::from_str(&self.0).ok().filter(|value: &Value| !value.is_null()).unwrap_or(Value::String(self.0))
    }
}

impl FromRedisValue for Stored {
    fn from_redis_value(value: redis::Value) -> Result<Stored, ParsingError> {
        match value {
            redis::Value::BulkString(bytes) => Ok(Stored(String::from_utf8_lossy(&bytes).into_owned())),
            other => String::from_redis_value(other).map(Stored),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn data_that_no_client_wrote_is_kept_as_text() {
        let table: [(&[u8], Value); 5] = [
            (b"$3\r\n17 \r\n", json!(17)),
            (b":17\r\n", json!(17)),
            (b"$2\r\n7\xff\r\n", json!("7\u{fffd}")),
            (b"$0\r\n\r\n", json!("")),
            (b"$4\r\nnull\r\n", json!("null")),
        ];

        for (answer, value) in table {
            let answer = redis::parse_redis_value(answer).expect("it is an answer");
            assert_eq!(Stored::from_redis_value(answer).map(Stored::into_value).ok(), Some(value));
        }
    }
}
