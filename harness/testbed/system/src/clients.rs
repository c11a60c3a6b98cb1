//! The clients of a system: built-in ones for a known protocol or for HTTP, or its own program.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use grudge_clients::http::HttpBinding;
use grudge_clients::planner::Planner;
use grudge_clients::{Access, Asks, Client, Connect, Leader, Program, Protocol, Role, StateQuery, Target};
use grudge_linux::net::MAX_NODES;
use grudge_nodes_core::replica::NodeId;
use grudge_workloads_catalog as catalog;

use super::node_context::substitute_plain;
use super::planner::PlannerProcess;
use super::secrets::{calls, change_texts};
use super::{Mistake, NO_PORT, System};

/// The ability of a system to name its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderDiscovery {
    /// Nodes report their role.
    Known,
    /// Nodes do not report their role.
    Unknown,
}

/// The way in which clients talk to a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// Clients of the harness speak this protocol.
    Protocol(Protocol),
    /// They make the requests of its table `[http]`.
    Http,
    /// The program of its key `client` makes the calls. A `protocol` then only asks nodes for their roles.
    Program,
}

/// The clients of a system.
#[derive(Clone, Copy)]
pub struct Clients<'a> {
    system: &'a System,
}

impl<'a> Clients<'a> {
    pub(super) fn of(system: &'a System) -> Clients<'a> {
        Clients { system }
    }

    /// Returns the way in which they talk.
    pub fn kind(&self) -> ClientKind {
        match self.system.protocol {
            _ if !self.system.client.is_empty() => ClientKind::Program,
            _ if self.system.http.is_some() => ClientKind::Http,
            Some(protocol) => ClientKind::Protocol(protocol),
            // A file with none of the three keys is refused.
            None => ClientKind::Program,
        }
    }

    /// Returns true if a program makes the calls, in place of the clients of the harness.
    pub fn has_program(&self) -> bool {
        self.kind() == ClientKind::Program
    }

    /// Returns a connector that asks the nodes for their roles.
    #[must_use]
    pub fn asks(&self) -> Arc<dyn Connect> {
        let inner = match self.system.protocol.filter(|protocol| protocol.is_compiled() && self.system.leader.is_none())
        {
            // The clients of any workload can ask for a role, so the first that fits is taken.
            Some(protocol) => catalog::all()
                .find_map(|workload| protocol.clients(workload, Program::PerProtocol))
                .expect("every protocol has a workload"),
            None => Arc::new(Asks { leader: self.leader_query() }),
        };

        // A group has a leader, so the nodes are asked even if no worker uses them.
        let is_in_group = |id: u64| self.system.roles.of_node(id).any(|role| role.group);
        let unused = (1..=MAX_NODES as u64).filter(|id| !self.system.roles.serves_clients(*id) && !is_in_group(*id));
        Arc::new(RoleQuery {
            inner,
            access: self.access(),
            planner: self.has_program().then(|| Arc::new(PlannerProcess::of(self.system)) as _),
            without_clients: unused.map(|id| NodeId(id).to_string()).collect(),
        })
    }

    /// Returns true if the leader can be queried.
    #[must_use]
    pub fn leaders(&self) -> LeaderDiscovery {
        match (self.system.protocol.filter(|protocol| protocol.tells_leader()), &self.system.leader) {
            (None, None) => LeaderDiscovery::Unknown,
            _ if self.system.replica.is_some_and(|replica| !replica.info().has_leader) => LeaderDiscovery::Unknown,
            _ => LeaderDiscovery::Known,
        }
    }

    /// Checks the keys that concern them.
    ///
    /// # Errors
    /// One sentence about the first error.
    pub(super) fn check(&self) -> Result<(), Mistake> {
        let invalid = |keys: &'static [&'static str], sentence: &str| Err(Mistake::new(keys, sentence));
        let has_program = !self.system.client.is_empty();

        match (self.system.protocol, &self.system.http) {
            (Some(_), Some(_)) => return invalid(&["http", "protocol"], "`protocol` and `http` cannot be combined"),
            (None, None) if !has_program => {
                return invalid(&[], "no client: add `protocol`, an `[http]` table or `client`");
            }
            _ => {}
        }

        if !has_program && !self.system.workloads.is_empty() {
            return invalid(&["workloads"], "`workloads` can only be used with `client`");
        }
        if self.system.protocol.is_some_and(Protocol::tells_leader) && self.system.leader.is_some() {
            return invalid(
                &["leader", "protocol"],
                "`leader` can only be used without a `protocol`, which can already ask for the leader",
            );
        }
        if !has_program
            && self.system.login.is_some()
            && matches!(self.system.protocol, Some(Protocol::Etcd | Protocol::ZooKeeper))
        {
            return invalid(
                &["login", "protocol"],
                "`login` is not supported with this `protocol`: use `cert` and `key` of `tls`, or a `client`",
            );
        }
        if self.system.replica.is_none() && !self.system.settings.is_empty() {
            return invalid(&["settings"], "`settings` can only be used with a built-in `replica`");
        }

        let known: Vec<&str> = catalog::all().chain(has_program.then_some(catalog::PLAN)).collect();
        if let Some(unknown) =
            self.system.workloads.iter().chain(&self.system.workload).find(|name| !known.contains(&name.as_str()))
        {
            let sentence = format!("unknown workload `{unknown}`; the workloads are {}", known.join(", "));
            let mistake = match self.system.workloads.iter().position(|name| name == unknown) {
                Some(index) => Mistake::new(&["workloads"], sentence).in_entry(&index),
                None => Mistake::new(&["workload"], sentence),
            };
            return Err(mistake);
        }

        if let Some(mistake) = self.system.http.as_ref().and_then(|api| api.first_mistake()) {
            return Err(Mistake::new(&["http"], mistake.sentence).in_entry(&mistake.call));
        }
        if let Some(leader) = &self.system.leader {
            leader.check().map_err(|why| Mistake::new(&["leader"], why))?;
        }
        if let Some(state) = &self.system.state {
            state.check().map_err(|why| Mistake::new(&["state"], why))?;
            if state.message.is_some() && !self.system.is_maelstrom() {
                return invalid(&["state"], "`message` of `state` needs `protocol = \"maelstrom\"`");
            }
            if self.system.replica.is_some() {
                return invalid(
                    &["state", "replica"],
                    "`state` cannot be used with a `replica`, which is compared anyway",
                );
            }
        }
        Ok(())
    }

