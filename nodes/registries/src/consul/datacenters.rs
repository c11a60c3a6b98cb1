//! The division of the nodes into datacentres, each of which has a log of its own.
//!
//! Each has its own keys, sessions and catalogue. Without the setting `datacenters`, there is only `dc1`. Peers with
//! another setting are refused, and so is a data directory that was written with another one.
//!
//! A request for another datacentre is forwarded to a node there that gossip finds alive. If there is none, the status
//! is 503. If that node dies, a blocking query gets 504 at the end of its wait.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::service::ServiceConfig;

use crate::replicated::LogGroup;

pub(super) const SETTING: &str = "datacenters";
pub(super) const DEFAULT: &str = "dc1";

#[derive(Debug)]
pub(super) struct Datacenter {
    pub name: String,
    pub nodes: Vec<NodeId>,
}

#[derive(Debug)]
pub(super) struct Datacenters {
    all: Vec<Datacenter>,
    /// The place of this node's datacentre in `all`.
    own: usize,
}

/// Returns true if a name can be a label of DNS and a segment of a path.
fn is_valid(name: &str) -> bool {
    (1..64).contains(&name.len()) && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

impl Datacenters {
    /// Gives each name of the setting an equal run of the nodes. The first ones take the nodes that are left over.
    pub fn of(config: &ServiceConfig) -> Result<Datacenters, String> {
        let setting = &config.settings[SETTING];
        let names: Vec<&str> = setting.split(',').collect();
        let size = config.members.len();

        let is_new = |place: usize| !names[..place].contains(&names[place]);
        if names.len() > size || !(0..names.len()).all(|place| is_valid(names[place]) && is_new(place)) {
            return Err(format!(
                "--set {SETTING}={setting}: expected different names in lower case, such as east,west, \
                 and a node for each"
            ));
        }

        let mut nodes = config.members.keys().copied();
        let mut all = Vec::new();
        for (place, name) in names.iter().enumerate() {
            let share = size / names.len() + usize::from(place < size % names.len());
            all.push(Datacenter { name: (*name).to_owned(), nodes: nodes.by_ref().take(share).collect() });
        }

        let own = all.iter().position(|datacenter| datacenter.nodes.contains(&config.id));
        Ok(Datacenters { all, own: own.ok_or("this node is not among the members")? })
    }

    pub fn own(&self) -> &Datacenter {
        &self.all[self.own]
    }

    /// Returns the datacentre that keeps the authority and the intentions for all.
    pub fn primary(&self) -> &Datacenter {
        &self.all[0]
    }

    pub fn named(&self, name: &str) -> Option<&Datacenter> {
        self.all.iter().find(|datacenter| datacenter.name == name)
    }

    /// Returns the datacentre of a node. A stranger counts as local.
    pub fn of_node(&self, node: NodeId) -> &Datacenter {
        self.all.iter().find(|datacenter| datacenter.nodes.contains(&node)).unwrap_or(self.own())
    }

    pub fn is_local(&self, node: NodeId) -> bool {
        self.own().nodes.contains(&node)
    }

    /// Returns all names, the nearest first: no distance is known but that to this node's own datacentre.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let others = self.all.iter().filter(|datacenter| datacenter.name != self.own().name);
        [self.own()].into_iter().chain(others).map(|datacenter| datacenter.name.as_str())
    }

    pub fn log_group(&self) -> LogGroup {
        LogGroup { number: self.own as u64, members: self.own().nodes.clone() }
    }
}
