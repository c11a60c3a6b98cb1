//! What makes a role a service of an application: its place in the order of start, its readiness, its restarts and its
//! names.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use grudge_packages::HealthCheck;
use serde::{Deserialize, Serialize};

use super::{Mistake, NodeContext, NodeRole, System, SystemError};

/// The `client-port` of a node that nobody calls.
pub const NO_PORT: u16 = 0;

/// The exits after which a node is started again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// None: each exit is a crash.
    #[default]
    No,
    /// Those with another code than 0.
    OnFailure,
    /// All.
    Always,
}

impl RestartPolicy {
    pub fn covers(self, exit_code: i32) -> bool {
        match self {
            RestartPolicy::No => false,
            RestartPolicy::OnFailure => exit_code != 0,
            RestartPolicy::Always => true,
        }
    }
}

/// Those keys of its roles that hold for one node or job, without placeholders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The names of its roles.
    pub roles: Vec<String>,
    pub after: Vec<String>,
    pub after_start: Vec<String>,
    /// The command that must succeed before it is ready; empty if there is none.
    pub ready: Vec<String>,
    /// The ports of which one must be open by then; empty if none has to be.
    pub ports: Vec<u16>,
    /// Set if its options may have chosen other ports, so that the wait for these is given up without an error.
    pub are_ports_guessed: bool,
    pub restart: RestartPolicy,
    pub working_folder: Option<PathBuf>,
    pub host_name: Option<String>,
    pub networks: BTreeSet<String>,
}

impl System {
    /// Returns true if a role has a key that concerns the start of the cluster.
    pub fn has_services(&self) -> bool {
        self.roles.iter().any(|role| {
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
        for role in self.roles.iter().filter(|role| !role.once) {
            let owner = role.name.as_ref().map(|name| format!(" of `{name}`")).unwrap_or_default();
            let written = role.mounts.iter().filter(|mount| mount.shared.is_some() && !mount.read_only);
            places.extend(written.map(|mount| format!("{}{owner}", mount.to)));
        }
        places
    }

    /// Returns the service of the one node or job that this description [holds for](System::of_roles).
    pub fn service(&self, node: &NodeContext<'_>) -> Result<Service, SystemError> {
        let last = || self.roles.iter().rev();
        let own_image = self.unpacked_image()?.filter(|_| last().any(|role| role.image.is_some()));
        let config = own_image.map(|image| image.config).unwrap_or_default();

        let ready = last().find_map(|role| role.ready.as_ref()).map(|command| self.line(command, node));
        let ready = ready.or_else(|| config.healthcheck.as_ref().and_then(HealthCheck::command));

        // A worker often has the image of a web server, but another command and no port.
        let only_adds_options = |args: &Vec<String>| {
            args.first().is_some_and(|first| first.starts_with('-'))
                || config.cmd.as_ref().is_some_and(|usual| !usual.is_empty() && args.starts_with(usual))
        };
        let usual_ports = match self.client_port {
            NO_PORT if self.command.is_empty() && self.args.as_ref().is_none_or(only_adds_options) => config.ports(),
            NO_PORT => Vec::new(),
            port => vec![port],
        };

        let listed_ports = last().find_map(|role| role.ports.clone());
        let are_ports_guessed = listed_ports.is_none() && self.client_port == NO_PORT && self.args.is_some();

        let text = |text: &String| self.text(text, node);
        Ok(Service {
            roles: last().filter_map(|role| role.name.clone()).collect(),
            after: last().flat_map(|role| role.after.clone()).collect(),
            after_start: last().flat_map(|role| role.after_start.clone()).collect(),
            ready: ready.unwrap_or_default(),
            ports: listed_ports.unwrap_or(usual_ports),
            are_ports_guessed,
            restart: last().find_map(|role| role.restart).unwrap_or_default(),
            working_folder: last().find_map(|role| role.working_folder.as_ref()).map(text).map(PathBuf::from),
            host_name: last().find_map(|role| role.host_name.clone()),
            networks: last().flat_map(|role| role.networks.keys().cloned()).collect(),
        })
    }

    /// Returns the names of these nodes and those that their roles give them, as a member of these networks resolves
    /// them. Without networks, all names are resolved.
    pub fn host_names(&self, nodes: &[(String, IpAddr)], networks: &BTreeSet<String>) -> Vec<(String, IpAddr)> {
        let mut of_roles = Vec::new();
        for ((_, address), id) in nodes.iter().zip(1..) {
            let names: BTreeSet<&String> = self.roles_of(id).flat_map(|role| role.names_in(networks)).collect();
            of_roles.extend(names.into_iter().map(|name| (name.clone(), *address)));
        }

        // A service may be called `n1` without being the first node.
        let mut names = nodes.to_vec();
        names.retain(|(name, _)| of_roles.iter().all(|(taken, _)| taken != name));
        names.extend(of_roles);
        names
    }

    /// Checks that the names of its roles can be resolved, and that there is an order in which they can start.
    pub(super) fn check_services(&self) -> Result<(), Mistake> {
        let in_role = |index: usize, sentence: String| Mistake::new(&["roles"], sentence).in_entry(&index);
        let is_host_name = |name: &&String| name.split('.').all(super::is_word);
        let is_role = |name: &&String| self.roles.iter().any(|role| role.name.as_ref() == Some(*name));

        for (index, role) in self.roles.iter().enumerate() {
            if let Some(name) = role.names_in(&BTreeSet::new()).into_iter().find(|name| !is_host_name(name)) {
                return Err(in_role(index, format!("`{name}` is no host name: use letters, digits, `-`, `_` and `.`")));
            }
            if let Some(name) = role.predecessors().find(|name| !is_role(name)) {
                return Err(in_role(index, format!("it waits for `{name}`, but no role has that name")));
            }
        }

        if self.one_by_one && self.has_services() {
            let sentence = "`one-by-one` does not apply to roles that are services: give them an order with `after`";
            return Err(Mistake::new(&["one-by-one"], sentence));
        }

        match self.roles_that_never_start().as_slice() {
            [] => Ok(()),
            names => Err(Mistake::new(&["roles"], format!("these wait for each other: {}", names.join(", ")))),
        }
    }

    /// Returns the names of the roles that are in a cycle of the order, or behind one.
    fn roles_that_never_start(&self) -> Vec<&str> {
        let mut waiting: Vec<&NodeRole> = self.roles.iter().collect();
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

impl NodeRole {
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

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
            let names = system.host_names(&nodes, &[network.to_owned()].into());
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
}
