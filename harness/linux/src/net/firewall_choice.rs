//! The user's choice among the firewalls.

use std::sync::OnceLock;

use clap::ValueEnum;

/// The environment variable with the choice.
const VARIABLE: &str = "GRUDGE_FIREWALL";

static CHOSEN: OnceLock<FirewallChoice> = OnceLock::new();

/// The firewall that the user asks for. It is a property of the machine, not of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FirewallChoice {
    /// The first of the others that works
    Auto,
    /// nftables on the bridge between the nodes
    Nftables,
    /// iptables and ip6tables in each node's network
    Iptables,
}

impl FirewallChoice {
    /// Makes it the choice for all networks of this process, whatever the environment says.
    pub fn apply(self) {
        CHOSEN.get_or_init(|| self);
    }

    /// Returns the choice of this process, or else that of the environment.
    ///
    /// # Errors
    /// The environment has an unknown name.
    pub fn current() -> Result<FirewallChoice, String> {
        if let Some(chosen) = CHOSEN.get() {
            return Ok(*chosen);
        }

        let name = std::env::var_os(VARIABLE).unwrap_or_default();
        match name.to_string_lossy().as_ref() {
            "" => Ok(FirewallChoice::Auto),
            name => FirewallChoice::from_str(name, false)
                .map_err(|_| format!("{VARIABLE} is `{name}`; expected `auto`, `nftables` or `iptables`")),
        }
    }
}
