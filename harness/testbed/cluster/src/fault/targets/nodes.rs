//! Nodes as targets.

use std::fmt;

use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{CLIENTS, ClusterView, NO_TRIGGER, Resolved, RoleTargets, Selector, node_list, without_one, word_or_role};

/// The nodes that a fault hits. All but named ones are picked among the nodes that run and are not paused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Targets {
    /// A random node.
    One,
    /// Random nodes, as many as a cluster can lose and still serve.
    Minority,
    /// Random nodes, one more than a minority.
    Majority,
    /// All nodes.
    All,
    /// The node that reports to be the leader.
    Leader,
    /// All nodes but the leader.
    Followers,
    /// The node at which the fault's trigger fired.
    #[serde(rename = "here")]
    AtTrigger,
    /// Exactly these.
    Nodes(Vec<String>),
    /// Nodes with a named role.
    Role(RoleTargets),
}

impl Targets {
    /// Returns true if it always selects a single node.
    pub fn is_single(&self) -> bool {
        match self {
            Targets::One | Targets::Leader | Targets::AtTrigger => true,
            Targets::Minority | Targets::Majority | Targets::All | Targets::Followers => false,
            Targets::Nodes(names) => names.len() == 1,
            Targets::Role(role) => role.some.is_single(),
        }
    }

    /// Returns the named nodes; none for all other targets.
    pub(crate) fn exact(&self) -> Option<Vec<&str>> {
        match self {
            Targets::Nodes(names) => Some(names.iter().map(String::as_str).collect()),
            _ => None,
        }
    }

    /// Picks the nodes of this moment, in ascending order. Minority and majority are those of `size` nodes.
    pub(super) fn pick(&self, view: &ClusterView<'_>, size: usize, rng: &mut ChaCha8Rng) -> Result<Vec<usize>, String> {
        let tolerated = (size - 1) / 2;

        // The nodes are shuffled for every kind of target, so later draws do not depend on the kind.
        let mut random = view.running.to_vec();
        random.shuffle(rng);

        let mut chosen = match self {
            Targets::One => random.into_iter().take(1).collect(),
            // A cluster of one or two nodes tolerates no failure, but a fault needs a target.
            Targets::Minority => random.into_iter().take(tolerated.max(1)).collect(),
            Targets::Majority => random.into_iter().take(tolerated + 1).collect(),
            Targets::All => random,
            Targets::Leader => vec![view.leader()?],
            Targets::Followers => {
                let leader = view.leader()?;
                random.into_iter().filter(|node| *node != leader).collect()
            }
            Targets::AtTrigger => return Err(NO_TRIGGER.to_owned()),
            Targets::Nodes(names) => names.iter().map(|name| view.index(name)).collect::<Result<Vec<_>, _>>()?,
            Targets::Role(role) => role.pick(view, rng)?,
        };
        chosen.sort_unstable();
        chosen.dedup();

        if let Some(idle) = chosen.iter().find(|node| !view.running.contains(node)) {
            return Err(format!("{} is not running at the moment", view.names[*idle]));
        }
        if chosen.is_empty() {
            return Err("no node is running at the moment".to_owned());
        }
        Ok(chosen)
    }

    /// Returns targets for random plans with these weights, beside 4 for the leader and 2 for one node.
    pub(crate) fn weighted(minority: u32, majority: u32, all: u32) -> Vec<(u32, Targets)> {
        vec![
            (4, Targets::Leader),
            (2, Targets::One),
            (minority, Targets::Minority),
            (majority, Targets::Majority),
            (all, Targets::All),
        ]
    }
}

impl Selector for Targets {
    fn leader() -> Targets {
        Targets::Leader
    }

    fn at_trigger() -> Option<Targets> {
        Some(Targets::AtTrigger)
    }

    fn likely() -> Vec<(u32, Targets)> {
        Targets::weighted(2, 1, 1)
    }

    fn parse(text: &str) -> Result<Targets, String> {
        match node_list(text) {
            Some(nodes) => Ok(Targets::Nodes(nodes)),
            None => word_or_role(text, Targets::Role),
        }
    }

    fn needs_leader(&self) -> bool {
        match self {
            Targets::Role(role) => role.some.needs_leader(),
            _ => matches!(self, Targets::Leader | Targets::Followers),
        }
    }

    fn is_at_trigger(&self) -> bool {
        *self == Targets::AtTrigger
    }

    fn set_trigger_node(&mut self, node: &str) {
        *self = Targets::Nodes(vec![node.to_owned()]);
    }

    fn node_names(&self) -> Vec<&str> {
        self.exact().unwrap_or_default().into_iter().filter(|name| *name != CLIENTS).collect()
    }

    fn rename_nodes(&mut self, rename: &dyn Fn(&str) -> String) {
        if let Targets::Nodes(names) = self {
            let mut renamed: Vec<String> = Vec::new();
            for name in names.iter().map(|name| rename(name)) {
                if !renamed.contains(&name) {
                    renamed.push(name);
                }
            }

            *names = renamed;
        }
    }

    /// Tries roles in place of names, and then fewer names.
    fn simpler(&self) -> Vec<Targets> {
        let Targets::Nodes(names) = self else { return Vec::new() };
        let roles = [Targets::Leader, Targets::Followers, Targets::All];
        roles.into_iter().chain(without_one(names).map(Targets::Nodes)).collect()
    }

    fn role(&self) -> Option<&str> {
        if let Targets::Role(role) = self { Some(&role.name) } else { None }
    }

    fn resolve(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Resolved, String> {
        self.pick(view, view.names.len(), rng).map(Resolved::Nodes)
    }

    fn exactly(resolved: &Resolved, names: &[String]) -> Targets {
        Targets::Nodes(resolved.nodes().iter().map(|node| names[*node].clone()).collect())
    }
}

impl fmt::Display for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Targets::One => f.write_str("one"),
            Targets::Minority => f.write_str("minority"),
            Targets::Majority => f.write_str("majority"),
            Targets::All => f.write_str("all"),
            Targets::Leader => f.write_str("leader"),
            Targets::Followers => f.write_str("followers"),
            Targets::AtTrigger => f.write_str("here"),
            Targets::Nodes(names) => f.write_str(&names.join("+")),
            Targets::Role(role) => role.fmt(f),
        }
    }
}
