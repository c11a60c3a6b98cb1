//! A sentinel's view of its master.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use redis::{RedisResult, cmd};

use super::link::RedisConnection;

/// The master that a sentinel monitors, as that sentinel sees it.
pub(super) struct SentinelView {
    /// Address of its clients.
    pub(super) address: SocketAddr,
    /// True if this sentinel finds nothing wrong with it.
    pub(super) is_healthy: bool,
    /// True if the sentinel knows enough replicas and other sentinels to choose another master.
    pub(super) can_fail_over: bool,
}

/// Asks a sentinel about the master `name`, which comes from its answer to `ROLE`.
///
/// # Errors
/// A short token: the reason why it is unknown.
pub(super) async fn master_view(link: &RedisConnection, name: &str) -> Result<SentinelView, String> {
    let answer: RedisResult<BTreeMap<String, String>> = link.ask(cmd("SENTINEL").arg("MASTER").arg(name)).await;
    let fields = answer.map_err(|_| "no-sentinel".to_owned())?;
    parse(&fields).ok_or_else(|| "bad-sentinel-answer".to_owned())
}

/// Returns true unless the sentinel is in TILT mode: one that notices that it has stood still does nothing for half a
/// minute.
///
/// # Errors
/// A short token: the sentinel did not answer.
pub(super) async fn is_active(link: &RedisConnection) -> Result<bool, String> {
    let answer: RedisResult<String> = link.ask(cmd("INFO").arg("sentinel")).await;
    let info = answer.map_err(|_| "no-sentinel".to_owned())?;
    Ok(info.lines().any(|line| line == "sentinel_tilt:0"))
}

fn parse(fields: &BTreeMap<String, String>) -> Option<SentinelView> {
    let number = |name: &str| fields.get(name)?.parse::<u64>().ok();
    let address = format!("{}:{}", fields.get("ip")?, fields.get("port")?).parse().ok()?;
    let quorum = number("quorum")?;
    let is_healthy = fields.get("flags")? == "master";

    // The counts leave out the master and the sentinel that answers.
    let can_fail_over = number("num-slaves")? + 1 >= quorum && number("num-other-sentinels")? + 1 >= quorum;

    Some(SentinelView { address, is_healthy, can_fail_over })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_view_of_the_master_is_parsed() {
        let default = [
            ("ip", "10.0.0.1"),
            ("port", "6379"),
            ("flags", "master"),
            ("num-slaves", "2"),
            ("num-other-sentinels", "1"),
            ("quorum", "2"),
        ];

        let parsed = |changes: &[(&str, &str)]| {
            let pairs = default.iter().chain(changes).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            parse(&pairs.collect())
        };

        let view = parsed(&[]).expect("a whole answer");
        assert!(view.is_healthy && view.can_fail_over && view.address.to_string() == "10.0.0.1:6379");
        assert!(!parsed(&[("num-slaves", "0")]).expect("a whole answer").can_fail_over, "no replica can take over");
        assert!(!parsed(&[("num-other-sentinels", "0")]).expect("a whole answer").can_fail_over, "there is no quorum");
        assert!(!parsed(&[("flags", "s_down,master")]).expect("a whole answer").is_healthy);

        for malformed in [("ip", "nowhere"), ("port", "x"), ("quorum", "many")] {
            assert!(parsed(&[malformed]).is_none(), "{malformed:?}");
        }
    }
}
