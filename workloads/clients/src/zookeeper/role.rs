//! A node's role, by the four-letter word `srvr`.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::access::io_token;
use crate::{Role, Target};

/// The limit of an answer to `srvr`, far above any real one.
const MAX_ANSWER_BYTES: u64 = 64 * 1024;

/// Asks a node for its role.
pub(super) async fn ask(target: &Target) -> Result<Role, String> {
    let asked = async {
        let mut stream = target.access.connect(target.address, None).await?;
        stream.write_all(b"srvr").await.map_err(io_token)?;

        // The server ends its answer by closing the connection.
        let mut answer = Vec::new();
        stream.take(MAX_ANSWER_BYTES).read_to_end(&mut answer).await.map_err(io_token)?;
        parse(&String::from_utf8_lossy(&answer))
    };
    timeout(target.timeout, asked).await.unwrap_or_else(|_| Err("timeout".to_owned()))
}

/// Reads the role from an answer to `srvr`.
pub(crate) fn parse(answer: &str) -> Result<Role, String> {
    if answer.contains("not currently serving requests") {
        return Ok(Role::Looking);
    }

    match answer.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::trim) {
        Some("leader" | "standalone") => Ok(Role::Leader),
        Some("follower" | "observer") => Ok(Role::Follower),
        _ => Err("bad-srvr-answer".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_is_read_from_the_answer_to_srvr() {
        let cases = [
            ("Zookeeper version: 3.8.0\nLatency min/avg/max: 0/0.0/0\nMode: leader\nNode count: 5\n", Ok(Role::Leader)),
            ("Mode: follower\n", Ok(Role::Follower)),
            ("Mode: observer\r\n", Ok(Role::Follower)),
            ("Mode: standalone\n", Ok(Role::Leader)),
            ("This ZooKeeper instance is not currently serving requests\n", Ok(Role::Looking)),
            ("srvr is not executed because it is not in the whitelist.\n", Err("bad-srvr-answer".to_owned())),
            ("", Err("bad-srvr-answer".to_owned())),
        ];

        for (answer, role) in cases {
            assert_eq!(parse(answer), role, "{answer:?}");
        }
    }
}
