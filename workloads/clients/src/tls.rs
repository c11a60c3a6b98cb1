//! The client's side of TLS.

use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use super::access::{Stream, Tls, io_token};

/// Returns the error of TLS that has ended a connection, if one has.
pub(super) fn cause(error: &io::Error) -> Option<String> {
    let cause = error.get_ref()?.downcast_ref::<rustls::Error>()?;
    Some(cause.to_string())
}

impl Tls {
    /// Performs the handshake, offering an application protocol (ALPN). The error is a short token.
    pub(super) async fn secure(&self, stream: TcpStream, alpn: Option<&str>) -> Result<Stream, String> {
        let (mut config, name) = self.load().map_err(|_| "tls-files-unreadable")?;
        config.alpn_protocols.extend(alpn.map(Vec::from));

        // Without a configured name, the certificate has to be issued for the node's IP address.
        let peer = stream.peer_addr().map_err(io_token)?;
        let name = name.unwrap_or(peer.ip().into());

        let connector = TlsConnector::from(Arc::new(config));
        let encrypted = connector.connect(name, stream).await.map_err(io_token)?;
        Ok(Box::new(encrypted))
    }

    /// Reads the files. Returns the configuration, and the name that servers must have if there is one.
    pub(super) fn load(&self) -> Result<(ClientConfig, Option<ServerName<'static>>), String> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&self.ca)? {
            roots.add(certificate).map_err(|error| unusable(&self.ca, error))?;
        }

        #[allow(deprecated, reason = "ring has no post-quantum algorithms, but builds much faster than aws-lc")]
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let builder = builder
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);

        let config = match (&self.cert, &self.key) {
            (None, None) => builder.with_no_client_auth(),
            (Some(cert), Some(file)) => {
                let key = PrivateKeyDer::from_pem_file(file).map_err(|error| unusable(file, error))?;
                builder.with_client_auth_cert(certificates(cert)?, key).map_err(|error| unusable(cert, error))?
            }
            _ => return Err("`cert` and `key` can only be used together".to_owned()),
        };

        let name = self.name.clone().map(ServerName::try_from).transpose();
        Ok((config, name.map_err(|_| "`name` is not a host name")?))
    }
}

/// Reads the certificates of a PEM file, which must have at least one.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Vec<_> =
        CertificateDer::pem_file_iter(file).and_then(Iterator::collect).map_err(|error| unusable(file, error))?;
    if all.is_empty() { Err(unusable(file, "it has no certificate in PEM format")) } else { Ok(all) }
}

fn unusable(file: &Path, cause: impl fmt::Display) -> String {
    format!("cannot use {}: {cause}", file.display())
}