    /// Returns the credentials and certificates of clients, with their secrets.
    #[must_use]
    pub fn access(&self) -> Arc<Access> {
        let mut login = self.system.login.clone();
        for text in login.iter_mut().flat_map(|login| [&mut login.user, &mut login.password]).flatten() {
            *text = self.system.values().fill(text, substitute_plain);
        }
        Arc::new(Access { login, tls: self.system.tls.clone() })
    }

    /// Returns the query for the leader, with its secrets.
    pub fn leader_query(&self) -> Option<Leader> {
        let mut leader = self.system.leader.clone()?;
        leader.command = self.system.values().outside_command(&leader.command);
        leader.change_call(|call| change_texts(call, |text| self.system.values().fill(text, substitute_plain)));
        Some(leader)
    }

    /// Returns the query for the state of a node, with its secrets.
    pub fn state_query(&self) -> Option<StateQuery> {
        let mut state = self.system.state.clone()?;
        state.command = self.system.values().outside_command(&state.command);
        state.change_call(|call| change_texts(call, |text| self.system.values().fill(text, substitute_plain)));
        Some(state)
    }

    /// Returns the HTTP requests for registers, with their secrets.
    pub fn http_api(&self) -> Option<HttpBinding> {
        let mut api = self.system.http.clone();
        for call in api.iter_mut().flat_map(calls) {
            change_texts(call, |text| self.system.values().fill(text, substitute_plain));
        }
        api
    }
}

