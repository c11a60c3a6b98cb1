//! The options that name remote hosts.

use std::path::PathBuf;

use clap::Args;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::host::inventory::{self, Inventory, InventoryError};

use super::heading;

#[derive(Debug, Default, Args)]
pub(super) struct HostsArgs {
    /// Use the hosts named in this ssh configuration, as in `--ssh-config <(vagrant ssh-config)`
    #[arg(long, value_name = "FILE", help_heading = heading::HOSTS)]
    ssh_config: Option<PathBuf>,
    /// Use these hosts, as you would give them to ssh: `n1,me@n2`, or `@FILE` with one per line
    #[arg(long, value_name = "H,…", help_heading = heading::HOSTS)]
    hosts: Option<String>,
}

impl HostsArgs {
    /// Returns the hosts; `None` if none were given.
    ///
    /// # Errors
    /// The options are invalid.
    pub(super) fn inventory(&self) -> Result<Option<Inventory>, Failure> {
        let refused = |error: InventoryError| Failure::BadArguments(error.to_string());
        let listed = self.hosts.as_deref().map(inventory::listed).transpose().map_err(refused)?;
        match (&self.ssh_config, listed) {
            (Some(file), listed) => Inventory::of_config(file, listed).map(Some).map_err(refused),
            (None, listed) => Ok(listed.map(Inventory::of_list)),
        }
    }
}
