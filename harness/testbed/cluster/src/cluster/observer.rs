//! Observation of nodes from outside: their roles, their logs, the events that replicas of built-in protocols write,
//! and their crashes.

use std::collections::BTreeMap;
use std::future::ready;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use grudge_clients::{Connect, Role};
use grudge_nodes_core::replica::NodeId;
use grudge_system::{LeaderDiscovery, NamedRole, SecretMask, System};
use tokio::sync::watch;
use tokio::time::sleep;

use super::maelstrom::Router;
use super::node::{Crash, Node};
use super::process::Crashes;
use super::role_poll::{Answers, RolePoll};
use super::{NodeCondition, Observation, leader_changes, observe, roles};

/// The time for which further leaders are waited for, once one has answered.
const OTHER_LEADERS_TIMEOUT: Duration = Duration::from_millis(30);

/// The nodes of a cluster and the sources of information about them.
pub struct NodeObserver {
    pub nodes: Vec<Node>,
    /// Their system; none for the single node of an agent.
    pub system: Option<Arc<System>>,
    /// The roles that have names.
    pub roles: Vec<NamedRole>,
    /// The network that carries their messages, if they speak Maelstrom's protocol.
    pub router: Option<Router>,
    /// Asks a node for its role.
    pub connect: Arc<dyn Connect>,
    pub crashes: Crashes,
    /// The nodes' logs, in order.
    pub logs: Vec<PathBuf>,
    /// The secrets that must not be copied from those logs.
    pub mask: SecretMask,
    /// The nodes' files of events, in order; none for external systems.
    pub events: Vec<PathBuf>,
    pub poll: RolePoll,
}

impl NodeObserver {
    /// Returns the nodes, in order of their numbers.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the nodes' names, in order.
    pub fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Returns the nodes' files of events; none for external systems.
    #[must_use]
    pub fn events(&self) -> Vec<(NodeId, PathBuf)> {
        self.nodes.iter().map(|node| node.id).zip(self.events.iter().cloned()).collect()
    }

    /// Returns the nodes' names and the folders of their logs.
    #[must_use]
    pub fn folders(&self) -> Vec<(String, PathBuf)> {
        let folders = self.logs.iter().map(|log| log.parent().expect("a log lies in its node's folder").to_owned());
        self.names().into_iter().zip(folders).collect()
    }

    /// Returns the nodes that have crashed so far. Each crash is a finding against the system.
    #[must_use]
    pub fn crashes(&self) -> Vec<Crash> {
        self.crashes.lock().expect("the mutex is not poisoned").clone()
    }

    /// Starts counting how often a node becomes leader.
    #[must_use]
    pub fn leaders(&self) -> watch::Receiver<u64> {
        if let Some(router) = self.traffic() {
            return router.leader_changes();
        }

        match self.events.is_empty() {
            true => leader_changes::of_answers(self.groups(), self.follow_roles()),
            false => leader_changes::of_events(&self.events),
        }
    }

    /// Returns the router whose traffic has to show the leader, since the nodes cannot be asked for it.
    fn traffic(&self) -> Option<&Router> {
        let can_ask = self.system.as_ref()?.clients().leaders() == LeaderDiscovery::Known;
        self.router.as_ref().filter(|_| !can_ask)
    }

    /// Returns the nodes' latest answers to the question for their roles.
    pub(super) fn follow_roles(&self) -> watch::Receiver<Answers> {
        self.poll.follow(&self.nodes, &self.groups(), &self.connect)
    }

    /// Returns the indices of the nodes of each group, and of those that are in none.
    fn groups(&self) -> Vec<Vec<usize>> {
        let mut groups: BTreeMap<Option<&String>, Vec<usize>> = BTreeMap::new();
        for index in 0..self.nodes.len() {
            groups.entry(self.group_of(index).map(|group| &group.name)).or_default().push(index);
        }
        groups.into_values().collect()
    }

    /// Waits from now on until a node meets the condition, and returns its name.
    pub fn wait_for_condition(&self, condition: &NodeCondition) -> BoxFuture<'static, String> {
        if let Some(router) = &self.router
            && matches!(condition.what, Observation::Sent(_) | Observation::Received(_))
        {
            return observe::wait_for_message(condition.clone(), self.names(), router);
        }

        let nodes = self.nodes.iter().cloned().zip(self.logs.iter().cloned());
        observe::wait_for_condition(condition.clone(), nodes, Arc::clone(&self.connect))
    }

    /// Returns the group of a node, if it is in one.
    pub fn group_of(&self, node: usize) -> Option<&NamedRole> {
        self.roles.iter().find(|role| role.is_group && role.nodes.contains(&node))
    }

    /// Returns the leaders among those of these nodes that have the role with that name. Without a name, nodes that are
    /// in no group are left out if there are groups.
    pub async fn leaders_of(&self, role: Option<&str>, nodes: &[usize]) -> Vec<usize> {
        let is_meant = |other: &&NamedRole| role.map_or(other.is_group, |name| other.name == name);
        let meant: Vec<&NamedRole> = self.roles.iter().filter(is_meant).collect();
        let has_role = |node: &usize| meant.is_empty() || meant.iter().any(|role| role.nodes.contains(node));
        let asked: Vec<usize> = nodes.iter().copied().filter(has_role).collect();

        // A leader that was held up for a moment gets a second chance.
        let began = Instant::now();
        let leaders = self.leading(&asked).await;
        let has_timed_out = leaders.is_empty() && began.elapsed() >= self.connect.patience();
        if has_timed_out { self.leading(&asked).await } else { leaders }
    }

    /// Asks these nodes for their roles, and returns those that lead. Of several, one may not know yet that it was
    /// deposed.
    pub async fn leading(&self, nodes: &[usize]) -> Vec<usize> {
        if let Some(router) = self.traffic() {
            return Vec::from_iter(router.leader().filter(|leader| nodes.contains(leader)));
        }

        let leads = |node: usize| async move {
            let role = roles::roles(&[&self.nodes[node]], self.connect.as_ref()).await;
            (role == [Ok(Role::Leader)]).then_some(node)
        };
        let answers: FuturesUnordered<_> = nodes.iter().copied().map(leads).collect();
        let mut leaders = pin!(answers.filter_map(ready));
        let Some(first) = leaders.next().await else { return Vec::new() };

        // A node that does not answer must not delay a fault of the leader.
        let mut all: Vec<usize> = leaders.take_until(sleep(OTHER_LEADERS_TIMEOUT)).collect().await;
        all.push(first);
        all.sort_unstable();
        all
    }
}
