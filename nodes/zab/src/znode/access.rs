//! Access control: who a client is, and what the list of a node lets it do.
//!
//! The rules are those of "ZooKeeper access control using ACLs" in ZooKeeper's Programmer's Guide. A write carries its
//! [`Caller`] through the log, so that each server comes to the same decision.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use super::error::ErrorCode;
use super::tree::Acl;

/// The most entries of a list.
const MAX_ACL_ENTRIES: usize = 1024;
/// The most identities of a connection, and the length of each. Every write carries them.
const MAX_IDENTITIES: usize = 16;
const MAX_IDENTITY_BYTES: usize = 512;

/// A permission, as its bit in an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    Read = 1,
    Write = 2,
    Create = 4,
    Delete = 8,
    Admin = 16,
}

/// A way in which a client proves its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Scheme {
    /// A user and a password, which lists have as `user:base64(sha1(user:password))`.
    Digest,
    /// A user of SASL.
    Sasl,
    /// The subject of a certificate.
    X509,
}

impl Scheme {
    fn name(self) -> &'static str {
        match self {
            Scheme::Digest => "digest",
            Scheme::Sasl => "sasl",
            Scheme::X509 => "x509",
        }
    }
}

/// A name that a client has proven.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Identity {
    scheme: Scheme,
    id: String,
}

/// All that is known of the client on a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Caller {
    pub(super) address: Option<IpAddr>,
    identities: Vec<Identity>,
    /// Set if no list restricts it.
    pub(super) is_super: bool,
}

/// Returns the identity that lists have for `user:password`.
pub(super) fn digest_id(credential: &[u8]) -> String {
    let text = String::from_utf8_lossy(credential);
    let user = text.split(':').next().unwrap_or_default();
    format!("{user}:{}", STANDARD.encode(Sha1::digest(credential)))
}

impl Caller {
    /// Adds a proven name.
    pub(super) fn identify(&mut self, scheme: Scheme, id: String) -> Result<(), ErrorCode> {
        let identity = Identity { scheme, id };
        if self.identities.contains(&identity) {
            return Ok(());
        }
        if self.identities.len() >= MAX_IDENTITIES || identity.id.len() > MAX_IDENTITY_BYTES {
            return Err(ErrorCode::AuthFailed);
        }

        self.identities.push(identity);
        Ok(())
    }

    pub(super) fn has(&self, scheme: Scheme) -> bool {
        self.identities.iter().any(|identity| identity.scheme == scheme)
    }

    /// Lists its schemes with their user names, for `whoAmI`.
    pub(super) fn names(&self) -> Vec<(&'static str, String)> {
        let user = |Identity { scheme, id }: &Identity| match scheme {
            Scheme::Digest => (scheme.name(), id.split(':').next().unwrap_or_default().to_owned()),
            Scheme::Sasl | Scheme::X509 => (scheme.name(), id.clone()),
        };
        let address = self.address.map(|address| ("ip", address.to_string()));
        address.into_iter().chain(self.identities.iter().map(user)).collect()
    }

    pub(super) fn may(&self, permission: Permission, acl: &[Acl]) -> bool {
        self.is_super || acl.iter().any(|entry| entry.perms & permission as i32 != 0 && self.is_named_by(entry))
    }

    pub(super) fn require(&self, permission: Permission, acl: &[Acl]) -> Result<(), ErrorCode> {
        if self.may(permission, acl) { Ok(()) } else { Err(ErrorCode::NoAuth) }
    }

    fn is_named_by(&self, entry: &Acl) -> bool {
        match entry.scheme.as_str() {
            "world" => entry.id == "anyone",
            "ip" => network(&entry.id).zip(self.address).is_some_and(|(network, address)| network.contains(&address)),
            scheme => self.identities.iter().any(|own| own.scheme.name() == scheme && own.id == entry.id),
        }
    }

    /// Returns the list that is stored for one that this client has given: without repetitions, and with its own
    /// identities in place of the scheme `auth`.
    pub(super) fn complete<'a>(&'a self, given: &'a [Acl]) -> Result<Arc<[Acl]>, ErrorCode> {
        let mut stored = Vec::with_capacity(given.len().min(MAX_ACL_ENTRIES));
        let mut known = BTreeSet::new();
        let mut add = |perms: i32, scheme: &'a str, id: &'a str| {
            if known.insert((perms, scheme, id)) {
                stored.push(Acl { perms, scheme: scheme.to_owned(), id: id.to_owned() });
            }
            if stored.len() > MAX_ACL_ENTRIES { Err(ErrorCode::InvalidAcl) } else { Ok(()) }
        };

        // Each entry of the scheme `auth` stands for all identities, so a repeated one is not expanded again.
        let mut expanded = BTreeSet::new();
        for entry in given {
            if entry.scheme == "auth" && !self.identities.is_empty() {
                if expanded.insert(entry.perms) {
                    self.identities.iter().try_for_each(|own| add(entry.perms, own.scheme.name(), &own.id))?;
                }
            } else if is_valid(entry) {
                add(entry.perms, &entry.scheme, &entry.id)?;
            } else {
                return Err(ErrorCode::InvalidAcl);
            }
        }

        if stored.is_empty() { Err(ErrorCode::InvalidAcl) } else { Ok(stored.into()) }
    }

    /// Returns a list as this client may read it. Hashes of passwords are shown to administrators only.
    pub(super) fn view(&self, acl: &[Acl]) -> Result<Vec<Acl>, ErrorCode> {
        if self.may(Permission::Admin, acl) {
            return Ok(acl.to_vec());
        }
        self.require(Permission::Read, acl)?;

        let masked = |entry: &Acl| match entry.id.split_once(':') {
            Some((user, _)) if entry.scheme == "digest" => Acl { id: format!("{user}:x"), ..entry.clone() },
            _ => entry.clone(),
        };
        Ok(acl.iter().map(masked).collect())
    }
}

fn is_valid(entry: &Acl) -> bool {
    match entry.scheme.as_str() {
        "world" => entry.id == "anyone",
        "ip" => network(&entry.id).is_some(),
        "digest" => entry.id.trim_end_matches(':').split(':').count() == 2,
        "sasl" => !entry.id.is_empty(),
        "x509" => entry.id.contains('='),
        _ => false,
    }
}

/// Parses an address, or a network such as `10.0.0.0/8`.
fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}
