//! Role of a node: by `ROLE`, and by what a sentinel has found.

use redis::{RedisResult, Value, cmd, from_redis_value_ref};
use tokio::time::timeout;

use super::link::RedisConnection;
use super::sentinel;
use crate::tasks::Tasks;
use crate::{Role, Target};

/// The kind of server at a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Listener {
    /// A server, with the role that it claims.
    Server(Role),
    /// A sentinel, with the name of the master that it monitors.
    Sentinel(String),
}

/// Asks whether the other end is a server or a sentinel.
///
/// # Errors
/// A short token: it did not answer, or its answer is malformed.
pub(super) async fn listener(link: &RedisConnection) -> Result<Listener, String> {
    let answer: RedisResult<Vec<Value>> = link.ask(&cmd("ROLE")).await;
    let answer = answer.map_err(|error| error.code().map_or("connection-lost".to_owned(), str::to_lowercase))?;
    parse(&answer).ok_or_else(|| "bad-role-answer".to_owned())
}

fn parse(answer: &[Value]) -> Option<Listener> {
    let text = |at: usize| from_redis_value_ref::<String>(answer.get(at)?).ok();
    match text(0)?.as_str() {
        "master" => Some(Listener::Server(Role::Leader)),
        // A replica that has lost its master serves what it had.
        "slave" if text(3)? == "connected" => Some(Listener::Server(Role::Follower)),
        "slave" => Some(Listener::Server(Role::Looking)),
        "sentinel" => {
            let names: Vec<String> = from_redis_value_ref(answer.get(1)?).ok()?;
            names.into_iter().next().map(Listener::Sentinel)
        }
        _ => None,
    }
}

/// Asks for a node's role. A node with a sentinel has the role that the sentinel sees, and counts as serving only when
/// a failover would be possible.
pub(super) async fn ask(target: &Target) -> Result<Role, String> {
    let tasks = Tasks::default();
    let asked = async {
        let link = RedisConnection::open(target.address, target, &tasks.spawner()).await?;
        let name = match listener(&link).await? {
            Listener::Server(role) => return Ok(role),
            Listener::Sentinel(name) => name,
        };

        let master = sentinel::master_view(&link, &name).await?;
        let is_ready = master.is_healthy && master.can_fail_over && sentinel::is_active(&link).await?;
        if !is_ready {
            return Ok(Role::Looking);
        }

        // A node's sentinel and its server have the same IP address.
        Ok(if master.address.ip() == target.address.ip() { Role::Leader } else { Role::Follower })
    };

    timeout(target.timeout, asked).await.unwrap_or_else(|_| Err("timeout".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_to_role_is_parsed() {
        let text = |text: &str| Value::BulkString(text.as_bytes().to_vec());
        let slave = |state: &str| [text("slave"), text("10.0.0.1"), Value::Int(6379), text(state), Value::Int(7)];
        let cases: [(&[Value], Option<Listener>); 6] = [
            (&[text("master"), Value::Int(7), Value::Array(vec![])], Some(Listener::Server(Role::Leader))),
            (&slave("connected"), Some(Listener::Server(Role::Follower))),
            (&slave("connect"), Some(Listener::Server(Role::Looking))),
            (&[text("sentinel"), Value::Array(vec![text("grudge")])], Some(Listener::Sentinel("grudge".to_owned()))),
            (&[text("sentinel"), Value::Array(vec![])], None),
            (&[], None),
        ];

        for (answer, listener) in cases {
            assert_eq!(parse(answer), listener, "{answer:?}");
        }
    }
}
