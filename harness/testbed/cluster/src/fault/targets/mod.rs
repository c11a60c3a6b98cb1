//! The nodes, links or clients that a fault hits: first as a test names them (`leader`), then resolved to indices.

mod clients;
mod nodes;
mod partition;
mod role;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub use clients::ClientTargets;
use grudge_linux::net::Links;
use grudge_system::NamedRole;
pub use nodes::Targets;
pub use partition::PartitionShape;
use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
pub use role::{RoleLink, RoleTargets};

use super::FaultKind;
use crate::cluster::client::ClientPool;

/// The name that stands for all clients where nodes are named.
pub const CLIENTS: &str = "clients";

/// The error for `at-trigger` targets of a fault that no node has triggered.
const NO_TRIGGER: &str =
    "`here` needs a `point`, `log`, `role` or `file` trigger: it is the node that the trigger names";

/// A way to name the targets of a fault.
pub(crate) trait Selector: Sized + Clone {
    /// Returns the leader; of clients, the one that holds a lock.
    fn leader() -> Self;

    /// Returns the node at which the trigger of a step fires; none if a node makes no sense as a target.
    fn at_trigger() -> Option<Self>;

    /// Returns the targets for random plans, with their weights.
    fn likely() -> Vec<(u32, Self)>;

    /// Reads targets as the command line names them: `leader`, `n1+n3`.
    ///
    /// # Errors
    /// A sentence that lists what there is.
    fn parse(text: &str) -> Result<Self, String>;

    /// Returns true if resolving it takes a known leader.
    fn needs_leader(&self) -> bool;

    /// Returns the name of the role whose nodes it selects, if it does.
    fn role(&self) -> Option<&str> {
        None
    }

    /// Returns true if resolving it takes a client that holds a lock.
    fn needs_lock_holder(&self) -> bool {
        false
    }

    /// Returns true if a cluster of so many nodes is too small for it, although other targets of its kind would fit.
    fn needs_more_nodes_than(&self, _nodes: usize) -> bool {
        false
    }

    /// Returns true if it is the node at which a trigger fires.
    fn is_at_trigger(&self) -> bool;

    /// Replaces the node at the trigger by a named one.
    fn set_trigger_node(&mut self, node: &str);

    /// Returns the nodes that it names.
    fn node_names(&self) -> Vec<&str>;

    /// Renames nodes, for a smaller cluster.
    fn rename_nodes(&mut self, rename: &dyn Fn(&str) -> String);

    /// Returns the clients that it names by number.
    fn client_numbers(&self) -> &[usize] {
        &[]
    }

    /// Returns less specific selectors, for minimising a test.
    fn simpler(&self) -> Vec<Self>;

    /// Picks the targets of this moment. Random choices come from `rng` only.
    ///
    /// # Errors
    /// There is no such target at the moment: nothing was done.
    fn resolve(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Resolved, String>;

    /// Returns the selector of exactly these targets: a fault with it hits the same ones again.
    fn exactly(resolved: &Resolved, names: &[String]) -> Self;
}

/// Targets as indices from 0, in ascending order; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolved {
    /// Directed links, of a partition.
    Links(Links),
    /// Workers whose clients are hit.
    Clients(Vec<usize>),
    /// Nodes, of every other fault.
    Nodes(Vec<usize>),
}

impl Resolved {
    /// Returns the nodes; none for links or clients.
    pub fn nodes(&self) -> &[usize] {
        match self {
            Resolved::Nodes(nodes) => nodes,
            Resolved::Links(_) | Resolved::Clients(_) => &[],
        }
    }

    /// Returns the workers of the clients; none for nodes or links.
    pub(crate) fn clients(&self) -> &[usize] {
        match self {
            Resolved::Clients(clients) => clients,
            Resolved::Links(_) | Resolved::Nodes(_) => &[],
        }
    }

    /// Returns the links; none for nodes or clients.
    pub fn links(&self) -> Option<&Links> {
        match self {
            Resolved::Links(links) => Some(links),
            Resolved::Clients(_) | Resolved::Nodes(_) => None,
        }
    }
}

/// The state of a cluster that targets are resolved with.
pub struct ClusterView<'a> {
    /// The nodes' names.
    pub names: &'a [String],
    /// The roles that have names.
    pub roles: &'a [NamedRole],
    /// A node that reports to be the leader, if one was asked for and there is one.
    pub leader: Option<usize>,
    /// Nodes that run and are not paused.
    pub running: &'a [usize],
    /// Clients that can be hit.
    pub clients: ClientCandidates,
}

/// The clients that faults can hit. The default has none.
#[derive(Clone, Debug, Default)]
pub struct ClientCandidates {
    /// Workers whose clients run without a fault.
    pub free: Vec<usize>,
    /// The worker that most recently acquired a lock and has not used it; if there is none, the most recent that has
    /// not begun to release it.
    pub holder: Option<usize>,
}

