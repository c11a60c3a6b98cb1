//! The command lines, environment and files of a node, with all placeholders replaced.

use std::collections::BTreeMap;
use std::path::PathBuf;

use grudge_console::names::value_name;

use super::node_context::{Substitute, substitute_plain};
use super::{Mistake, NodeContext, System, placeholder, shell};

impl System {
    /// Returns the command line of one node: the program and its arguments.
    #[must_use]
    pub fn command_line(&self, node: &NodeContext<'_>) -> Vec<String> {
        let settings = self.settings.iter().map(|setting| format!("--set={setting}"));
        self.line(&self.command, node).into_iter().chain(settings).collect()
    }

    /// Replaces the placeholders of one node in a command.
    pub fn line(&self, command: &[String], node: &NodeContext<'_>) -> Vec<String> {
        let mut line = Vec::new();
        for (substitute, argument) in shell::substitutes(command).zip(command) {
            match argument.as_str() {
                "{peers}" if self.join_peers.is_none() => {
                    line.extend(self.peers(node).iter().map(|text| self.fill_values(text, substitute_plain)));
                }
                "{bugs}" => {
                    for bug in node.bugs {
                        line.extend(self.each_bug.iter().map(|text| text.replace("{bug}", &value_name(bug))));
                    }
                }
                text => line.push(self.fill(text, node, substitute)),
            }
        }

        line
    }

    /// Returns the additional environment variables of one node.
    #[must_use]
    pub fn environment(&self, node: &NodeContext<'_>) -> BTreeMap<String, String> {
        let variables = self.with_release_environment(self.environment.clone());
        // An empty parameter leaves the choice to the program, which may tell an empty variable from none.
        let is_unset = |value: &str| !value.is_empty() && self.fill_parameters(value, substitute_plain).is_empty();
        let given = variables.into_iter().filter(|(_, value)| !is_unset(value));
        given.map(|(name, value)| (name, self.fill(&value, node, substitute_plain))).collect()
    }

    /// Returns the files that are written before a node's first start.
    #[must_use]
    pub fn files(&self, node: &NodeContext<'_>) -> Vec<(PathBuf, String)> {
        let fill = |text| self.fill(text, node, substitute_plain);
        self.files.iter().map(|(path, text)| (fill(path).into(), fill(text))).collect()
    }

    /// Returns the paths of those files that contain a secret.
    pub fn secret_files(&self, node: &NodeContext<'_>) -> Vec<PathBuf> {
        let secret = self.files.iter().filter(|(_, text)| {
            self.fill_parameters(&text.replace("{later}", &self.later), substitute_plain).contains("{env:")
        });
        secret.map(|(path, _)| self.fill(path, node, substitute_plain).into()).collect()
    }

    /// Returns the files and folders to which a node writes logs.
    pub fn log_files(&self, node: &NodeContext<'_>) -> Vec<PathBuf> {
        self.logs.iter().map(|path| node.home.join(self.fill(path, node, substitute_plain))).collect()
    }

    /// Replaces the placeholders of one node in a text that is no script.
    pub(super) fn text(&self, text: &str, node: &NodeContext<'_>) -> String {
        self.fill(text, node, substitute_plain)
    }

    /// Replaces all placeholders in a text.
    fn fill(&self, text: &str, node: &NodeContext<'_>, substitute: Substitute) -> String {
        let text = text.replace("{later}", if node.id == 1 { "" } else { &self.later });

        // Values are quoted for the place in which they end up, so the peers come first. A secret may have placeholders
        // of its own, as the address of a database has.
        let text = self.fill_values(&self.fill_peers(&text, node), substitute);
        node.fill(&self.fill_peers(&text, node), substitute).replace(placeholder::BRACE, "{")
    }

    /// Returns the number of nodes that are no observers.
    ///
    /// # Errors
    /// `voters` is no such number.
    pub(super) fn voter_count(&self) -> Result<usize, Mistake> {
        let voters = self.voters.as_deref().map(|text| self.fill_parameters(text, substitute_plain));
        if voters.is_some() == self.each_observer.is_empty() {
            return Err(Mistake::new(&["voters", "each-observer"], "`voters` and `each-observer` need each other"));
        }

        match voters.as_deref() {
            None | Some("all") => Ok(usize::MAX),
            Some(text) => (text.parse().ok().filter(|count| *count > 0)).ok_or_else(|| {
                Mistake::new(&["voters"], format!("`voters` is {text:?}: expected a number from 1 on, or `all`"))
            }),
        }
    }

    fn peers(&self, node: &NodeContext<'_>) -> Vec<String> {
        // A wrong number is refused before any node starts.
        let voters = self.voter_count().unwrap_or(usize::MAX);
        node.peers(|index| if index < voters { &self.each_peer } else { &self.each_observer })
    }

    fn fill_peers(&self, text: &str, node: &NodeContext<'_>) -> String {
        match &self.join_peers {
            Some(between) => text.replace("{peers}", &self.peers(node).join(between)),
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
        let line = System::named("zab").expect("built in").command_line(&node());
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
        let line = System::named("etcd").expect("built in").command_line(&node());
        let at = line.iter().position(|argument| argument == "--initial-cluster").expect("etcd is told its cluster");
        assert_eq!(line[at + 1], "n1=http://10.42.0.1:2380,n2=http://10.42.0.2:2380");
        assert!(line.contains(&"run/n2/data/etcd".to_owned()), "{line:?}");

        let zookeeper = System::named("zookeeper").expect("built in");
        let files: BTreeMap<PathBuf, String> = zookeeper.files(&node()).into_iter().collect();
        assert_eq!(files[Path::new("run/n2/data/myid")], "2\n");

        let config = &files[Path::new("run/n2/zoo.cfg")];
        assert!(config.contains("\nserver.1=10.42.0.1:2888:3888\nserver.2=10.42.0.2:2888:3888\n"), "{config}");
        assert!(config.contains("\ndataDir=run/n2/data\n"), "{config}");

        let sentinel = System::named("redis-sentinel").expect("built in");
        assert_eq!(sentinel.line(&sentinel.beside, &node()), ["redis-sentinel", "run/n2/data/sentinel.conf"]);
        let config = |id| {
            let files = sentinel.files(&NodeContext { id, ..node() }).into_iter();
            files.map(|(path, text)| (path.to_string_lossy().into_owned(), text)).collect::<BTreeMap<_, _>>()
        };

        assert!(config(2)["run/n2/data/redis.conf"].contains("\nreplicaof 10.42.0.1 6379\n"), "{:?}", config(2));
        assert!(!config(1)["run/n2/data/redis.conf"].contains("replicaof"), "{:?}", config(1));
        assert!(config(2)["run/n2/data/sentinel.conf"].contains("monitor grudge 10.42.0.1 6379 2\n"));

        let all = system("each-peer = ['{peer-ip}']\njoin-peers = ' '\nenvironment = { ALL = '{id} of {peers}' }");
        assert_eq!(all.environment(&node())["ALL"], "2 of 10.42.0.1 10.42.0.2");
    }
}
