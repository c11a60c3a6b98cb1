//! The keys of `zoo.cfg`, as ZooKeeper's Administrator's Guide describes them.
//!
//! - `dataDir` (required) and `dataLogDir` (default: `dataDir`): the directories of the snapshots and of the log.
//! - `clientPort`, `clientPortAddress` (default: none; all addresses): where clients connect.
//! - `tickTime` (default: 3000): milliseconds of a tick.
//! - `initLimit`, `syncLimit` (default: 10, 5): ticks in which a follower must have joined, and ticks of silence after
//!   which it is given up.
//! - `minSessionTimeout`, `maxSessionTimeout` (default: 2 and 20 ticks): the limits of a session's timeout, in
//!   milliseconds.
//! - `snapCount` (default: 100000): the most transactions between two snapshots.
//! - `leaderServes` (default: `yes`): whether the leader of an ensemble accepts clients.
//! - `maxClientCnxns` (default: 60): connections from each address; 0 for any number.
//! - `globalOutstandingLimit` (default: 1000): unanswered requests, beyond which each connection waits for its own
//!   answers.
//! - `4lw.commands.whitelist` (default: `srvr`): the four-letter words that are answered, or `*`.
//! - `extendedTypesEnabled` (default: `false`): whether nodes can have a time to live.
//! - `znode.container.checkIntervalMs` (default: 500): the time between two sweeps of containers and expired nodes;
//!   ZooKeeper's default is a minute.
//! - `readonlymode.enabled` (default: `false`): whether a server without a leader serves reads to clients that accept
//!   that.
//! - `reconfigEnabled`, `standaloneEnabled` (default: `false`, `true`): whether the members can change;
//!   `standaloneEnabled=false` lets a change leave only one voter.
//! - `dynamicConfigFile` (default: none): a file with the lines `server.N`; it is read, and never written.
//! - `quorumListenOnAllIPs` (default: `false`): whether the port for peers is open on all addresses.
//! - `secureClientPort`, `secureClientPortAddress` (default: none): where clients connect with TLS.
//! - `ssl.keyStore.location`, `ssl.trustStore.location`, each with its `.password` (default: none): the server's key
//!   and certificate, and the certificates of clients or of their authorities, in PEM or JKS.
//! - `ssl.enabledProtocols` or else `ssl.protocol`, `ssl.ciphersuites` (default: TLS 1.2 and 1.3, with AES-GCM or
//!   ChaCha20): the only versions and suites that are accepted.
//! - `ssl.clientAuth` (default: `need`): `need`, `want` or `none`: whether a client must show a certificate.
//! - `DigestAuthenticationProvider.enabled` (default: `true`): whether clients can log in by `digest`.
//! - `skipACL=yes` makes every client a super user.
//!
//! A line `server.N` may end with the client address, as in `;2181`. Host names are resolved again for each connection.
//! Without such lines, the server is standalone, needs no `myid`, and cannot be reconfigured. A wrong value is an
//! error. A system property is given as `-DKEY=VALUE` or `-Dzookeeper.KEY=VALUE`.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use anyhow::{anyhow, ensure};

use super::properties::Property;
use super::{guards, jaas};
use crate::frontends::zookeeper::tls::{ClientAuth, TlsOptions};
use crate::frontends::zookeeper::{AllowedCommands, FourLetterCommand, FrontEndOptions};
use crate::protocols::zab::{Member, MemberRole, Members, ZabConfig};
use crate::replica::NodeId;
use crate::stores::znode::{ZkConfig, ZkOptions, negotiate};

/// The numbers that a server can have, since one byte of a session's number is that of its server.
pub(super) const SERVER_IDS: RangeInclusive<u64> = 0..=255;
/// The values of most limits.
const POSITIVE: RangeInclusive<u32> = 1..=i32::MAX as u32;

/// Keys that choose parts of the Java server, or whose choice the contents of a file make here.
const WITHOUT_EFFECT: &[&str] = &["serverCnxnFactory", "ssl.keyStore.type", "ssl.trustStore.type"];

/// The keys that hold for a server however it is started.
#[derive(Clone, Debug, Default)]
pub(in crate::command) struct ServiceSettings {
    init_limit: Option<u32>,
    sync_limit: Option<u32>,
    pub(super) service: ZkOptions,
    pub(in crate::command) front_end: FrontEndOptions,
    pub(super) tls: TlsOptions,
    pub(in crate::command) data_log_dir: Option<PathBuf>,
    pub(super) secure_port: Option<u16>,
    pub(super) secure_address: Option<String>,
    /// A key without an effect, with which the secure port must not be opened.
    pub(super) unknown_tls_key: Option<String>,
}

/// The keys in whose place the command line has options.
#[derive(Clone, Debug, Default)]
pub(super) struct ServerSettings {
    pub(super) tick: Option<Duration>,
    pub(super) snap_count: Option<u32>,
    pub(super) data_dir: Option<PathBuf>,
    pub(super) client_port: Option<u16>,
    pub(super) client_address: Option<String>,
    pub(super) listens_everywhere: bool,
    pub(super) dynamic_file: Option<PathBuf>,
    pub(super) peer_type: Option<MemberRole>,
    pub(super) members: Members,
}

