//! The choice of the firewall, for the commands that start a cluster on this machine.

use clap::Args;
use grudge_linux::net::FirewallChoice;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::value_name;

#[derive(Debug, Default, Args)]
pub(super) struct FirewallArgs {
    /// The firewall for partitions and packet faults on this machine [default: $GRUDGE_FIREWALL, or auto]
    #[arg(long, value_name = "F")]
    firewall: Option<FirewallChoice>,
}

impl FirewallArgs {
    /// Returns the arguments that pass the choice on to another process.
    pub(super) fn arguments(&self) -> Vec<String> {
        self.firewall.iter().flat_map(|firewall| ["--firewall".to_owned(), value_name(firewall)]).collect()
    }

    /// Makes the choice for all clusters of this process.
    ///
    /// # Errors
    /// The environment names an unknown firewall.
    pub(super) fn apply(&self) -> Result<(), Failure> {
        self.firewall.map_or_else(FirewallChoice::current, Ok).map_err(Failure::BadArguments)?.apply();
        Ok(())
    }
}
