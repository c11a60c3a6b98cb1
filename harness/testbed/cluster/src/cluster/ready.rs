//! Readiness of a cluster: every node answers as leader or follower, and exactly one leads, unless roles cannot be
//! known.

use std::time::Duration;

use grudge_clients::{Asks, Connect, Exchange, Role, transcript};
use grudge_store::exchanges;
use tokio::time::Instant;

use super::node::{Crash, Node};
use super::roles::{pause, roles};
use super::start::title;
use super::tail::last_lines;
use super::{ClusterError, NodeObserver};

/// Waits until all nodes are ready, as long as none of them crashes.
pub async fn serving(observer: &NodeObserver, start_timeout: Duration) -> Result<(), ClusterError> {
    first_serving(observer, observer.nodes().len(), &*observer.connect, start_timeout).await
}

/// Waits until the first `count` nodes accept connections.
pub(super) async fn first_accepting(
    observer: &NodeObserver,
    count: usize,
    start_timeout: Duration,
) -> Result<(), ClusterError> {
    first_serving(observer, count, &Asks::default(), start_timeout).await
}

/// Fails if a node has crashed.
pub(super) fn no_crash(observer: &NodeObserver) -> Result<(), ClusterError> {
    let Some(Crash { node, status, code, mut log, last_words, .. }) = observer.crashes().into_iter().next() else {
        return Ok(());
    };

    // A long trace or shutdown may have pushed the reason out of the last lines.
    if let Some(words) = last_words.filter(|words| !log.iter().any(|line| line.contains(&words.line))) {
        log.splice(..0, [words.to_string(), "…".to_owned()]);
    }

    let index = observer.nodes().iter().position(|other| other.name == node);
    let roles = observer.roles.iter().filter(|role| index.is_some_and(|index| role.nodes.contains(&index)));
    let roles = Vec::from_iter(roles.map(|role| role.name.clone()));
    Err(ClusterError::Died { node: title(&node, &roles), status, code, log })
}

/// Waits until the first `count` nodes are ready.
pub(super) async fn first_serving(
    observer: &NodeObserver,
    count: usize,
    connect: &dyn Connect,
    start_timeout: Duration,
) -> Result<(), ClusterError> {
    let began = Instant::now();
    let nodes: Vec<&Node> = observer.nodes().iter().take(count).collect();

    loop {
        no_crash(observer)?;

        let roles = roles(&nodes, connect).await;
        let has_leaders = has_its_leaders(observer, &roles);
        let laggard = roles.iter().position(|role| !matches!(role, Ok(Role::Leader | Role::Follower | Role::Equal)));

        // In a system without roles, no node ever leads.
        let all_equal = roles.iter().all(|role| *role == Ok(Role::Equal));
        if laggard.is_none() && (has_leaders || all_equal) {
            return Ok(());
        }

        if began.elapsed() >= start_timeout {
            let answers = nodes.iter().zip(&roles);
            let answers = answers.map(|(node, role)| format!("{}: {}", node.name, describe_role(role, connect)));

            // If every node has a role, the number of leaders is wrong, and any log may show why.
            let first = laggard.unwrap_or(0);
            return Err(ClusterError::NotServing {
                patience: start_timeout,
                roles: answers.collect::<Vec<_>>().join(", "),
                node: nodes[first].name.clone(),
                exchanges: ask_once_more(observer, nodes[first], connect).await,
                log: last_lines(&observer.logs[first], &observer.mask),
            });
        }

        pause(began).await;
    }
}

/// Asks one node for its role, and returns the lines of the last request and its answer, without secrets.
async fn ask_once_more(observer: &NodeObserver, node: &Node, connect: &dyn Connect) -> Vec<String> {
    let (_, mut asked) = transcript::record(roles(&[node], connect)).await;
    let Some(Exchange { request, answer }) = asked.pop() else { return Vec::new() };

    // A secret may have several lines, so it is masked before they are marked.
    let mask = |text: String| observer.mask.apply(&text);
    let last = exchanges::transcript(&[Exchange { request: mask(request), answer: answer.map(mask) }]);
    last.lines().map(str::to_owned).collect()
}

/// Returns true if exactly one of the first nodes leads, which have these roles; with groups, one of each group.
fn has_its_leaders(observer: &NodeObserver, roles: &[Result<Role, String>]) -> bool {
    let mut groups: Vec<Vec<usize>> =
        observer.roles.iter().filter(|role| role.is_group).map(|role| role.nodes.clone()).collect();
    if groups.is_empty() {
        groups.push((0..roles.len()).collect());
    }

    groups.iter().all(|group| {
        let started: Vec<_> = group.iter().filter_map(|node| roles.get(*node)).collect();
        started.is_empty() || started.iter().filter(|role| ***role == Ok(Role::Leader)).count() == 1
    })
}

/// Describes a node's answer to the request for its role.
fn describe_role(answer: &Result<Role, String>, connect: &dyn Connect) -> String {
    match answer {
        Ok(Role::Equal) => "ready".to_owned(),
        Ok(Role::Looking) => "neither leader nor follower".to_owned(),
        Ok(role) => format!("{role:?}").to_lowercase(),
        Err(error) if error == "timeout" => format!("no answer within {:?}", connect.patience()),
        Err(error) => error.clone(),
    }
}
