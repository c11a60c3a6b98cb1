//! All roles of a system together: which node has which, the order in which they start, and their host names.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::{Deref, DerefMut};

use grudge_console::names::distinct;
use grudge_linux::net::MAX_NODES;
use grudge_nodes_core::replica::NodeId;
use serde::{Deserialize, Serialize};

use super::{Mistake, NodeRange, NodeRole};

/// The entries of `[[roles]]`, in the order of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Roles(Vec<NodeRole>);

impl Roles {
    pub(super) fn are_none(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if a role has an image of its own.
    pub(super) fn has_image(&self) -> bool {
        self.0.iter().any(|role| role.image.is_some())
    }

    /// Gives nodes to the roles that have a `count`. Their sum is the size of the cluster.
    pub(super) fn number_nodes(&mut self) -> Result<(), Mistake> {
        let mut last = 0;
        for (index, role) in self.0.iter_mut().enumerate() {
            let Some(count) = role.count else { continue };
            let nodes = NodeRange { first: last + 1, last: last + u64::from(count) };
            let wrong = |sentence: &str| Err(Mistake::new(&["roles"], sentence).in_entry(&index).in_entry(&"count"));

            // A recorded test has both keys.
            if !role.nodes.is_empty() && role.nodes != nodes {
                return wrong("`count` and `nodes` of a role contradict each other: leave one out");
            }
            if count == 0 || nodes.last > MAX_NODES as u64 {
                return wrong(&format!("each `count` must be at least 1, and their sum at most {MAX_NODES}"));
            }

            role.nodes = nodes;
            last = nodes.last;
        }

        Ok(())
    }

    /// Returns the only size that the cluster can have, if the roles have counts.
    pub fn fixed_size(&self) -> Option<usize> {
        self.0.iter().filter_map(|role| role.count).map(usize::from).reduce(|sum, count| sum + count)
    }

    /// Returns the roles of one node. Of several, the last one wins.
    pub(super) fn of_node(&self, id: u64) -> impl DoubleEndedIterator<Item = &NodeRole> {
        self.0.iter().filter(move |role| (role.nodes.first..=role.nodes.last).contains(&id))
    }

    /// Returns the roles that run once.
    pub fn jobs(&self) -> impl Iterator<Item = &NodeRole> {
        self.0.iter().filter(|role| role.once)
    }

    /// Returns true if workers use that node.
    #[must_use]
    pub fn serves_clients(&self, id: u64) -> bool {
        self.of_node(id).rev().find_map(|role| role.clients).unwrap_or(true)
    }

    /// Returns true if the nodes differ at most in how they are started, as a founder and those that join it do.
    #[must_use]
    pub fn are_nodes_equal(&self) -> bool {
        self.0.iter().all(|role| role.name.is_none() && role.clients != Some(false))
    }

    /// Returns the roles with names in a cluster of so many nodes. Several entries may have one name.
    pub fn named(&self, nodes: usize) -> Vec<NamedRole> {
        let names = distinct(self.0.iter().filter_map(|role| role.name.as_deref()).collect());
        let named = |name: &str| {
            let is_it = |role: &&NodeRole| role.name.as_deref() == Some(name);
            NamedRole {
                name: name.to_owned(),
                nodes: (0..nodes).filter(|node| self.of_node(*node as u64 + 1).any(|role| is_it(&role))).collect(),
                is_group: self.0.iter().filter(is_it).any(|role| role.group),
            }
        };
        names.into_iter().map(named).collect()
    }

    /// Checks each role, and the order in which they start.
    pub(super) fn check(&self, starts_one_by_one: bool) -> Result<(), Mistake> {
        for (index, role) in self.0.iter().enumerate() {
            let (key, sentence) = match &role.name {
                _ if role.nodes.is_empty() != role.once => {
                    ("once", "a role needs either `nodes` or `count`, or else `once = true`".to_owned())
                }
                None if role.once => ("once", "a role with `once = true` needs a `name`".to_owned()),
                None if role.group => ("group", "a role with `group = true` needs a `name`".to_owned()),
                Some(name) if !super::is_word(name) => {
                    ("name", format!("the name of role `{name}` must consist of letters, digits, `-` and `_`"))
                }
                _ => continue,
            };
            return Err(Mistake::new(&["roles"], sentence).in_entry(&index).in_entry(&key));
        }
        self.check_services(starts_one_by_one)
    }

    /// Returns true if a role has a key that concerns the start of the cluster.
    pub fn has_services(&self) -> bool {
        self.0.iter().any(|role| {
            let has_order = role.once || role.predecessors().next().is_some();
            let has_readiness = role.image.is_some() || role.ready.is_some() || role.ports.is_some();
            has_order
                || has_readiness
                || role.mounts.iter().any(|mount| mount.shared.is_some())
                || role.restart.is_some()
        })
    }

    /// Describes the shared mounts to which nodes can write, as in "/data of `web`".
    pub fn written_shared_mounts(&self) -> Vec<String> {
        let mut places = Vec::new();
        for role in self.0.iter().filter(|role| !role.once) {
            let owner = role.name.as_ref().map(|name| format!(" of `{name}`")).unwrap_or_default();
            let written = role.mounts.iter().filter(|mount| mount.shared.is_some() && !mount.read_only);
            places.extend(written.map(|mount| format!("{}{owner}", mount.to)));
        }
        places
    }

    /// Returns the names of these nodes and those that their roles give them, as a member of these networks resolves
    /// them. Without networks, all names are resolved.
    pub fn host_names(&self, nodes: &[(String, IpAddr)], networks: &BTreeSet<String>) -> Vec<(String, IpAddr)> {
        let mut of_roles = Vec::new();
        for ((_, address), id) in nodes.iter().zip(1..) {
            let names: BTreeSet<&String> = self.of_node(id).flat_map(|role| role.names_in(networks)).collect();
            of_roles.extend(names.into_iter().map(|name| (name.clone(), *address)));
        }

        // A service may be called `n1` without being the first node.
        let mut names = nodes.to_vec();
        names.retain(|(name, _)| of_roles.iter().all(|(taken, _)| taken != name));
        names.extend(of_roles);
        names
    }

    /// Checks that the names of the roles can be resolved, and that there is an order in which they can start.
    fn check_services(&self, starts_one_by_one: bool) -> Result<(), Mistake> {
        let in_role = |index: usize, sentence: String| Mistake::new(&["roles"], sentence).in_entry(&index);
        let is_host_name = |name: &&String| name.split('.').all(super::is_word);
        let is_role = |name: &&String| self.0.iter().any(|role| role.name.as_ref() == Some(*name));

        for (index, role) in self.0.iter().enumerate() {
            if let Some(name) = role.names_in(&BTreeSet::new()).into_iter().find(|name| !is_host_name(name)) {
                return Err(in_role(index, format!("`{name}` is no host name: use letters, digits, `-`, `_` and `.`")));
            }
            if let Some(name) = role.predecessors().find(|name| !is_role(name)) {
                return Err(in_role(index, format!("it waits for `{name}`, but no role has that name")));
            }
        }

        if starts_one_by_one && self.has_services() {
            let sentence = "`one-by-one` does not apply to roles that are services: give them an order with `after`";
            return Err(Mistake::new(&["one-by-one"], sentence));
        }

        match self.that_never_start().as_slice() {
            [] => Ok(()),
            names => Err(Mistake::new(&["roles"], format!("these wait for each other: {}", names.join(", ")))),
        }
    }

    /// Returns the names of the roles that are in a cycle of the order, or behind one.
    fn that_never_start(&self) -> Vec<&str> {
        let mut waiting: Vec<&NodeRole> = self.0.iter().collect();
        loop {
            let before = waiting.len();
            let names: Vec<&str> = waiting.iter().filter_map(|role| role.name.as_deref()).collect();

            waiting.retain(|role| role.predecessors().any(|name| names.contains(&name.as_str())));
            if waiting.len() == before {
                return names;
            }
        }
    }
}

impl Deref for Roles {
    type Target = [NodeRole];

