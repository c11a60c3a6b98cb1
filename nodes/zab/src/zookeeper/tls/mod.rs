//! TLS on the secure client port, with ZooKeeper's key stores and trust stores.

#[cfg_attr(not(feature = "tls"), path = "left_out.rs")]
mod acceptor;
#[cfg(feature = "tls")]
mod client_verifier;
#[cfg(feature = "tls")]
mod jks;
#[cfg(feature = "tls")]
mod store;

use std::fmt;
use std::path::PathBuf;

pub use acceptor::Acceptor;

/// What is asked of a client's certificate (`ssl.clientAuth`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// Nothing.
    None,
    /// It is verified if the client has one.
    Want,
    /// The client must have one.
    #[default]
    Need,
}

/// The settings `ssl.*`.
#[derive(Clone, Debug, Default)]
pub struct TlsOptions {
    /// The server's private key and its certificates (`ssl.keyStore`).
    pub key_store: StoreFile,
    /// The certificates by which those of clients are verified (`ssl.trustStore`).
    pub trust_store: StoreFile,
    /// What is asked of a client's certificate.
    pub client_auth: ClientAuth,
    /// The only versions that are allowed, such as `TLSv1.3` (`ssl.enabledProtocols`).
    pub versions: Option<Vec<String>>,
    /// The only cipher suites that are allowed, by their names at IANA (`ssl.ciphersuites`).
    pub cipher_suites: Option<Vec<String>>,
}

/// The place and the password of a store.
#[derive(Clone, Default)]
pub struct StoreFile {
    /// The path of the file, if one is set.
    pub location: Option<PathBuf>,
    /// Its password; empty if none is set.
    pub password: String,
}

impl fmt::Debug for StoreFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreFile").field("location", &self.location).finish_non_exhaustive()
    }
}
