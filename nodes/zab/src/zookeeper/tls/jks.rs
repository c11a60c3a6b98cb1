//! Reads Java's key store format JKS, version 2. The JDK's classes `JavaKeyStore` and `KeyProtector` define it.

use anyhow::{Context, bail, ensure};
use bytes::Buf as _;
use sha1::{Digest as _, Sha1};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{Decode as _, Reader as _, SliceReader};

use super::store::Store;

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const VERSION: u32 = 2;
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;
/// The text between the password and the contents in the checksum of a store.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const SHA1_BYTES: usize = 20;

/// Parses a store whose key has the same password. Without a password only certificates can be read.
pub(super) fn parse(bytes: &[u8], password: &str) -> anyhow::Result<Store> {
    let password: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let (mut rest, checksum) = bytes.split_last_chunk::<SHA1_BYTES>().context("it is cut short")?;

    let is_intact = Sha1::digest([&password, WHITENER, rest].concat()).as_slice() == checksum;
    ensure!(is_intact || password.is_empty(), "its password is wrong, or it is damaged");

    take(&mut rest, MAGIC.len())?;
    ensure!(rest.try_get_u32()? == VERSION, "only version {VERSION} of JKS is supported");

    let mut store = Store::default();
    for _ in 0..rest.try_get_u32()? {
        let kind = rest.try_get_u32()?;
        let _alias = text(&mut rest)?;
        let _created = rest.try_get_u64()?;

        match kind {
            TRUSTED_CERTIFICATE => store.trusted.push(certificate(&mut rest)?),
            PRIVATE_KEY => {
                let protected = blob(&mut rest)?;
                let chain = (0..rest.try_get_u32()?).map(|_| certificate(&mut rest)).collect::<Result<_, _>>()?;
                if store.key.is_none() {
                    store.key = Some(PrivatePkcs8KeyDer::from(decrypt(protected, &password)?).into());
                    store.chain = chain;
                }
            }
            _ => bail!("it has an entry of the unknown kind {kind}"),
        }
    }
    Ok(store)
}

/// Recovers a key from an `EncryptedPrivateKeyInfo`, whose data is a salt, the key XORed with a chain of hashes, and a
/// checksum.
fn decrypt(protected: &[u8], password: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut fields = SliceReader::new(AnyRef::from_der(protected)?.value())?;
    let _algorithm: AnyRef<'_> = fields.decode()?;
    let data: AnyRef<'_> = fields.decode()?;

    let (salt, rest) = data.value().split_first_chunk::<SHA1_BYTES>().context("its key is cut short")?;
    let (encrypted, checksum) = rest.split_last_chunk::<SHA1_BYTES>().context("its key is cut short")?;

    let hash = |bytes: &[u8]| -> [u8; SHA1_BYTES] { Sha1::digest([password, bytes].concat()).into() };
    let stream = std::iter::successors(Some(hash(salt)), |last| Some(hash(last))).flatten();
    let key: Vec<u8> = encrypted.iter().zip(stream).map(|(byte, mask)| byte ^ mask).collect();

    ensure!(hash(&key) == *checksum, "its key has another password");
    Ok(key)
}

fn certificate(rest: &mut &[u8]) -> anyhow::Result<CertificateDer<'static>> {
    let _kind = text(rest)?;
    Ok(blob(rest)?.to_vec().into())
}

fn text<'a>(rest: &mut &'a [u8]) -> anyhow::Result<&'a [u8]> {
    let length = rest.try_get_u16()?;
    take(rest, length.into())
}

fn blob<'a>(rest: &mut &'a [u8]) -> anyhow::Result<&'a [u8]> {
    let length = rest.try_get_u32()?;
    take(rest, length as usize)
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> anyhow::Result<&'a [u8]> {
    rest.split_off(..length).context("it is cut short")
}