    fn deref(&self) -> &[NodeRole] {
        &self.0
    }
}

impl DerefMut for Roles {
    fn deref_mut(&mut self) -> &mut [NodeRole] {
        &mut self.0
    }
}

impl FromIterator<NodeRole> for Roles {
    fn from_iter<I: IntoIterator<Item = NodeRole>>(roles: I) -> Roles {
        Roles(Vec::from_iter(roles))
    }
}

impl NodeRole {
    /// Returns true if it starts only after the role with that name.
    pub fn waits_for(&self, name: &str) -> bool {
        self.predecessors().any(|other| other == name)
    }

    fn predecessors(&self) -> impl Iterator<Item = &String> {
        self.after.iter().chain(&self.after_start)
    }

    /// Returns the names under which a member of these networks knows its nodes.
    fn names_in(&self, networks: &BTreeSet<String>) -> Vec<&String> {
        let is_shared = |network: &String| networks.is_empty() || networks.contains(network);
        if !self.networks.is_empty() && !self.networks.keys().any(is_shared) {
            return Vec::new();
        }

        let in_networks = self.networks.iter().filter(|(network, _)| is_shared(network)).flat_map(|(_, names)| names);
        self.name.iter().chain(&self.host_name).chain(&self.aliases).chain(in_networks).collect()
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

impl NamedRole {
    pub fn node_names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| NodeId(*node as u64 + 1).to_string()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::{System, SystemError};

    fn parse(roles: &str) -> Result<System, SystemError> {
        let text = format!("name = 'x'\nprotocol = 'etcd'\nclient-port = 1\ncommand = ['x']\nroles = [{roles}]");
        System::parse(Path::new("x.toml"), &text)
    }

    #[test]
    fn only_a_member_of_a_network_resolves_its_names() -> Result<(), SystemError> {
        let system = parse(
            "{ name = 'web', count = 1, networks = { front = ['www'], back = ['api'] } }, \
             { name = 'db', count = 1, networks.back = [] }",
        )?;
        let nodes = [1, 2].map(|id| (format!("n{id}"), IpAddr::from([10, 42, 0, id])));
        let names = |network: &str| {
            let names = system.roles.host_names(&nodes, &[network.to_owned()].into());
            Vec::from_iter(names.into_iter().map(|(name, _)| name))
        };

        assert_eq!(names("front"), ["n1", "n2", "web", "www"]);
        assert_eq!(names("back"), ["n1", "n2", "api", "web", "db"]);
        Ok(())
    }

    #[test]
    fn roles_that_cannot_start_are_refused() {
        let table = [
            ("{ name = 'a', count = 1, after = ['b'] }", "no role has that name"),
            ("{ name = 'a', count = 1, after = ['b'] }, { name = 'b', once = true, after = ['a'] }", "other: a, b"),
            ("{ name = 'a' }", "either `nodes` or `count`"),
            ("{ nodes = '2', count = 1 }", "contradict"),
            ("{ count = 1, aliases = ['a b'] }", "no host name"),
            ("{ count = 1, volumes = ['/data'] }", "only be used with `image`"),
        ];

        for (roles, sentence) in table {
            let error = parse(roles).expect_err(roles).to_string();
            assert!(error.contains("line 5") && error.contains(sentence), "{error}");
        }
    }

    #[test]
    fn nodes_are_equal_unless_they_are_shards_or_another_service() {
        let is_equal = |name| System::named(name).expect("it is built in").roles.are_nodes_equal();
        assert_eq!(["etcd", "postgres", "patroni", "redis-cluster"].map(is_equal), [true, true, false, false]);
    }
}
