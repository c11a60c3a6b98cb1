//! Roles: nodes that are started differently from the others.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Mistake, System};
use crate::console::names::distinct;

/// The keys in which some nodes differ from their system's description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NodeRole {
    /// The nodes that have this role.
    pub nodes: NodeRange,
    /// The name by which faults can target them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Set if they have a leader of their own, as the replicas of a shard do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub group: bool,
    /// Replaces the system's `command`.
    #[serde(default, deserialize_with = "super::line", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Replaces its `beside`.
    pub beside: Option<Vec<String>>,
    /// Replaces its `init`.
    pub init: Option<Vec<String>>,
    /// Replaces its `client-port`.
    pub client_port: Option<u16>,
    /// False for nodes that no worker uses, such as arbiters.
    pub clients: Option<bool>,
    /// Added to its `environment`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Added to its `files`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
}

/// Numbers of nodes: `1`, `2-3`, or `2-` for all from the second on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct NodeRange {
    first: u64,
    last: u64,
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
    pub(super) fn roles_of(&self, id: u64) -> impl DoubleEndedIterator<Item = &NodeRole> {
        self.roles.iter().filter(move |role| (role.nodes.first..=role.nodes.last).contains(&id))
    }

    /// Returns the description as it holds for one node. Of several roles the last one wins.
    #[must_use]
    pub fn of_node(&self, id: u64) -> System {
        let mut system = System { roles: Vec::new(), ..self.clone() };
        for role in self.roles_of(id).cloned() {
            if !role.command.is_empty() {
                system.command = role.command;
            }

            system.beside = role.beside.unwrap_or(system.beside);
            system.init = role.init.unwrap_or(system.init);
            system.client_port = role.client_port.unwrap_or(system.client_port);
            system.environment.extend(role.environment);
            system.files.extend(role.files);
        }

        system
    }

    /// Returns true if workers use that node.
    #[must_use]
    pub fn serves_clients(&self, id: u64) -> bool {
        self.roles_of(id).rev().find_map(|role| role.clients).unwrap_or(true)
    }

    /// Returns true if its nodes differ at most in how they are started, as a founder and those that join it do.
    #[must_use]
    pub fn has_equal_nodes(&self) -> bool {
        self.roles.iter().all(|role| role.name.is_none() && role.clients != Some(false))
    }

    /// Returns the roles with names in a cluster of so many nodes. Several entries may have one name.
    pub(crate) fn named_roles(&self, nodes: usize) -> Vec<NamedRole> {
        let names = distinct(self.roles.iter().filter_map(|role| role.name.as_deref()).collect());
        let named = |name: &str| {
            let is_it = |role: &&NodeRole| role.name.as_deref() == Some(name);
            NamedRole {
                name: name.to_owned(),
                nodes: (0..nodes).filter(|node| self.roles_of(*node as u64 + 1).any(|role| is_it(&role))).collect(),
                is_group: self.roles.iter().filter(is_it).any(|role| role.group),
            }
        };
        names.into_iter().map(named).collect()
    }

    /// Checks the names of its roles.
    pub(super) fn check_roles(&self) -> Result<(), Mistake> {
        for (index, role) in self.roles.iter().enumerate() {
            let (key, sentence) = match &role.name {
                None if role.group => ("group", "a role with `group = true` needs a `name`".to_owned()),
                Some(name) if !super::is_word(name) => {
                    ("name", format!("the name of role `{name}` must consist of letters, digits, `-` and `_`"))
                }
                _ => continue,
            };
            return Err(Mistake::new(&["roles"], sentence).in_entry(&index).in_entry(&key));
        }
        Ok(())
    }
}

/// The nodes of one cluster that have a role with a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedRole {
    pub name: String,
    /// Their indices.
    pub nodes: Vec<usize>,
    /// Set if they have a leader of their own.
    pub is_group: bool,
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
    fn nodes_are_equal_unless_they_are_shards_or_another_service() {
        let is_equal = |name| System::named(name).expect("it is built in").has_equal_nodes();
        assert_eq!(["etcd", "postgres", "patroni", "redis-cluster"].map(is_equal), [true, true, false, false]);
    }

    #[test]
    fn a_range_without_nodes_is_refused() {
        for text in ["", "0", "-", "-2", "3-2", "n1"] {
            assert!(NodeRange::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
