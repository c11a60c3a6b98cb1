//! The nodes with a named role as targets.

use std::fmt;
use std::str::FromStr;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{ClusterView, Selector, Targets, word};

/// All nodes with a role, as in `shard2`, or some of them, as in `shard2.leader`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct RoleTargets {
    pub(super) name: String,
    pub(super) some: Box<Targets>,
}

impl RoleTargets {
    /// Picks the nodes of this moment. The leader of the view must be that of the role.
    pub(super) fn pick(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Vec<usize>, String> {
        let role = view.roles.iter().find(|role| role.name == self.name && !role.nodes.is_empty());
        let role = role.ok_or_else(|| format!("no node has the role `{}`", self.name))?;

        let running: Vec<usize> = view.running.iter().copied().filter(|node| role.nodes.contains(node)).collect();
        let view = ClusterView { running: &running, clients: view.clients.clone(), ..*view };
        self.some.pick(&view, role.nodes.len(), rng).map_err(|why| format!("role `{}`: {why}", self.name))
    }

    /// Does the same among all nodes, since those that are paused or down can be cut off, too.
    pub(super) fn pick_even_if_down(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Vec<usize>, String> {
        let all: Vec<usize> = (0..view.names.len()).collect();
        self.pick(&ClusterView { running: &all, clients: view.clients.clone(), ..*view }, rng)
    }
}

impl FromStr for RoleTargets {
    type Err = String;

    fn from_str(text: &str) -> Result<RoleTargets, String> {
        let (name, some) = text.split_once('.').unwrap_or((text, "all"));
        let some = word(some).ok().filter(|some| *some != Targets::AtTrigger);
        match some.filter(|_| name.starts_with(|c: char| c.is_ascii_alphanumeric())) {
            Some(some) => Ok(RoleTargets { name: name.to_owned(), some: Box::new(some) }),
            None => Err(format!(
                "`{text}`: expected the name of a role, optionally with `.one`, `.minority`, `.majority`, `.leader` or \
                 `.followers`"
            )),
        }
    }
}

impl TryFrom<String> for RoleTargets {
    type Error = String;

    fn try_from(text: String) -> Result<RoleTargets, String> {
        text.parse()
    }
}

impl From<RoleTargets> for String {
    fn from(targets: RoleTargets) -> String {
        targets.to_string()
    }
}

impl fmt::Display for RoleTargets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A role that is called like other targets is told from them by the suffix.
        let is_plain = *self.some == Targets::All && word::<Targets>(&self.name).is_err();
        if is_plain { f.write_str(&self.name) } else { write!(f, "{}.{}", self.name, self.some) }
    }
}

/// The links between nodes of two roles, as in `web/db` or `web.one/db`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct RoleLink {
    /// The end that may refer to a leader. Only one role is asked for that.
    pub(super) one: RoleTargets,
    pub(super) other: RoleTargets,
}

impl RoleLink {
    /// Returns the names of both roles.
    pub fn roles(&self) -> [&str; 2] {
        [&self.one.name, &self.other.name]
    }
}

impl FromStr for RoleLink {
    type Err = String;

    fn from_str(text: &str) -> Result<RoleLink, String> {
        let (one, other) =
            text.split_once('/').ok_or_else(|| format!("`{text}`: expected two roles, as in `web/db`"))?;
        let one: RoleTargets = one.parse()?;
        let other: RoleTargets = other.parse()?;

        match (one.some.needs_leader(), other.some.needs_leader()) {
            (true, true) if one.name != other.name => {
                Err(format!("`{text}`: only one role can be asked for its leader"))
            }
            (false, true) => Ok(RoleLink { one: other, other: one }),
            _ => Ok(RoleLink { one, other }),
        }
    }
}

impl TryFrom<String> for RoleLink {
    type Error = String;

    fn try_from(text: String) -> Result<RoleLink, String> {
        text.parse()
    }
}

impl From<RoleLink> for String {
    fn from(link: RoleLink) -> String {
        link.to_string()
    }
}

impl fmt::Display for RoleLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.one, self.other)
    }
}
