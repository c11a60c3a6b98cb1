//! The secure port of a build without the feature `tls`, which cannot be opened.

use std::io;

use tokio::net::TcpStream;

use super::TlsOptions;
use crate::zookeeper::server::Stream;

/// The keys and certificates of the secure port. This build cannot have any.
#[derive(Clone)]
pub enum Acceptor {}

impl Acceptor {
    pub(in crate::zookeeper) async fn accept(&self, _: TcpStream) -> io::Result<Stream> {
        match *self {}
    }
}

impl TlsOptions {
    /// Refuses to read the stores.
    pub fn acceptor(&self) -> anyhow::Result<Acceptor> {
        anyhow::bail!("secureClientPort needs TLS, which this build lacks: build it with the feature `tls`")
    }
}
