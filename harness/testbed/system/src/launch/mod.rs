//! The command lines, environment and files of a node, with all placeholders replaced.

mod container;

use std::collections::BTreeMap;
use std::path::PathBuf;

use grudge_console::names::value_name;
use grudge_linux::container::user::User;

use super::node_context::{Substitute, substitute_plain};
use super::{BackupProcedure, NodeCall, NodeContext, NodeRequest, System, SystemAction, Values, placeholder, shell};

/// The user of a release whose own one this machine lacks, since no package has added it.
const FALLBACK_USER: &str = "nobody";

/// The start of one node.
pub struct NodeLaunch<'a> {
    /// The description as it holds for that node.
    system: &'a System,
    node: &'a NodeContext<'a>,
    values: Values<'a>,
}

impl<'a> NodeLaunch<'a> {
    pub(super) fn of(system: &'a System, node: &'a NodeContext<'a>) -> NodeLaunch<'a> {
        NodeLaunch { system, node, values: system.values() }
    }

    /// Returns the user under whom the node runs.
    pub fn user(&self) -> Option<String> {
        let user = self.system.user.as_deref()?;
        let is_of_packages = self.system.release.is_some() && self.system.image.is_none();
        Some(if is_of_packages && !User::exists(user) { FALLBACK_USER } else { user }.to_owned())
    }

    /// Returns the command line of the node: the program and its arguments.
    #[must_use]
    pub fn command_line(&self) -> Vec<String> {
        let settings = self.system.settings.iter().map(|setting| format!("--set={setting}"));
        self.line(&self.system.command).into_iter().chain(settings).collect()
    }

    /// Replaces the placeholders of the node in a command.
    pub fn line(&self, command: &[String]) -> Vec<String> {
        let mut line = Vec::new();
        for (substitute, argument) in shell::substitutes(command).zip(command) {
            match argument.as_str() {
                "{peers}" if self.system.join_peers.is_none() => {
                    line.extend(self.peers().iter().map(|text| self.values.fill(text, substitute_plain)));
                }
                "{bugs}" => {
                    for bug in self.node.bugs {
                        line.extend(self.system.each_bug.iter().map(|text| text.replace("{bug}", &value_name(bug))));
                    }
                }
                text => line.push(self.fill(text, substitute)),
            }
        }

        line
    }

    /// Returns the additional environment variables of the node.
    #[must_use]
    pub fn environment(&self) -> BTreeMap<String, String> {
        let variables = self.system.releases().with_environment(self.system.environment.clone());
        // An empty parameter leaves the choice to the program, which may tell an empty variable from none.
        let is_unset =
            |value: &str| !value.is_empty() && self.system.parameters().fill(value, substitute_plain).is_empty();
        let given = variables.into_iter().filter(|(_, value)| !is_unset(value));
        given.map(|(name, value)| (name, self.text(&value))).collect()
    }

    /// Returns the files that are written before a node's first start.
    #[must_use]
    pub fn files(&self) -> Vec<(PathBuf, String)> {
        self.system.files.iter().map(|(path, text)| (self.text(path).into(), self.text(text))).collect()
    }

    /// Returns the paths of those files that contain a secret.
    pub fn secret_files(&self) -> Vec<PathBuf> {
        let secret = self.system.files.iter().filter(|(_, text)| {
            self.system
                .parameters()
                .fill(&text.replace("{later}", &self.system.later), substitute_plain)
                .contains("{env:")
        });
        secret.map(|(path, _)| self.text(path).into()).collect()
    }

    /// Returns the files and folders to which a node writes logs.
    pub fn log_files(&self) -> Vec<PathBuf> {
        self.system.logs.iter().map(|path| self.node.home.join(self.text(path))).collect()
    }

    /// Replaces the placeholders of the node in a call.
    pub fn call(&self, call: &NodeCall) -> NodeCall {
        match call {
            NodeCall::Command(line) => NodeCall::Command(self.line(line)),
            NodeCall::Request(call) => NodeCall::Request(NodeRequest {
                request: self.text(&call.request),
                body: self.text(&call.body),
                port: call.port,
                expect: self.text(&call.expect),
            }),
            NodeCall::Function(_) => call.clone(),
        }
    }

    /// Replaces the placeholders of the node in an action.
    pub fn action(&self, action: &SystemAction) -> SystemAction {
        let mut filled = SystemAction { joining: self.line(&action.joining), ..action.clone() };
        filled.calls_mut().for_each(|call| *call = self.call(call));
        filled
    }

    /// Returns the procedure for backups, with the placeholders of the node replaced.
    pub fn backup(&self) -> Option<BackupProcedure> {
        let BackupProcedure { ready, save, restore, arguments } = self.system.backup.as_ref()?;
        let filled = |call| self.call(call);

        Some(BackupProcedure {
            ready: ready.as_ref().map(filled),
            save: filled(save),
            restore: restore.as_ref().map(filled),
            arguments: self.line(arguments),
        })
    }

    /// Replaces the placeholders of the node in a text that is no script.
    fn text(&self, text: &str) -> String {
        self.fill(text, substitute_plain)
    }

    /// Replaces all placeholders in a text.
    fn fill(&self, text: &str, substitute: Substitute) -> String {
        let text = text.replace("{later}", if self.node.id == 1 { "" } else { &self.system.later });

        // Values are quoted for the place in which they end up, so the peers come first. A secret may have placeholders
        // of its own, as the address of a database has.
        let text = self.values.fill(&self.fill_peers(&text), substitute);
        self.node.fill(&self.fill_peers(&text), substitute).replace(placeholder::BRACE, "{")
    }

    fn peers(&self) -> Vec<String> {
        // A wrong number is refused before any node starts.
        let voters = self.system.voter_count().unwrap_or(usize::MAX);
        self.node.peers(|index| if index < voters { &self.system.each_peer } else { &self.system.each_observer })
    }

    fn fill_peers(&self, text: &str) -> String {
        match &self.system.join_peers {
            Some(between) => text.replace("{peers}", &self.peers().join(between)),
            None => text.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::path::Path;

    use grudge_nodes_core::replica::bugs::Bug;

    use super::*;
    use crate::tests::system;

    /// Returns the second of two nodes.
    fn node() -> NodeContext<'static> {
        NodeContext {
            grudge: Path::new("/bin/grudge"),
            id: 2,
            addresses: &const { [Ipv4Addr::new(10, 42, 0, 1), Ipv4Addr::new(10, 42, 0, 2)] },
            home: Path::new("run/n2"),
            data: Path::new("run/n2/data"),
            events: Path::new("run/n2/events"),
            seed: 7,
            bugs: &[Bug::ZabSkipTrunc],
        }
    }

    #[test]
    fn a_command_line_names_the_node_its_peers_and_its_bugs() {
        let line = System::named("zab").expect("built in").launch(&node()).command_line();
        assert_eq!(
            line.join(" "),
            "/bin/grudge node zab --id 2 --data run/n2/data --listen 10.42.0.2:2888 --client 10.42.0.2:2181 --seed 7 \
             --events run/n2/events \
             --snapshot-after 500 --snapshot-piece 524288 --voters all \
             --set DigestAuthenticationProvider.superDigest=super:bV9KKyaTfXdzvn3wCeKGOfboRH8= \
             --peer 1=10.42.0.1:2888 --peer 2=10.42.0.2:2888 --bug zab-skip-trunc"
        );
    }

    #[test]
    fn peers_come_from_argument_file_or_environment() {
        let line = System::named("etcd").expect("built in").launch(&node()).command_line();
        let at = line.iter().position(|argument| argument == "--initial-cluster").expect("etcd is told its cluster");
        assert_eq!(line[at + 1], "n1=http://10.42.0.1:2380,n2=http://10.42.0.2:2380");
        assert!(line.contains(&"run/n2/data/etcd".to_owned()), "{line:?}");

        let zookeeper = System::named("zookeeper").expect("built in");
        let files: BTreeMap<PathBuf, String> = zookeeper.launch(&node()).files().into_iter().collect();
        assert_eq!(files[Path::new("run/n2/data/myid")], "2\n");

        let config = &files[Path::new("run/n2/zoo.cfg")];
        assert!(config.contains("\nserver.1=10.42.0.1:2888:3888\nserver.2=10.42.0.2:2888:3888\n"), "{config}");
        assert!(config.contains("\ndataDir=run/n2/data\n"), "{config}");

        let sentinel = System::named("redis-sentinel").expect("built in");
        assert_eq!(sentinel.launch(&node()).line(&sentinel.beside), ["redis-sentinel", "run/n2/data/sentinel.conf"]);
        let config = |id| {
            let files = sentinel.launch(&NodeContext { id, ..node() }).files().into_iter();
            files.map(|(path, text)| (path.to_string_lossy().into_owned(), text)).collect::<BTreeMap<_, _>>()
        };

        assert!(config(2)["run/n2/data/redis.conf"].contains("\nreplicaof 10.42.0.1 6379\n"), "{:?}", config(2));
        assert!(!config(1)["run/n2/data/redis.conf"].contains("replicaof"), "{:?}", config(1));
        assert!(config(2)["run/n2/data/sentinel.conf"].contains("monitor grudge 10.42.0.1 6379 2\n"));

        let all = system("each-peer = ['{peer-ip}']\njoin-peers = ' '\nenvironment = { ALL = '{id} of {peers}' }");
        assert_eq!(all.launch(&node()).environment()["ALL"], "2 of 10.42.0.1 10.42.0.2");
    }
}
