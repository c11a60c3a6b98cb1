//! Other releases of a system, to which the faults `upgrade` and `downgrade` move its nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Mistake, System, Version};

/// The keys in which another release differs from the system's description.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Release {
    /// Replaces its `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Version>,
    /// Replaces the `command` of every node.
    #[serde(default, deserialize_with = "super::line", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Replaces its `beside`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beside: Option<Vec<String>>,
    /// Added to its `environment`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
}

impl System {
    /// Returns the description as it holds for another release.
    pub fn of_release(&self, release: &Release) -> System {
        let mut system = self.clone();
        if !release.command.is_empty() {
            system.command.clone_from(&release.command);
        }
        system.release = release.release.clone().or(system.release);
        system.beside = release.beside.clone().unwrap_or(system.beside);
        system.environment.extend(release.environment.clone());
        system
    }

    /// Checks that its releases have sources, and that a change of release can be proven and keeps the roles.
    pub fn check_releases(&self) -> Result<(), Mistake> {
        self.releases().check_sources()?;

        if (self.upgrade.is_some() || self.downgrade.is_some()) && self.running_version.is_none() {
            let sentence = "`[upgrade]` and `[downgrade]` need `running-version`: a command or request by which a \
                            running node tells its version";
            return Err(Mistake::new(&["upgrade", "downgrade", "roles"], sentence));
        }

        let replaces_command = self.upgrade.iter().chain(&self.downgrade).any(|release| !release.command.is_empty());
        if replaces_command && self.roles.iter().any(|role| !role.command.is_empty()) {
            let sentence = "the `command` of another release would also replace that of a role: choose the release by \
                            its `environment`, such as `PATH`";
            return Err(Mistake::new(&["upgrade", "downgrade", "roles"], sentence));
        }
        Ok(())
    }
}
