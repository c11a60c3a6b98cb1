//! Roles: nodes that are started differently from the others.

use std::collections::BTreeMap;

use grudge_linux::net::MAX_NODES;
use grudge_packages::ImageName;
use serde::{Deserialize, Serialize};

use super::{MountedPath, RestartPolicy, Roles, System};

/// The keys in which some nodes differ from their system's description.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NodeRole {
    /// The role's nodes: `"1"`, `"2-3"`, or `"2-"` for all from the second on.
    #[serde(default, skip_serializing_if = "NodeRange::is_empty")]
    pub nodes: NodeRange,
    /// Instead of `nodes`: how many nodes follow those of the previous role. The counts add up to the cluster's size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u8>,
    /// `true` for a job, such as a migration. It has no nodes, logs to `jobs/NAME/log`, and is ready when it has
    /// succeeded.
    ///
    /// It runs with the address of n1 while the cluster starts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub once: bool,
    /// A host name of all the role's nodes, and a target of faults: `kill:shard2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `true` if the nodes with this `name` have their own leader: `kill:shard2.leader`.
    ///
    /// The replicas of a shard are such a group. The cluster has started when each group has a leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub group: bool,
    /// Replaces the system's `command`.
    #[serde(default, deserialize_with = "super::line", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Replaces the system's `beside`.
    pub beside: Option<Vec<String>>,
    /// Replaces the system's `init`.
    pub init: Option<Vec<String>>,
    /// Replaces the system's `client-port`. With 0, a node has none, and may exit with code 0.
    pub client_port: Option<u16>,
    /// `false` for nodes that no client calls, such as an arbiter.
    ///
    /// Outside a `group`, such nodes are ready when their `client-port` is open.
    pub clients: Option<bool>,
    /// Adds to the system's `environment`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Adds to the system's `files`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// The role's own image. The role then inherits no `command`, `args`, `beside`, `init` or `user`.
    ///
    /// The test's release applies only if the image's name contains `{release}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageName>,
    /// The command that builds the image. If the image is missing, Grudge suggests it, and asks no registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// Replaces the system's `args`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub args: Option<Vec<String>>,
    /// Replaces the system's `user`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The folder in which the role's commands run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_folder: Option<String>,
    /// Further folders of the image that are part of each node's data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
    /// Paths of the machine, whose originals are never changed:
    /// `[{ from = "conf", to = "/etc/app", read-only = true }]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<MountedPath>,
    /// The host name of the role's nodes.
    ///
    /// The default is `n1`, `n2` and so on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_name: Option<String>,
    /// Further names of the role's nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The role's networks with its aliases there: `{ back = ["api"] }`. Roles that share none cannot resolve each
    /// other.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub networks: BTreeMap<String, Vec<String>>,
    /// The roles that must be ready before this one first starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// The roles that must have started before this one first starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_start: Vec<String>,
    /// A command that must succeed before a node is ready (default: the health check of the role's own image).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Vec<String>>,
    /// A node is ready only when one of these is open (default: `client-port`, or else those that the image exposes).
    ///
    /// The image's ports count only if the role has no `client-port` and runs the image's own command. If it adds
    /// options to that command, Grudge waits for these ports for only a third of `patience`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<Vec<u16>>,
    /// `"always"` or `"on-failure"` restarts a node or job that exits. Death by a signal still counts as a crash.
    ///
    /// A node is started again after 0.1 to 2 s. A panic still counts as a fatal line of its log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartPolicy>,
}

/// Numbers of nodes: `1`, `2-3`, or `2-` for all from the second on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct NodeRange {
    pub(super) first: u64,
    pub(super) last: u64,
}

impl NodeRange {
    /// Returns true for the default, since nodes are numbered from 1.
    pub(super) fn is_empty(&self) -> bool {
        self.last == 0
    }
}

impl TryFrom<String> for NodeRange {
    type Error = &'static str;

    fn try_from(text: String) -> Result<NodeRange, Self::Error> {
        let (first, last) = text.split_once('-').unwrap_or((&text, &text));
        let last = if last.is_empty() { Ok(u64::MAX) } else { last.parse() };

        match (first.parse(), last) {
            (Ok(first @ 1..), Ok(last)) if first <= last => Ok(NodeRange { first, last }),
            _ => Err(r#"expected numbers of nodes, such as "1", "2-3", or "2-" for all from the second on"#),
        }
    }
}

impl From<NodeRange> for String {
    fn from(NodeRange { first, last }: NodeRange) -> String {
        match last {
            u64::MAX => format!("{first}-"),
            _ if last == first => first.to_string(),
            _ => format!("{first}-{last}"),
        }
    }
}

impl System {
    /// Returns the description as it holds for one node. Of several roles the last one wins.
    #[must_use]
    pub fn of_node(&self, id: u64) -> System {
        System { roles: Roles::default(), ..self.of_roles(self.roles.of_node(id)) }
    }

    /// Returns the same, but with the node's roles, for the keys that only those have.
    pub fn with_roles_of(&self, id: u64) -> System {
        self.of_roles(self.roles.of_node(id))
    }

    /// Returns the description as it holds for a node or job with these roles, which are the only ones that it keeps.
    pub fn of_roles<'a>(&self, roles: impl IntoIterator<Item = &'a NodeRole>) -> System {
        let roles = Vec::from_iter(roles.into_iter().cloned());
        let mut system = System { roles: roles.iter().cloned().collect(), ..self.clone() };

        for role in roles {
            if let Some(image) = role.image {
                system.replace_image(image);
            }
            if !role.command.is_empty() {
                system.command = role.command;
            }

            system.args = role.args.or(system.args);
            system.user = role.user.or(system.user);
            system.beside = role.beside.unwrap_or(system.beside);
            system.init = role.init.unwrap_or(system.init);
            system.client_port = role.client_port.unwrap_or(system.client_port);
            system.environment.extend(role.environment);
            system.files.extend(role.files);
        }

        system
    }

    /// Returns one description for each set of roles that a node or job can have.
    pub(super) fn variants(&self) -> Vec<System> {
        let nodes = self.nodes.most.clamp(1, MAX_NODES) as u64;
        let mut sets: Vec<Vec<&NodeRole>> = (1..=nodes).map(|id| self.roles.of_node(id).collect()).collect();
        sets.dedup();
        sets.extend(self.roles.jobs().map(|job| vec![job]));
        sets.into_iter().map(|roles| self.of_roles(roles)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_written_as_they_are_read() {
        for text in ["1", "2-3", "2-"] {
            assert_eq!(NodeRange::try_from(text.to_owned()).map(String::from).as_deref(), Ok(text));
        }
    }

    #[test]
    fn a_range_without_nodes_is_refused() {
        for text in ["", "0", "-", "-2", "3-2", "n1"] {
            assert!(NodeRange::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
