//! The members of an ensemble, as the znode `/zookeeper/config` lists them.

use std::collections::BTreeMap;

pub(super) const PATH: &str = "/zookeeper/config";

const PARTICIPANT: &str = ":participant";
const OBSERVER: &str = ":observer";

/// A member of an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Server {
    /// Its host and its two ports.
    addresses: String,
    pub(super) is_voter: bool,
    /// Its address for clients with the semicolon before it, or nothing.
    client: String,
}

impl Server {
    /// Parses `host:port:port:role[;host:port]`.
    fn parse(text: &str) -> Option<Server> {
        let (server, client) = text.split_at(text.find(';').unwrap_or(text.len()));
        let of_voter = server.strip_suffix(PARTICIPANT);
        let addresses = of_voter.or_else(|| server.strip_suffix(OBSERVER))?;
        Some(Server { addresses: addresses.to_owned(), is_voter: of_voter.is_some(), client: client.to_owned() })
    }

    /// Returns its host and its first port.
    pub(super) fn peer_address(&self) -> &str {
        self.addresses.rsplit_once(':').map_or("", |(address, _election_port)| address)
    }
}

/// The members at one version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Configuration {
    pub(super) servers: BTreeMap<u64, Server>,
    pub(super) version: i64,
}

impl Configuration {
    /// Parses the data of the znode.
    pub(super) fn parse(data: &[u8]) -> Option<Configuration> {
        let mut servers = BTreeMap::new();
        let mut version = None;

        for line in std::str::from_utf8(data).ok()?.lines() {
            let (key, value) = line.split_once('=')?;
            match key.strip_prefix("server.") {
                Some(id) => drop(servers.insert(id.parse().ok()?, Server::parse(value)?)),
                None if key == "version" => version = Some(i64::from_str_radix(value, 16).ok()?),
                None => return None,
            }
        }

        Some(Configuration { servers, version: version? })
    }

    /// Lists the members as a request `reconfig` does.
    pub(super) fn members(&self) -> String {
        let line = |(id, server): (&u64, &Server)| {
            let role = if server.is_voter { PARTICIPANT } else { OBSERVER };
            format!("server.{id}={}{role}{}", server.addresses, server.client)
        };
        self.servers.iter().map(line).collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_members_are_sent_as_they_were_read() {
        let read = b"server.1=a:2888:3888:participant;0.0.0.0:2181\nserver.7=[::1]:1:2:observer\nversion=1000000a";
        let configuration = Configuration::parse(read).expect("it is well-formed");

        assert_eq!(configuration.version, 0x1000_000a);
        assert_eq!(configuration.servers[&7].peer_address(), "[::1]:1");
        assert_eq!(
            configuration.members(),
            "server.1=a:2888:3888:participant;0.0.0.0:2181,server.7=[::1]:1:2:observer"
        );
    }

    #[test]
    fn other_data_is_no_configuration() {
        for data in ["", "server.1=a:1:2:participant", "server.x=a:1:2:observer\nversion=0", "group.1=1:2\nversion=0"] {
            assert_eq!(Configuration::parse(data.as_bytes()), None, "{data}");
        }
    }
}