/// The result of offering a property to some settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Key {
    Known,
    Unknown,
}

impl Property {
    fn blame(&self, problem: &str) -> anyhow::Error {
        anyhow!("{}: {}: {problem}", self.place, self.key.escape_debug())
    }
}

impl ServerSettings {
    pub(super) fn apply(&mut self, property: &Property) -> anyhow::Result<Key> {
        self.set(&property.key, &property.value).map_err(|problem| property.blame(&problem))
    }

    fn set(&mut self, key: &str, value: &str) -> Result<Key, String> {
        match key {
            "tickTime" => self.tick = Some(millis(value)?),
            "snapCount" => self.snap_count = Some(number(value, POSITIVE)?),
            "dataDir" => self.data_dir = Some(path(value)?),
            "clientPort" => self.client_port = Some(number(value, 1..=u16::MAX)?),
            "clientPortAddress" => self.client_address = Some(value.to_owned()),
            "quorumListenOnAllIPs" => self.listens_everywhere = flag(value)?,
            "dynamicConfigFile" => self.dynamic_file = Some(path(value)?),
            "peerType" => self.peer_type = Some(value.parse()?),

            // Ignoring these would give other quorums than the administrator relies on.
            _ if key.starts_with("group.") || key.starts_with("weight.") => {
                return Err("hierarchical quorums are not supported: remove the groups and weights".to_owned());
            }
            _ => {
                let Some(id) = key.strip_prefix("server.") else { return Ok(Key::Unknown) };
                let id = NodeId(number(id, SERVER_IDS)?);
                let member: Member = value.parse()?;

                if let Some((other, _)) =
                    self.members.0.iter().find(|(other, it)| **other != id && it.peer == member.peer)
                {
                    return Err(format!("server.{} has the address {} already", other.0, member.peer));
                }
                self.members.0.insert(id, member);
            }
        }
        Ok(Key::Known)
    }
}

impl ServiceSettings {
    /// Returns ZooKeeper's defaults, where the command line has more open ones.
    pub(super) fn of_zookeeper() -> ServiceSettings {
        let commands = AllowedCommands::Only(Vec::new());
        ServiceSettings {
            init_limit: Some(10),
            sync_limit: Some(5),
            service: ZkOptions { allows_reconfig: false, allows_ttl: false, min_voters: 2, ..ZkOptions::default() },
            front_end: FrontEndOptions { connections_per_address: 60, commands, ..FrontEndOptions::default() },
            ..ServiceSettings::default()
        }
    }

    pub(in crate::command) fn apply(&mut self, property: &Property) -> anyhow::Result<Key> {
        self.set(&property.key, &property.value).map_err(|problem| property.blame(&problem))
    }

    fn set(&mut self, key: &str, value: &str) -> Result<Key, String> {
        let ServiceSettings { service, front_end, tls, .. } = self;
        match key {
            "initLimit" => self.init_limit = Some(number(value, POSITIVE)?),
            "syncLimit" => self.sync_limit = Some(number(value, POSITIVE)?),
            "dataLogDir" => self.data_log_dir = Some(path(value)?),

            "minSessionTimeout" => service.min_session_timeout = millis_unless_default(value)?,
            "maxSessionTimeout" => service.max_session_timeout = millis_unless_default(value)?,
            "leaderServes" => service.leader_serves = flag(value)?,
            "readonlymode.enabled" => service.has_read_only_mode = flag(value)?,
            "reconfigEnabled" => service.allows_reconfig = flag(value)?,
            "standaloneEnabled" => service.min_voters = if flag(value)? { 2 } else { 1 },
            "extendedTypesEnabled" => service.allows_ttl = flag(value)?,
            "znode.container.checkIntervalMs" => service.sweep_interval = millis(value)?,
            "skipACL" => service.skips_acl = yes_or_no(value)?,
            "DigestAuthenticationProvider.superDigest" => service.super_digest = Some(digest(value)?),
            "DigestAuthenticationProvider.enabled" => service.allows_digest = flag(value)?,
            "java.security.auth.login.config" => service.sasl_users = jaas::read(Path::new(value))?,

            "maxClientCnxns" => front_end.connections_per_address = number(value, 0..=i32::MAX as usize)?,
            "globalOutstandingLimit" => front_end.outstanding_limit = number(value, 1..=i32::MAX as usize)?,
            "4lw.commands.whitelist" => front_end.commands = commands(value),

            "secureClientPort" => self.secure_port = Some(number(value, 1..=u16::MAX)?),
            "secureClientPortAddress" => self.secure_address = Some(value.to_owned()),
            "ssl.keyStore.location" => tls.key_store.location = Some(path(value)?),
            "ssl.keyStore.password" => tls.key_store.password = value.to_owned(),
            "ssl.trustStore.location" => tls.trust_store.location = Some(path(value)?),
            "ssl.trustStore.password" => tls.trust_store.password = value.to_owned(),
            "ssl.clientAuth" => tls.client_auth = client_auth(value)?,
            "ssl.enabledProtocols" => tls.versions = Some(names(value)),
            "ssl.ciphersuites" => tls.cipher_suites = Some(names(value)),

            // As in ZooKeeper 3.8, it is the only version unless a list is given. `TLS` and `SSL` stand for any.
            "ssl.protocol" if tls.versions.is_none() && value.contains(['v', 'V']) => tls.versions = Some(names(value)),
            "ssl.protocol" => {}

            // The providers of these schemes are always there.
            _ if key.starts_with("authProvider.") && is_built_in_provider(value) => {}
            _ if guards::forbids(key, value) => return Err(guards::UNSUPPORTED.to_owned()),
            _ if guards::is_switch(key) || WITHOUT_EFFECT.contains(&key) => {}
            _ if guards::restricts_tls(key, value) => {
                self.unknown_tls_key = Some(key.to_owned());
                return Ok(Key::Unknown);
            }
            _ => return Ok(Key::Unknown),
        }
        Ok(Key::Known)
    }

