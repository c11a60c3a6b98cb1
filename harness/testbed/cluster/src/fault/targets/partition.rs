//! The shapes of partitions: which directed links they cut.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use grudge_console::names::distinct;
use grudge_linux::net::Links;
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{
    CLIENTS, ClusterView, NO_TRIGGER, Resolved, RoleLink, RoleTargets, Selector, node_list, party_name, word,
    word_or_role,
};

/// The links that a partition cuts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PartitionShape {
    /// Two halves; of an odd number of nodes, one half has one more.
    Halves,
    /// A random node is isolated.
    One,
    /// Every node sees a majority, and no two see the same. With an even majority some links are cut in one direction.
    MajoritiesRing,
    /// Two halves, joined only by one node that sees both.
    Bridge,
    /// Two halves; packets cross in one direction only.
    OneWay,
    /// The leader is isolated.
    Leader,
    /// The leader receives everything, but nothing that it sends arrives: it goes on appending requests to its log.
    LeaderMute,
    /// The leader and the clients are cut off from each other; the nodes are not.
    LeaderFromClients,
    /// All nodes are cut off from the clients, but not from each other.
    AllFromClients,
    /// A minority of random size is cut off.
    Minority,
    /// The node at which the fault's trigger fired is isolated.
    #[serde(rename = "here")]
    AtTrigger,
    /// That node is isolated.
    Node(String),
    /// Nodes with a named role are cut off from all others.
    Role(RoleTargets),
    /// Only the links between the nodes of two roles are cut.
    Between(RoleLink),
    /// Exactly these links: each named node drops packets from the nodes listed. `clients` stands for all clients.
    #[serde(rename = "cuts")]
    Links(BTreeMap<String, BTreeSet<String>>),
}

impl PartitionShape {
    /// Returns the shape that cuts exactly these links.
    pub(crate) fn of(links: &Links, names: &[String]) -> PartitionShape {
        let mut cuts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (from, to) in links {
            cuts.entry(party_name(*to, names).to_owned()).or_default().insert(party_name(*from, names).to_owned());
        }
        PartitionShape::Links(cuts)
    }

    /// Returns true if it cuts links between clients and nodes.
    pub(crate) fn cuts_clients(&self) -> bool {
        match self {
            PartitionShape::LeaderFromClients | PartitionShape::AllFromClients => true,
            PartitionShape::Links(cuts) => cuts.keys().chain(cuts.values().flatten()).any(|party| party == CLIENTS),
            _ => false,
        }
    }

    fn links(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Links, String> {
        let count = view.names.len();
        if count < 2 && !self.cuts_clients() {
            return Err("a cluster of one node cannot be partitioned".to_owned());
        }

        // The nodes are shuffled for every shape, even for those that do not depend on the order.
        let mut order: Vec<usize> = (0..count).collect();
        order.shuffle(rng);

        if self.needs_more_nodes_than(count) {
            return Err(format!("partition `{self}` needs at least 3 nodes"));
        }

        let tolerated = (count - 1) / 2;
        Ok(match self {
            PartitionShape::Halves => between(&order, count / 2),
            PartitionShape::One => between(&order, 1),
            PartitionShape::Minority => between(&order, rng.random_range(1..=tolerated.max(1))),
            PartitionShape::Leader => isolated(view.leader()?, &mut order),
            PartitionShape::LeaderMute => {
                let leader = view.leader()?;
                order.retain(|node| *node != leader);
                from_to(&[leader], &order).collect()
            }
            PartitionShape::OneWay => {
                let half = if rng.random() { count / 2 } else { count - count / 2 };
                let (senders, receivers) = order.split_at(half);
                from_to(senders, receivers).collect()
            }
            PartitionShape::Bridge => {
                // The first node is the bridge, and keeps all its links.
                let halves = &order[1..];
                between(halves, halves.len() / 2)
            }
            PartitionShape::MajoritiesRing => ring(&order),
            PartitionShape::AtTrigger => return Err(NO_TRIGGER.to_owned()),
            PartitionShape::LeaderFromClients => {
                let leader = view.leader()?;

                // The index after the last node stands for the clients.
                Links::from([(leader, count), (count, leader)])
            }
            PartitionShape::AllFromClients => (0..count).flat_map(|node| [(node, count), (count, node)]).collect(),
            PartitionShape::Node(name) => isolated(view.index(name)?, &mut order),
            PartitionShape::Role(role) => {
                let nodes = role.pick_even_if_down(view, rng)?;
                if nodes.len() == count {
                    return Err(format!("`{role}` are all nodes, so none is left to cut them off from"));
                }
                order.sort_by_key(|node| !nodes.contains(node));
                between(&order, nodes.len())
            }
            PartitionShape::Between(link) => {
                let one = link.one.pick_even_if_down(view, rng)?;
                let other = link.other.pick_even_if_down(view, rng)?;

                let links: Links =
                    from_to(&one, &other).chain(from_to(&other, &one)).filter(|(from, to)| from != to).collect();
                if links.is_empty() {
                    return Err(format!("both ends of `{link}` are the same node"));
                }
                links
            }
            PartitionShape::Links(wanted) => named(wanted, view)?,
        })
    }
}

impl Selector for PartitionShape {
    fn leader() -> PartitionShape {
        PartitionShape::Leader
    }

