//! The values of placeholders for one node.

use std::net::Ipv4Addr;
use std::path::Path;

use grudge_nodes_core::replica::bugs::Bug;

/// The values of placeholders for one node.
#[derive(Clone, Debug)]
pub struct NodeContext<'a> {
    /// The path of this binary.
    pub grudge: &'a Path,
    /// The node's number, from 1.
    pub id: u64,
    /// The address of every node of the cluster, by number from 1.
    pub addresses: &'a [Ipv4Addr],
    /// The folder that holds its disk and its log.
    pub home: &'a Path,
    /// The folder of its disk.
    pub data: &'a Path,
    /// The file in which the node records its events.
    pub events: &'a Path,
    /// The node's seed.
    pub seed: u64,
    /// The enabled planted bugs.
    pub bugs: &'a [Bug],
}

/// A function that replaces a placeholder: text, placeholder, value.
pub(super) type Substitute = fn(&str, &str, &str) -> String;

/// Inserts the value unchanged.
pub(super) fn substitute_plain(text: &str, placeholder: &str, value: &str) -> String {
    text.replace(placeholder, value)
}

impl NodeContext<'_> {
    /// Replaces all placeholders that depend on this node alone.
    pub(super) fn fill(&self, text: &str, substitute: Substitute) -> String {
        let index = usize::try_from(self.id - 1).expect("a cluster has few nodes");
        let path = |path: &Path| path.to_string_lossy().into_owned();
        let values = [
            ("{grudge}", path(self.grudge)),
            ("{id}", self.id.to_string()),
            ("{ip}", self.addresses[index].to_string()),
            ("{first-ip}", self.addresses[0].to_string()),
            ("{majority}", (self.addresses.len() / 2 + 1).to_string()),
            ("{home}", path(self.home)),
            ("{data}", path(self.data)),
            ("{events}", path(self.events)),
            ("{seed}", self.seed.to_string()),
        ];
        values.iter().fold(text.to_owned(), |text, (placeholder, value)| substitute(&text, placeholder, value))
    }

    /// Returns the texts of every node of the cluster, in the order of the nodes. `each` gets the index of one.
    pub(super) fn peers<'t>(&self, each: impl Fn(usize) -> &'t [String]) -> Vec<String> {
        let mut texts = Vec::new();
        for (index, ip) in self.addresses.iter().enumerate() {
            let id = (index + 1).to_string();
            let ip = ip.to_string();
            let peer = |text: &String| text.replace("{peer-id}", &id).replace("{peer-ip}", &ip);
            texts.extend(each(index).iter().map(|text| self.fill(&peer(text), substitute_plain)));
        }

        texts
    }
}