/// Asks nodes for their roles with the system's credentials.
struct RoleQuery {
    inner: Arc<dyn Connect>,
    access: Arc<Access>,
    planner: Option<Arc<dyn Planner>>,
    /// Nodes that need not speak the clients' protocol: they are ready when their port is open, if they have one.
    without_clients: Vec<String>,
}

#[async_trait]
impl Connect for RoleQuery {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        self.inner.connect(target).await
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        if self.without_clients.contains(&target.node) {
            return if target.address.port() == NO_PORT { Ok(Role::Equal) } else { Asks::default().role(target).await };
        }
        self.inner.role(&Target { access: Arc::clone(&self.access), ..target.clone() }).await
    }

    fn patience(&self) -> Duration {
        self.inner.patience()
    }

    fn planner(&self) -> Option<Arc<dyn Planner>> {
        self.planner.clone()
    }

    fn can(&self, f: &str) -> bool {
        self.inner.can(f)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const HTTP: &str = "http.read.request = 'GET /{key}'\nhttp.write.request = 'PUT /{key}?to={value}'\n";

    fn system(lines: &str) -> Result<System, String> {
        let text = format!("name = 'x'\nabout = 'x'\nclient-port = 1\ncommand = ['x']\n{lines}");
        System::parse(Path::new("/my/x.toml"), &text).map_err(|error| error.to_string())
    }

    #[test]
    fn invalid_client_settings_are_refused_in_one_sentence() {
        let table = [
            ("", "add `protocol`, an `[http]` table or `client`"),
            (&format!("protocol = 'etcd'\n{HTTP}"), "cannot be combined"),
            ("client = ['./c']\nworkloads = ['heap']", "unknown workload `heap`; the workloads are register, "),
            ("protocol = 'etcd'\nworkloads = ['lock']", "`workloads` can only be used with `client`"),
            ("protocol = 'etcd'\nleader = { request = 'GET /', is = 'yes' }", "`leader` can only be used without"),
            ("client = ['c']\nworkloads = ['lock']\nleader.is = 1", "`leader` needs either `request` or `command`"),
            (
                "client = ['c']\nworkloads = ['lock']\nleader = { command = ['c'], is = 1, timeout = '31s' }",
                "`timeout` of `leader` must be above 0 and at most 30s",
            ),
            (
                "client = ['c']\nworkloads = ['lock']\nleader = { command = ['c'], port = 1, is = 1 }",
                "only be used with `request`",
            ),
            ("http.read.request = 'GET /'\nhttp.write.request = 'PUT /{key}/{value}'", "has no placeholder `{key}`"),
            ("http.read.request = 'GET'\nhttp.write.request = 'PUT /{key}/{value}'", "`GET` is not a request"),
        ];

        for (lines, sentence) in table {
            let error = system(lines).expect_err(sentence);
            assert!(
                error.starts_with("/my/x.toml does not describe a system: ") && error.contains(sentence),
                "{error}"
            );
        }
    }

    #[test]
    fn here_is_the_folder_of_the_systems_file() {
        let lines = "client = ['python3', '{here}/client.py']\nworkloads = ['lock']\nbeside = ['{here}/s']\n\
                     environment = { CONFIG = '{here}/c' }\nleader = { command = ['{here}/role', '{ip}'], is = 'leader' }";
        let system = system(lines).expect("a system");
        assert_eq!(system.client, ["python3", "/my/client.py"]);
        assert_eq!((&system.beside[0], &system.environment["CONFIG"]), (&"/my/s".to_owned(), &"/my/c".to_owned()));
        assert_eq!(system.leader.map(|leader| leader.command), Some(vec!["/my/role".to_owned(), "{ip}".to_owned()]));
    }
}