    fn at_trigger() -> Option<PartitionShape> {
        Some(PartitionShape::AtTrigger)
    }

    fn likely() -> Vec<(u32, PartitionShape)> {
        vec![
            (4, PartitionShape::Leader),
            (2, PartitionShape::Halves),
            (1, PartitionShape::OneWay),
            (1, PartitionShape::LeaderMute),
            (1, PartitionShape::One),
            (1, PartitionShape::Minority),
            (1, PartitionShape::MajoritiesRing),
            (1, PartitionShape::Bridge),
        ]
    }

    fn parse(text: &str) -> Result<PartitionShape, String> {
        match node_list(text).as_deref() {
            Some([node]) => Ok(PartitionShape::Node(node.clone())),
            Some(_) => word(text),
            None if text.contains('/') => text.parse().map(PartitionShape::Between),
            None => word_or_role(text, PartitionShape::Role),
        }
    }

    fn needs_leader(&self) -> bool {
        match self {
            PartitionShape::Role(role) | PartitionShape::Between(RoleLink { one: role, .. }) => {
                role.some.needs_leader()
            }
            _ => {
                matches!(self, PartitionShape::Leader | PartitionShape::LeaderMute | PartitionShape::LeaderFromClients)
            }
        }
    }

    fn needs_more_nodes_than(&self, nodes: usize) -> bool {
        nodes < 3 && matches!(self, PartitionShape::Bridge | PartitionShape::MajoritiesRing)
    }

    fn role(&self) -> Option<&str> {
        match self {
            PartitionShape::Role(role) | PartitionShape::Between(RoleLink { one: role, .. }) => Some(&role.name),
            _ => None,
        }
    }

    fn is_at_trigger(&self) -> bool {
        *self == PartitionShape::AtTrigger
    }

    fn set_trigger_node(&mut self, node: &str) {
        *self = PartitionShape::Node(node.to_owned());
    }

    fn node_names(&self) -> Vec<&str> {
        match self {
            PartitionShape::Node(name) => vec![name],
            PartitionShape::Links(cuts) => {
                let parties = cuts.iter().flat_map(|(node, senders)| senders.iter().chain([node]));
                parties.map(String::as_str).filter(|party| *party != CLIENTS).collect()
            }
            _ => Vec::new(),
        }
    }

    fn rename_nodes(&mut self, rename: &dyn Fn(&str) -> String) {
        match self {
            PartitionShape::Node(name) => *name = rename(name),
            PartitionShape::Links(cuts) => {
                let mut renamed = BTreeMap::<String, BTreeSet<String>>::new();
                for (node, senders) in cuts.iter() {
                    let node = rename(node);
                    let senders = senders.iter().map(|name| rename(name)).filter(|sender| *sender != node);
                    renamed.entry(node.clone()).or_default().extend(senders);
                }

                renamed.retain(|_, senders| !senders.is_empty());
                *cuts = renamed;
            }
            _ => {}
        }
    }

