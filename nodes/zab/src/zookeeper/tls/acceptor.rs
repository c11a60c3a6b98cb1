//! The server's side of the handshake, and the identity of a client.

use std::io;
use std::sync::Arc;

use anyhow::Context;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{Error, InconsistentKeys, ServerConfig};
use x509_cert::Certificate;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::{Decode as _, Encode as _};

use super::client_verifier::ClientVerifier;
use super::{ClientAuth, TlsOptions};
use crate::zookeeper::server::Stream;

/// The keys and certificates of the secure port.
#[derive(Clone)]
pub struct Acceptor(TlsAcceptor);

impl Acceptor {
    /// Performs the handshake.
    pub(in crate::zookeeper) async fn accept(&self, socket: TcpStream) -> io::Result<Stream> {
        let secured = self.0.accept(socket).await?;
        let subject = secured.get_ref().1.peer_certificates().and_then(<[_]>::first).and_then(subject);

        let (input, output) = tokio::io::split(secured);
        Ok(Stream::of(Box::new(input), Box::new(output), subject))
    }
}

impl TlsOptions {
    /// Reads the stores.
    pub fn acceptor(&self) -> anyhow::Result<Acceptor> {
        #[allow(deprecated, reason = "ring has no post-quantum algorithms, but builds much faster than aws-lc")]
        let mut provider = ring::default_provider();
        provider.cipher_suites.retain(|suite| {
            let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
            is_allowed(self.cipher_suites.as_deref(), &name)
        });
        let provider = Arc::new(provider);

        let own = self.key_store.read("ssl.keyStore")?;
        let key =
            own.key.context("ssl.keyStore has no private key that is readable: a key in PEM must not be encrypted")?;
        let key = provider.key_provider.load_private_key(key).context("cannot use the key in ssl.keyStore")?;
        anyhow::ensure!(!own.chain.is_empty(), "ssl.keyStore has no certificate for its key");

        let verifier = match self.client_auth {
            ClientAuth::None => WebPkiClientVerifier::no_client_auth(),
            ClientAuth::Want | ClientAuth::Need => {
                let trusted = self
                    .trust_store
                    .read("ssl.trustStore")
                    .context("clients are verified unless ssl.clientAuth=none")?;
                let authorities = [trusted.trusted, trusted.chain].concat();
                Arc::new(ClientVerifier::new(&authorities, self.client_auth, &provider)?)
            }
        };

        // Other complaints about the own certificate are ignored, since rustls cannot parse one of version 1.
        let certified = CertifiedKey::new(own.chain, key);
        let is_of_another_key = certified.keys_match() == Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch));
        anyhow::ensure!(!is_of_another_key, "the first certificate in ssl.keyStore is not that of its key");

        let versions = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
        let versions =
            versions.filter(|(name, _)| is_allowed(self.versions.as_deref(), name)).map(|(_, version)| version);

        let certificate = SingleCertAndKey::from(certified);
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&Vec::from_iter(versions))
            .context(
            "ssl.protocol, ssl.enabledProtocols and ssl.ciphersuites leave no way to connect: allow TLSv1.2 or TLSv1.3, \
             with a suite that has AES-GCM or ChaCha20",
        )?;
        let config = builder.with_client_cert_verifier(verifier).with_cert_resolver(Arc::new(certificate));
        Ok(Acceptor(Arc::new(config).into()))
    }
}

fn is_allowed(allowed: Option<&[String]>, name: &str) -> bool {
    allowed.is_none_or(|allowed| allowed.iter().any(|it| it.eq_ignore_ascii_case(name)))
}

/// Returns the subject of a certificate as Java's `X500Principal` writes it, which is its identity in the scheme `x509`.
fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = Certificate::from_der(certificate).ok()?;

    let mut parts = Vec::new();
    for part in certificate.tbs_certificate().subject().iter_rdn() {
        let attributes: Option<Vec<String>> = part.iter().map(attribute).collect();
        parts.push(attributes?.join("+"));
    }

    parts.reverse();
    Some(parts.join(","))
}

/// Writes an attribute by its keyword if RFC 2253 has one, and otherwise by its number and its bytes.
fn attribute(attribute: &AttributeTypeAndValue) -> Option<String> {
    const KEYWORDS: [&str; 9] = ["CN", "L", "ST", "O", "OU", "C", "STREET", "DC", "UID"];

    let text = attribute.to_string();
    if text.split_once('=').is_some_and(|(keyword, _)| KEYWORDS.contains(&keyword)) {
        return Some(text);
    }

    let hex: String = attribute.value.to_der().ok()?.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{hex}", attribute.oid))
}
