//! Commands and replies as text for a transcript, much as `redis-cli` takes and prints them.

use std::fmt::{Display, Formatter, Result};

use redis::{Arg, Cmd, Value};

use crate::transcript::Quoted;

/// Shows a command or a reply.
pub(super) struct Text<'m, M>(pub &'m M);

impl Display for Text<'_, Cmd> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let is_plain =
            |word: &&str| !word.is_empty() && word.bytes().all(|c| c.is_ascii_graphic() && !b"\"'".contains(&c));

        for (position, argument) in self.0.args_iter().enumerate() {
            let Arg::Simple(bytes) = argument else { continue };
            let space = if position == 0 { "" } else { " " };

            match str::from_utf8(bytes).ok().filter(is_plain) {
                Some(word) => write!(f, "{space}{word}")?,
                None => write!(f, "{space}{}", Quoted(bytes))?,
            }
        }
        Ok(())
    }
}

impl Display for Text<'_, Value> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self.0 {
            Value::Nil => f.write_str("(nil)"),
            Value::Okay => f.write_str("OK"),
            Value::Int(number) => write!(f, "(integer) {number}"),
            Value::SimpleString(text) => f.write_str(text),
            Value::BulkString(bytes) => Quoted(bytes).fmt(f),
            Value::Array(values) | Value::Set(values) => {
                f.write_str("[")?;
                for (position, value) in values.iter().enumerate() {
                    write!(f, "{}{}", if position == 0 { "" } else { ", " }, Text(value))?;
                }
                f.write_str("]")
            }
            other => write!(f, "{other:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_arguments_that_need_them_have_quotes() {
        let mut command = redis::cmd("SET");
        command.arg("k:1").arg("a \"b\"").arg("");
        assert_eq!(Text(&command).to_string(), r#"SET k:1 "a \"b\"" """#);
    }

    #[test]
    fn a_reply_shows_the_types_of_its_parts() {
        let reply = redis::parse_redis_value(b"*3\r\n$1\r\n7\r\n:7\r\n$-1\r\n").expect("a reply");
        assert_eq!(Text(&reply).to_string(), r#"["7", (integer) 7, (nil)]"#);
    }
}
