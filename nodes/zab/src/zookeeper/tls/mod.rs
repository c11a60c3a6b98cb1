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
    pub key_store: StoreFile,
    pub trust_store: StoreFile,
    pub client_auth: ClientAuth,
}

/// The place and the password of a store.
#[derive(Clone, Default)]
pub struct StoreFile {
    pub location: Option<PathBuf>,
    pub password: String,
}

impl fmt::Debug for StoreFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreFile").field("location", &self.location).finish_non_exhaustive()
    }
}
