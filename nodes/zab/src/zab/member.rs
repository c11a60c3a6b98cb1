//! A member of an ensemble, and its description in ZooKeeper's syntax: `host:port:port[:role][;[host:]port]`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::address::split_host;

/// The part that a member has in decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberRole {
    /// It votes in elections and acknowledges proposals.
    Participant,
    /// It learns committed transactions, and counts in no quorum.
    Observer,
}

/// A member of an ensemble.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The address at which its peers reach it.
    pub peer: HostPort,
    /// ZooKeeper's port for elections. It is only shown to clients, since votes travel to the first port.
    pub election_port: u16,
    /// Its role.
    pub role: MemberRole,
    /// The address for clients, if it is published.
    pub client: Option<HostPort>,
}

impl Member {
    /// Describes a participant of which only the first port is known.
    #[must_use]
    pub fn at(peer: HostPort) -> Member {
        // Clients refuse a member whose two ports are equal. ZooKeeper's customary ones are 2888 and 3888.
        let election_port = peer.port.checked_add(1000).unwrap_or_else(|| peer.port - 1000);
        Member { peer, election_port, role: MemberRole::Participant, client: None }
    }
}

impl fmt::Display for MemberRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MemberRole::Participant => "participant",
            MemberRole::Observer => "observer",
        })
    }
}

impl FromStr for MemberRole {
    type Err = String;

    fn from_str(text: &str) -> Result<MemberRole, String> {
        match text.to_ascii_lowercase().as_str() {
            "participant" => Ok(MemberRole::Participant),
            "observer" => Ok(MemberRole::Observer),
            _ => Err(format!("expected `participant` or `observer`, not {text:?}")),
        }
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.peer, self.election_port, self.role)?;
        self.client.as_ref().map_or(Ok(()), |client| write!(f, ";{client}"))
    }
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Member, String> {
        if text.contains('|') {
            return Err("a member with several addresses is not supported: keep one".to_owned());
        }

        let (server, client) = text.split_once(';').map_or((text, None), |(server, client)| (server, Some(client)));
        let (host, rest) = split_host(server.trim())?;

        let parts: Vec<&str> = rest.split(':').collect();
        let (peer_port, election_port, role) = match parts[..] {
            [peer, election] => (port(peer)?, port(election)?, MemberRole::Participant),
            [peer, election, role] => (port(peer)?, port(election)?, role.parse()?),
            _ => return Err(format!("expected HOST:PORT:PORT[:observer][;CLIENT-PORT], not {text:?}")),
        };
        if peer_port == election_port {
            return Err(format!("the two ports of a member have to differ, but both are {peer_port}"));
        }

        let client = client.map(|client| client_address(client.trim())).transpose()?;
        Ok(Member { peer: HostPort { host, port: peer_port }, election_port, role, client })
    }
}

/// Parses `port` or `host:port`.
fn client_address(text: &str) -> Result<HostPort, String> {
    let (host, rest) = if text.contains(':') { split_host(text)? } else { ("0.0.0.0".to_owned(), text) };
    Ok(HostPort { host, port: port(rest)? })
}

fn port(text: &str) -> Result<u16, String> {
    text.parse().ok().filter(|port| *port > 0).ok_or_else(|| format!("expected a port from 1 to 65535, not {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_written_as_zookeeper_writes_it() {
        for (given, written) in [
            ("zoo1:2888:3888", "zoo1:2888:3888:participant"),
            ("10.0.0.1:1:2:OBSERVER;2181", "10.0.0.1:1:2:observer;0.0.0.0:2181"),
            ("[::1]:1:2;[::1]:3", "[::1]:1:2:participant;[::1]:3"),
        ] {
            assert_eq!(given.parse::<Member>().map(|member| member.to_string()), Ok(written.to_owned()));
        }
    }

    #[test]
    fn malformed_members_are_refused() {
        for text in ["", "h", "h:1", "h:1:1", "h:1:2:boss", "h:1:70000", ":1:2", "a b:1:2", "h:1:2;", "h:1:2|g:1:2"] {
            assert!(text.parse::<Member>().is_err(), "{text:?}");
        }
    }
}
