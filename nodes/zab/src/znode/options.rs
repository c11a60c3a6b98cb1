//! The options of the service. Their names in `zoo.cfg` stand in brackets.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The choices of an administrator, beside members and timeouts of the broadcast.
#[derive(Clone, Debug)]
pub struct ZkOptions {
    /// The shortest timeout that a session gets; two ticks if absent (`minSessionTimeout`).
    pub min_session_timeout: Option<Duration>,
    /// The longest; 20 ticks if absent (`maxSessionTimeout`).
    pub max_session_timeout: Option<Duration>,
    /// False if a leader with followers takes no clients (`leaderServes`).
    pub leader_serves: bool,
    /// True if a server without a leader serves reads to the clients that ask for it (`readonlymode.enabled`).
    pub has_read_only_mode: bool,
    /// True if clients may change the members (`reconfigEnabled`).
    pub allows_reconfig: bool,
    /// The fewest voters that a change may leave: 2 with `standaloneEnabled`, otherwise 1.
    pub min_voters: usize,
    /// True if nodes may have a time to live (`extendedTypesEnabled`).
    pub allows_ttl: bool,
    /// The time between two sweeps of containers and expired nodes (`znode.container.checkIntervalMs`).
    pub sweep_interval: Duration,
    /// True if the clients of this server may do everything (`skipACL`).
    pub skips_acl: bool,
    /// True if clients may log in by the scheme `digest` (`DigestAuthenticationProvider.enabled`).
    pub allows_digest: bool,
    /// The digest identity of the super user (`DigestAuthenticationProvider.superDigest`).
    pub super_digest: Option<String>,
    /// The users of SASL; `None` if it is not offered.
    pub sasl_users: Option<SaslUsers>,
}

impl Default for ZkOptions {
    fn default() -> ZkOptions {
        ZkOptions {
            min_session_timeout: None,
            max_session_timeout: None,
            leader_serves: true,
            has_read_only_mode: false,
            allows_reconfig: true,
            min_voters: 1,
            allows_ttl: true,
            sweep_interval: Duration::from_millis(500),
            skips_acl: false,
            allows_digest: true,
            super_digest: None,
            sasl_users: None,
        }
    }
}

/// The password of each user.
#[derive(Clone, Default)]
pub struct SaslUsers(pub BTreeMap<String, String>);

impl fmt::Debug for SaslUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}
