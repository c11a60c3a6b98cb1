//! The address of a node, whose host may be a name.

use std::fmt;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The longest name of a host (RFC 1035).
const MAX_HOST_BYTES: usize = 255;

/// A host's name or IP address, with a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostPort {
    /// The name or the address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl HostPort {
    /// Parses `http://host:port`.
    #[must_use]
    pub fn from_url(url: &str) -> Option<HostPort> {
        url.strip_prefix("http://")?.parse().ok()
    }

    /// Returns `http://host:port`.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{self}")
    }

    /// Looks up the first IP address of the host.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn resolve(&self) -> io::Result<SocketAddr> {
        let mut addresses = (self.host.as_str(), self.port).to_socket_addrs()?;
        addresses.next().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> HostPort {
        HostPort { host: address.ip().to_string(), port: address.port() }
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HostPort { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<HostPort, String> {
        let (host, port) = split_host(text)?;
        let port = port.parse().map_err(|_| format!("expected HOST:PORT, not {text:?}"))?;

        // The case of a name does not count (RFC 4343), but that of an interface after an IPv6 address does.
        let host = if host.contains('%') { host } else { host.to_ascii_lowercase() };
        Ok(HostPort { host, port })
    }
}

/// Splits a text at the colon after its host. An IPv6 address stands in brackets.
pub fn split_host(text: &str) -> Result<(String, &str), String> {
    let parts = text.strip_prefix('[').map_or_else(|| text.split_once(':'), |inner| inner.split_once("]:"));
    let is_host = |host: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:%".contains(c);
        (1..=MAX_HOST_BYTES).contains(&host.len()) && host.chars().all(is_allowed)
    };

    match parts {
        Some((host, rest)) if is_host(host) => Ok((host.to_owned(), rest)),
        _ => Err(format!("expected a host and a colon at the start of {text:?}")),
    }
}
