//! The configuration of one node of a service.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::replica::NodeId;
use crate::replica::bugs::Bug;

/// The configuration of one node of a service.
#[derive(Clone, Debug)]
pub struct ServiceConfig {
    /// The name of its protocol, which marks its log.
    pub protocol: &'static str,
    /// Its number.
    pub id: NodeId,
    /// The peer addresses of all members, this one included.
    pub members: BTreeMap<NodeId, SocketAddr>,
    /// The seed of its random choices.
    pub seed: u64,
    /// The time since 1970 at its start.
    pub wall: Duration,
    /// The planted bugs that are enabled.
    pub bugs: Vec<Bug>,
    /// All settings of the protocol, by name.
    pub settings: BTreeMap<String, String>,
}

impl ServiceConfig {
    /// Returns a name, followed by those of the `fixed` settings that differ from their defaults.
    pub(super) fn qualified(&self, name: &str, fixed: &[(&str, &str)]) -> String {
        let changed = fixed.iter().filter(|(setting, default)| self.settings[*setting] != *default);
        changed.fold(name.to_owned(), |name, (setting, _)| format!("{name} with {setting}={}", self.settings[*setting]))
    }

    /// Parses a setting that is on or off.
    pub fn switch(&self, name: &str) -> Result<bool, String> {
        let value = &self.settings[name];
        value.parse().map_err(|_| format!("--set {name}={value}: expected true or false"))
    }

    /// Parses the setting `dns-port`, which is a port or `off`.
    pub fn dns_port(&self) -> Result<Option<u16>, String> {
        let Some(value) = self.settings.get("dns-port").filter(|value| *value != "off") else { return Ok(None) };
        let port = value.parse().ok().filter(|port| *port != 0);
        port.map(Some).ok_or_else(|| format!("--set dns-port={value}: expected off, or a port from 1 to 65535"))
    }

    /// Parses a setting that is a number of nodes.
    pub fn node_count(&self, name: &str) -> Result<usize, String> {
        let all = self.members.len();
        match self.settings[name].as_str() {
            "all" => Ok(all),
            "majority" => Ok(all / 2 + 1),
            value => value.parse().ok().filter(|count| (1..=all).contains(count)).ok_or_else(|| {
                format!("--set {name}={value}: expected majority, all, or a number of nodes from 1 to {all}")
            }),
        }
    }
}