    fn simpler(&self) -> Vec<PartitionShape> {
        match self {
            PartitionShape::Links(cuts) => {
                let names = distinct(cuts.keys().chain(cuts.values().flatten()).map(String::as_str).collect());
                let nodes = names.into_iter().filter(|name| *name != CLIENTS);
                let isolated = nodes.map(|name| PartitionShape::Node(name.to_owned()));
                [PartitionShape::Leader, PartitionShape::LeaderMute].into_iter().chain(isolated).collect()
            }
            PartitionShape::Node(_) => vec![PartitionShape::Leader],
            _ => Vec::new(),
        }
    }

    fn resolve(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Resolved, String> {
        self.links(view, rng).map(Resolved::Links)
    }

    fn exactly(resolved: &Resolved, names: &[String]) -> PartitionShape {
        PartitionShape::of(resolved.links().unwrap_or(&Links::new()), names)
    }
}

/// Returns the links in both directions between a node and all others.
fn isolated(node: usize, order: &mut [usize]) -> Links {
    // `false` sorts first, which moves the node to the front.
    order.sort_by_key(|other| *other != node);
    between(order, 1)
}

/// Returns the links in both directions between the first `size` nodes and the others.
fn between(order: &[usize], size: usize) -> Links {
    let (left, right) = order.split_at(size);
    from_to(left, right).chain(from_to(right, left)).collect()
}

fn from_to<'a>(from: &'a [usize], to: &'a [usize]) -> impl Iterator<Item = (usize, usize)> + 'a {
    from.iter().flat_map(move |from| to.iter().map(move |to| (*from, *to)))
}

/// Cuts links so that each node receives packets only from the majority that surrounds it on a ring.
fn ring(order: &[usize]) -> Links {
    let count = order.len();
    let majority = count / 2 + 1;
    let before = (majority - 1) / 2;

    let mut links = Links::new();
    for (position, receiver) in order.iter().enumerate() {
        // A node hears `majority` neighbours in a row, from `before` places behind it on. The rest of the ring is cut.
        let first_heard = position + count - before;
        for step in majority..count {
            links.insert((order[(first_heard + step) % count], *receiver));
        }
    }

    links
}

fn named(wanted: &BTreeMap<String, BTreeSet<String>>, view: &ClusterView<'_>) -> Result<Links, String> {
    let mut links = Links::new();
    for (node, senders) in wanted {
        let to = view.party(node)?;
        for name in senders {
            let from = view.party(name)?;
            if from == to {
                return Err(format!("`{name}` cannot be partitioned from itself"));
            }
            links.insert((from, to));
        }
    }

    Ok(links)
}

impl fmt::Display for PartitionShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PartitionShape::Halves => f.write_str("halves"),
            PartitionShape::One => f.write_str("one"),
            PartitionShape::MajoritiesRing => f.write_str("majorities-ring"),
            PartitionShape::Bridge => f.write_str("bridge"),
            PartitionShape::OneWay => f.write_str("one-way"),
            PartitionShape::Leader => f.write_str("leader"),
            PartitionShape::LeaderMute => f.write_str("leader-mute"),
            PartitionShape::LeaderFromClients => f.write_str("leader-from-clients"),
            PartitionShape::AllFromClients => f.write_str("all-from-clients"),
            PartitionShape::Minority => f.write_str("minority"),
            PartitionShape::AtTrigger => f.write_str("here"),
            PartitionShape::Node(name) => f.write_str(name),
            PartitionShape::Role(role) => role.fmt(f),
            PartitionShape::Between(link) => link.fmt(f),
            PartitionShape::Links(cuts) => {
                for (index, (node, senders)) in cuts.iter().enumerate() {
                    let senders = senders.iter().map(String::as_str).collect::<Vec<_>>().join("+");
                    write!(f, "{}{senders}→{node}", if index == 0 { "" } else { ", " })?;
                }
                Ok(())
            }
        }
    }
}