impl ClientCandidates {
    /// Returns the clients of a pool that can be hit at this moment.
    pub(super) fn of(pool: &ClientPool) -> ClientCandidates {
        ClientCandidates { free: pool.free_workers(), holder: pool.lock_holder() }
    }
}

impl ClusterView<'_> {
    fn leader(&self) -> Result<usize, String> {
        self.leader.ok_or_else(|| "the cluster has no leader at the moment, or it does not answer".to_owned())
    }

    /// Returns the index of a node, or the number of nodes for the clients.
    fn party(&self, name: &str) -> Result<usize, String> {
        if name == CLIENTS { Ok(self.names.len()) } else { self.index(name) }
    }

    fn index(&self, name: &str) -> Result<usize, String> {
        self.names
            .iter()
            .position(|known| known == name)
            .ok_or_else(|| format!("unknown node `{name}`; the nodes are {}", self.names.join(", ")))
    }
}

/// Returns the name of a node, or of the clients.
pub(crate) fn party_name(index: usize, names: &[String]) -> &str {
    names.get(index).map_or(CLIENTS, String::as_str)
}

/// Formats a link: `n1→n2`.
pub(crate) fn arrow((from, to): (usize, usize), names: &[String]) -> String {
    format!("{}→{}", party_name(from, names), party_name(to, names))
}

/// Returns the nodes at either end of links.
pub(crate) fn ends(links: &Links, names: &[String]) -> Vec<String> {
    let touched: BTreeSet<usize> = links.iter().flat_map(|(from, to)| [*from, *to]).collect();
    touched.into_iter().filter_map(|node| names.get(node).cloned()).collect()
}

/// The roles and nodes that a test has, and that drawn faults can therefore target.
#[derive(Clone, Copy, Debug)]
pub struct KnownRoles {
    pub leader: bool,
    pub lock_holder: bool,
    pub nodes: usize,
}

impl KnownRoles {
    pub(crate) fn can_resolve(self, target: &impl Selector) -> bool {
        let has_roles = (self.leader || !target.needs_leader()) && (self.lock_holder || !target.needs_lock_holder());
        has_roles && !target.needs_more_nodes_than(self.nodes)
    }
}

/// Picks one of the nodes that report to be the leader, given what the active faults have hit. One that is cut off may
/// not know yet that it was replaced, so it is one of those with the fewest cut links.
pub fn choose_leader<'a>(
    leaders: &[usize],
    active: impl Iterator<Item = &'a Resolved>,
    rng: &mut impl Rng,
) -> Option<usize> {
    let cut: Links = active.filter_map(Resolved::links).flatten().copied().collect();
    let cuts_at = |node: &usize| cut.iter().filter(|(from, to)| from == node || to == node).count();

    let fewest = leaders.iter().map(cuts_at).min()?;
    let best_connected = Vec::from_iter(leaders.iter().filter(|node| cuts_at(node) == fewest));
    Some(*best_connected[rng.random_range(0..best_connected.len())])
}

/// Parses a list of nodes like `n1` or `n1+n3`.
fn node_list(text: &str) -> Option<Vec<String>> {
    let is_node = |name: &str| name.strip_prefix('n').is_some_and(|id| id.parse::<u32>().is_ok());
    text.split('+').all(is_node).then(|| text.split('+').map(str::to_owned).collect())
}

/// Parses a target that is written as one word.
fn word<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    use serde::de::IntoDeserializer;
    use serde::de::value::{Error, StrDeserializer};

    let word: StrDeserializer<'_, Error> = text.into_deserializer();
    T::deserialize(word).map_err(|error| error.to_string())
}

/// Leaves out the leaders that were not chosen, such as those of other groups: they are no followers.
pub fn without_other_leaders(mut nodes: Vec<usize>, leaders: &[usize], chosen: Option<usize>) -> Vec<usize> {
    nodes.retain(|node| Some(*node) == chosen || !leaders.contains(node));
    nodes
}

/// Parses a word for targets, or else the name of a role.
fn word_or_role<T: serde::de::DeserializeOwned>(text: &str, of_role: fn(RoleTargets) -> T) -> Result<T, String> {
    word(text)
        .or_else(|unknown| text.parse().map(of_role).map_err(|why| if text.contains('.') { why } else { unknown }))
}

/// Lists the words for the targets of that kind of fault, for a text that is none of them.
pub fn known_targets(kind: FaultKind) -> String {
    let unknown = match kind {
        FaultKind::Partition => word::<PartitionShape>("").err(),
        _ => word::<Targets>("").err(),
    };
    unknown.as_deref().and_then(|error| error.split_once("one of ")).unwrap_or_default().1.to_owned()
}

/// Returns all lists with one element less, if that leaves any.
fn without_one<T: Clone>(all: &[T]) -> impl Iterator<Item = Vec<T>> {
    (0..all.len()).filter(|_| all.len() > 1).map(|without| {
        let mut fewer = all.to_vec();
        fewer.remove(without);
        fewer
    })
}
