//! The authority that issues certificates to services.
//!
//! Its keys are of Ed25519, whose signatures need no randomness. The key of a leaf is derived from the authority's, so
//! a leaf needs no entry in the log and no cache: every node computes the same one.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::encoding::encode;
use hmac::{Hmac, KeyInit, Mac};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, SerialNumber,
};
use serde::{Deserialize, Serialize};
use sha2::Sha256;

const DAY_SECONDS: u64 = 86_400;
const ROOT_DAYS: u64 = 3650;
/// A leaf is replaced every day, so it is valid for at least two days after it was fetched.
const LEAF_DAYS: u64 = 3;
/// A certificate is valid from so long before its day, for clocks that are behind.
const CLOCK_SKEW: Duration = Duration::from_secs(3600);
/// The bytes of PKCS #8 before the seed of a key of Ed25519 (RFC 8410 §7).
const PKCS8_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
pub(super) const ROOT_NAME: &str = "Consul CA Root Cert";

/// The seed of a private key.
#[derive(Serialize, Deserialize)]
pub(super) struct KeySeed(pub [u8; 32]);

/// A number of days since 1970.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Day(pub u64);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Authority {
    /// The host of all its SPIFFE names.
    pub trust_domain: String,
    pub key: KeySeed,
    pub founded: Day,
}

/// The holder of a leaf.
#[derive(Serialize)]
pub(super) struct Subject<'a> {
    pub service: &'a str,
    pub datacenter: &'a str,
    /// The node that was asked. Instances at different nodes share no key.
    pub agent: NodeId,
}

pub(super) struct Certificate {
    pub pem: String,
    pub uri: String,
    pub serial: u64,
    pub key_id: Vec<u8>,
    /// The start and the end of its validity, as times since 1970.
    pub valid: Range<Duration>,
}

pub(super) struct Leaf {
    pub certificate: Certificate,
    pub key_pem: String,
}

impl fmt::Debug for KeySeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

impl KeySeed {
    fn pair(&self) -> Result<KeyPair, rcgen::Error> {
        KeyPair::try_from(&[&PKCS8_PREFIX[..], &self.0].concat()[..])
    }

    /// Returns another secret for each purpose, none of which reveals this one.
    fn derive(&self, purpose: &impl Serialize) -> [u8; 32] {
        let mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes a key of any length");
        mac.chain_update(encode(purpose)).finalize().into_bytes().into()
    }
}

impl Day {
    pub fn at(wall_ms: u64) -> Day {
        Day(wall_ms / 1000 / DAY_SECONDS)
    }

    fn validity(self, days: u64) -> Range<Duration> {
        let start = |day: u64| Duration::from_secs(day * DAY_SECONDS);
        start(self.0).saturating_sub(CLOCK_SKEW)..start(self.0 + days)
    }
}

/// The contents of a certificate that is not signed yet.
struct Draft {
    params: CertificateParams,
    uri: String,
    serial: u64,
    valid: Range<Duration>,
}

impl Draft {
    fn new(name: &str, uri: String, serial: u64, valid: Range<Duration>) -> Result<Draft, rcgen::Error> {
        let epoch = rcgen::date_time_ymd(1970, 1, 1);

        let mut params = CertificateParams::default();
        params.not_before = epoch + valid.start;
        params.not_after = epoch + valid.end;
        params.serial_number = Some(SerialNumber::from(serial));
        params.subject_alt_names = vec![SanType::URI(uri.as_str().try_into()?)];
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.use_authority_key_identifier_extension = true;

        Ok(Draft { params, uri, serial, valid })
    }

    fn signed(self, signed: &rcgen::Certificate, key: &KeyPair) -> Certificate {
        let key_id = self.params.key_identifier(key);
        Certificate { pem: signed.pem(), uri: self.uri, serial: self.serial, key_id, valid: self.valid }
    }
}

impl Authority {
    fn root_draft(&self) -> Result<Draft, rcgen::Error> {
        let uri = format!("spiffe://{}", self.trust_domain);
        let mut draft = Draft::new(ROOT_NAME, uri, 1, self.founded.validity(ROOT_DAYS))?;
        draft.params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        draft.params.key_usages =
            vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

        Ok(draft)
    }

    pub fn root(&self) -> Result<Certificate, rcgen::Error> {
        let key = self.key.pair()?;
        let draft = self.root_draft()?;
        let signed = draft.params.self_signed(&key)?;

        Ok(draft.signed(&signed, &key))
    }

    /// Returns a subject's certificate of a day, for both ends of a connection.
    pub fn leaf(&self, subject: &Subject<'_>, day: Day) -> Result<Leaf, rcgen::Error> {
        let key = KeySeed(self.key.derive(&("key", subject, day))).pair()?;
        let digest = self.key.derive(&("serial", subject, day));
        let serial = digest.into_iter().fold(0, |serial, byte| serial << 8 | u64::from(byte));

        let Subject { service, datacenter, .. } = subject;
        let uri = format!("spiffe://{}/ns/default/dc/{datacenter}/svc/{service}", self.trust_domain);
        let mut draft = Draft::new(service, uri, serial, day.validity(LEAF_DAYS))?;
        draft.params.is_ca = IsCa::ExplicitNoCa;
        draft.params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        draft.params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];

        let issuer = Issuer::new(self.root_draft()?.params, self.key.pair()?);
        let signed = draft.params.signed_by(&key, &issuer)?;
        Ok(Leaf { certificate: draft.signed(&signed, &key), key_pem: key.serialize_pem() })
    }
}