    /// Puts the settings into the configuration of a server whose ticks are set already.
    pub(in crate::command) fn configure(&self, mut config: ZkConfig) -> ZkConfig {
        let ZabConfig { tick: zab_tick, init_limit, sync_limit, .. } = &mut config.zab;
        let in_zab_ticks = |ticks: u32| config.tick.saturating_mul(ticks).div_duration_f64(*zab_tick).ceil() as u32;

        *init_limit = self.init_limit.map_or(*init_limit, in_zab_ticks);
        *sync_limit = self.sync_limit.map_or(*sync_limit, in_zab_ticks);
        ZkConfig { options: self.service.clone(), ..config }
    }

    /// Checks the limits of sessions against each other, which depend on the tick unless they are given.
    pub(in crate::command) fn check_timeouts(&self, tick: Duration) -> anyhow::Result<()> {
        let granted = |requested_ms: i32| Duration::from_millis(u64::from(negotiate(requested_ms, tick)));
        let min = self.service.min_session_timeout.unwrap_or(granted(0)).as_millis();
        let max = self.service.max_session_timeout.unwrap_or(granted(i32::MAX)).as_millis();
        ensure!(min <= max, "minSessionTimeout is {min} ms, and must not be above maxSessionTimeout, {max} ms");
        Ok(())
    }
}

pub(super) fn number<T: FromStr + PartialOrd + Display>(text: &str, range: RangeInclusive<T>) -> Result<T, String> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("expected a whole number from {} to {}, not {text:?}", range.start(), range.end()))
}

fn millis(text: &str) -> Result<Duration, String> {
    number(text, POSITIVE).map(|millis| Duration::from_millis(millis.into()))
}

fn millis_unless_default(text: &str) -> Result<Option<Duration>, String> {
    if text == "-1" { Ok(None) } else { millis(text).map(Some) }
}

fn flag(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" => Ok(true),
        "false" | "no" => Ok(false),
        _ => Err(format!("expected `true`, `false`, `yes` or `no`, not {text:?}")),
    }
}

/// Parses a switch that ZooKeeper turns on only for `yes`, and so leaves off for `true`.
fn yes_or_no(text: &str) -> Result<bool, String> {
    match text {
        "yes" => Ok(true),
        "no" | "false" => Ok(false),
        _ => Err(format!("expected `yes` or `no`, not {text:?}")),
    }
}

fn names(text: &str) -> Vec<String> {
    text.split(',').map(|name| name.trim().to_owned()).collect()
}

fn path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() { Err("expected a path".to_owned()) } else { Ok(text.into()) }
}

fn digest(text: &str) -> Result<String, String> {
    if !text.contains(':') {
        return Err("expected USER:BASE64, the SHA-1 of USER:PASSWORD".to_owned());
    }
    Ok(text.to_owned())
}

fn client_auth(text: &str) -> Result<ClientAuth, String> {
    match text.to_ascii_lowercase().as_str() {
        "none" => Ok(ClientAuth::None),
        "want" => Ok(ClientAuth::Want),
        "need" => Ok(ClientAuth::Need),
        _ => Err(format!("expected `none`, `want` or `need`, not {text:?}")),
    }
}

/// Parses a list of commands. As in ZooKeeper, a word that is none has no effect.
fn commands(text: &str) -> AllowedCommands {
    let words = text.split(',').map(str::trim);
    if words.clone().any(|word| word == "*") {
        return AllowedCommands::All;
    }
    AllowedCommands::Only(words.filter_map(|word| FourLetterCommand::from_bytes(word.as_bytes())).collect())
}

fn is_built_in_provider(class: &str) -> bool {
    let scheme = class
        .strip_prefix("org.apache.zookeeper.server.auth.")
        .and_then(|it| it.strip_suffix("AuthenticationProvider"));
    matches!(scheme, Some("SASL" | "Digest" | "IP" | "X509"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_with_a_time_to_live_need_extended_types() {
        let mut settings = ServiceSettings::of_zookeeper();
        assert!(!settings.service.allows_ttl);

        assert!(settings.set("extendedTypesEnabled", "true").is_ok());
        assert!(settings.service.allows_ttl);
    }
}
