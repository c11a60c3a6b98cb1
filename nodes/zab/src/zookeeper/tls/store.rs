//! A file with keys and certificates, in PEM or in Java's format JKS. Its contents tell which.

use anyhow::{Context, bail};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{StoreFile, jks};

/// The first byte of a sequence in DER, and so of a file in PKCS #12.
const DER_SEQUENCE: u8 = 0x30;

/// The contents of a store.
#[derive(Default)]
pub(super) struct Store {
    /// Its first private key.
    pub(super) key: Option<PrivateKeyDer<'static>>,
    /// The certificates of that key; in PEM, all certificates.
    pub(super) chain: Vec<CertificateDer<'static>>,
    /// The certificates that stand alone.
    pub(super) trusted: Vec<CertificateDer<'static>>,
}

impl StoreFile {
    /// Reads the store. `name` is the beginning of its keys in `zoo.cfg`.
    pub(super) fn read(&self, name: &str) -> anyhow::Result<Store> {
        let path = self.location.as_ref().with_context(|| format!("secureClientPort needs {name}.location"))?;
        let read = || parse(&std::fs::read(path)?, &self.password);
        read().with_context(|| format!("cannot read {name}.location, {}", path.display()))
    }
}

fn parse(bytes: &[u8], password: &str) -> anyhow::Result<Store> {
    if bytes.starts_with(&jks::MAGIC) {
        return jks::parse(bytes, password);
    }
    if bytes.starts_with(&[DER_SEQUENCE]) {
        bail!("PKCS #12 is not supported: convert it with `openssl pkcs12 -nodes -in FILE -out FILE.pem`");
    }

    let chain: Vec<_> = CertificateDer::pem_slice_iter(bytes).collect::<Result<_, _>>()?;
    anyhow::ensure!(!chain.is_empty(), "it is not JKS, and has no certificate in PEM");
    Ok(Store { key: PrivateKeyDer::from_pem_slice(bytes).ok(), chain, trusted: Vec::new() })
}
