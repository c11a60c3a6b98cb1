//! The first file of a system, as `grudge init` writes it.

use std::path::Path;

/// The command of a file that is written without one: a server that is always there, to be replaced.
const STAND_IN: [&str; 12] = [
    "{grudge}",
    "node",
    "raft",
    "--id",
    "{id}",
    "--data",
    "{data}",
    "--listen",
    "{ip}:2380",
    "--client",
    "{ip}:2379",
    "{peers}",
];

const HTTP: &str = r#"
# The requests that read and write a register. {key} and {value} are numbers.
[http]
read = { request = "GET /{key}", absent = [{ status = 404 }] }
write = { request = "PUT /{key}", body = "{value}" }
# cas = { request = "PUT /{key}?old={old}", body = "{new}" }
# If followers do not forward requests, they have to redirect them, or refuse them with an answer that is listed here.
# follow-redirects = true
# not-leader = [{ status = 421 }]

# With a way to ask for the leader, faults can aim at it.
# [leader]
# request = "GET /role"
# pointer = "/role"  # if the answer is JSON
# is = "leader"
"#;

/// What is known about a system before it has a file.
pub struct SystemTemplate {
    pub(crate) name: String,
    pub(crate) command: Vec<String>,
    /// The name of its protocol; none for HTTP requests of its own.
    pub protocol: Option<String>,
    pub image: Option<String>,
    pub port: u16,
    pub nodes: usize,
    /// The command that prints the version of its program; empty if none is known.
    pub version: Vec<String>,
    /// The lines that say what `{peers}` stands for.
    peers: &'static str,
}

impl SystemTemplate {
    /// Describes the built-in Raft store under this name.
    pub fn stand_in(name: &str) -> SystemTemplate {
        SystemTemplate {
            name: name.to_owned(),
            command: STAND_IN.map(str::to_owned).into(),
            protocol: Some("etcd".to_owned()),
            image: None,
            port: 2379,
            nodes: 3,
            version: Vec::new(),
            peers: r#"each-peer = ["--peer", "{peer-id}={peer-ip}:2380"]"#,
        }
    }

    /// Describes the server that a command starts in the current folder, for a file in `folder`.
    pub fn of_command(name: &str, command: &[String], folder: &Path) -> SystemTemplate {
        let command: Vec<String> = command.iter().map(|word| SystemTemplate::anchored(word, folder)).collect();
        let has_peers = command.iter().any(|word| word.contains("{peers}"));

        SystemTemplate {
            name: name.to_owned(),
            command,
            protocol: None,
            image: None,
            port: 8000,
            nodes: if has_peers { 3 } else { 1 },
            version: Vec::new(),
            peers: "each-peer = [\"{peer-ip}\"]\njoin-peers = \",\"",
        }
    }

    /// Returns the text of the file.
    pub fn text(&self) -> String {
        let SystemTemplate { port, nodes, peers, .. } = self;
        let name = toml::Value::from(self.name.as_str());
        let command = toml::Value::from(self.command.clone());
        let program = match self.image.as_deref().map(toml::Value::from) {
            Some(image) if self.command.is_empty() => format!("image = {image}"),
            Some(image) => format!("image = {image}\nargs = {command}"),
            None => format!("command = {command}"),
        };
        let version = match self.version.as_slice() {
            [] => String::new(),
            command => format!(
                "\n\n# Reports name the version that this prints.\nversion = {}",
                toml::Value::from(command.to_vec())
            ),
        };
        let clients = match &self.protocol {
            Some(protocol) => format!("protocol = {}\n", toml::Value::from(protocol.as_str())),
            None => HTTP.to_owned(),
        };

        format!(
            "name = {name}\n\n\
             # Starts one node, which must stay in the foreground and listen on {{ip}}. {{id}} is its number, {{data}} the\n\
             # folder that survives a restart, and {{here}} the folder of this file.\n\
             {program}{version}\n\n\
             # {{peers}} in the command becomes this for each node of the cluster.\n\
             {peers}\n\
             nodes = {nodes}\n\n\
             # Where and how clients reach a node.\n\
             client-port = {port}\n\
             {clients}"
        )
    }

    /// Lets a relative path of a file begin at `{here}`, since a node starts in a folder of its own.
    pub fn anchored(word: &str, folder: &Path) -> String {
        let file = Path::new(word);
        let from_folder =
            || Some(grudge_store::path_from(&folder.canonicalize().ok()?, &std::path::absolute(file).ok()?));

        match from_folder().filter(|_| file.is_relative() && file.is_file()) {
            Some(path) => format!("{{here}}/{}", path.display()),
            None => word.to_owned(),
        }
    }
}
