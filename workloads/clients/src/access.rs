//! The credentials and the encryption with which clients connect.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::{fmt, io};

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::error::token;
use super::tls;

/// Everything besides an address that a client needs to connect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// The account, if the system wants one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
    /// The certificates, if connections are encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
}

/// An account at the system under test.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The user's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The user's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The database of an SQL server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).field("database", &self.database).finish_non_exhaustive()
    }
}

/// The PEM files for TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The authority that has signed the nodes' certificates.
    pub ca: PathBuf,
    /// The name in those certificates; each node's IP address if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The client's own certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// Its private key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
}

/// A connection, encrypted or not.
pub(super) type Stream = Box<dyn Duplex>;

pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for S {}

impl Access {
    /// Connects, offering an application protocol (ALPN) if there is TLS. The error is a short token.
    pub(super) async fn connect(&self, address: SocketAddr, alpn: Option<&str>) -> Result<Stream, String> {
        let stream = tcp(address).await?;
        self.secure(stream, alpn).await
    }

    /// Begins TLS on a connection, if it is configured.
    pub(super) async fn secure(&self, stream: TcpStream, alpn: Option<&str>) -> Result<Stream, String> {
        match &self.tls {
            Some(tls) => tls.secure(stream, alpn).await,
            None => Ok(Box::new(stream)),
        }
    }
}

impl Tls {
    /// Checks that the files can be used.
    ///
    /// # Errors
    /// One sentence that names the file or key.
    pub fn check(&self) -> Result<(), String> {
        self.load().map(drop).map_err(|cause| format!("`tls`: {cause}"))
    }
}

/// Connects without encryption. The error is a short token.
pub(super) async fn tcp(address: SocketAddr) -> Result<TcpStream, String> {
    let stream = TcpStream::connect(address).await.map_err(io_token)?;
    stream.set_nodelay(true).map_err(io_token)?;
    Ok(stream)
}

/// Turns an error of a connection into a short token.
pub(super) fn io_token(error: io::Error) -> String {
    match tls::cause(&error) {
        Some(cause) => token(&format!("tls {cause}")),
        None => token(&error.kind().to_string()),
    }
}
