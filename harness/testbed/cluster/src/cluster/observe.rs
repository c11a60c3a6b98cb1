//! Waits until a node meets a condition, which its log, its role or its messages show.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use grudge_clients::{Connect, Role};
use grudge_router::{MessageEvent, Router};
use tokio::time::sleep;

use super::file_writes::FileWrites;
use super::node::Node;
use super::tail::Tail;
use super::{Countdown, NodeCondition, NodeEventKind, Observation, platform, roles};

/// Interval between two reads of the logs.
const READ_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between two requests for roles. A trigger must act sooner than the poll that follows them during a run.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until one of these nodes, given with their logs, meets the condition, and returns its name.
pub(crate) fn wait_for_condition(
    condition: NodeCondition,
    nodes: impl Iterator<Item = (Node, PathBuf)>,
    connect: Arc<dyn Connect>,
) -> BoxFuture<'static, String> {
    let countdown = Countdown::new(condition);
    let nodes = nodes.filter(|(node, _)| countdown.concerns(&node.name));

    match countdown.observation() {
        Observation::Log(_) => {
            let (names, paths): (Vec<String>, Vec<PathBuf>) = nodes.map(|(node, path)| (node.name, path)).unzip();
            let writes = FileWrites::to(paths.clone());

            let logs = names.into_iter().zip(paths.into_iter().map(Tail::at_its_end)).collect();
            Box::pin(wait_for_log_line(countdown, logs, writes))
        }
        Observation::Role(_) => {
            let nodes = nodes.map(|(node, _)| node).collect();
            Box::pin(wait_for_role(countdown, nodes, connect))
        }
        // Their backends wait for these, and the others refuse them before the run.
        Observation::Connection | Observation::Sent(_) | Observation::Received(_) => Box::pin(std::future::pending()),
        // Only the writer of the history sees these.
        Observation::Operation(..) => Box::pin(std::future::pending()),
    }
}

/// Waits until one of the nodes with these names sends or gets a message that meets the condition, and returns its name.
pub(crate) fn wait_for_message(
    condition: NodeCondition,
    names: Vec<String>,
    router: &Router,
) -> BoxFuture<'static, String> {
    let mut countdown = Countdown::new(condition);
    let watched = names.clone();

    let met = router.wait_for(Box::new(move |node, event, kind| {
        let event = match event {
            MessageEvent::Sent => NodeEventKind::Sent(kind.to_owned()),
            MessageEvent::Received => NodeEventKind::Received(kind.to_owned()),
        };
        countdown.count(&watched[node], &event)
    }));

    Box::pin(async move {
        match met.await {
            Ok(node) => names[node].clone(),
            // The router has ended with its run.
            Err(_) => std::future::pending().await,
        }
    })
}

/// Reads the logs again after each of the `writes` of a simulated world, and otherwise at intervals.
async fn wait_for_log_line(mut countdown: Countdown, mut logs: Vec<(String, Tail)>, writes: FileWrites) -> String {
    loop {
        for (name, log) in &mut logs {
            for line in log.new_lines().lines() {
                if countdown.count(name, &NodeEventKind::Logged(line.to_owned())) {
                    return name.clone();
                }
            }
        }

        if !writes.await_unread(logs.iter().map(|(_, log)| log)).await {
            sleep(READ_INTERVAL).await;
        }
    }
}

async fn wait_for_role(mut countdown: Countdown, nodes: Vec<Node>, connect: Arc<dyn Connect>) -> String {
    let nodes: Vec<&Node> = nodes.iter().collect();

    // The first role of a node is no change. A node that does not answer keeps its last role.
    let mut last_roles: Vec<Option<Role>> = vec![None; nodes.len()];
    // Any role is new for a node whose port was closed, since it has started again.
    let mut has_been_down = vec![false; nodes.len()];

    loop {
        let answers = roles::roles(&nodes, connect.as_ref()).await;
        for (index, ((node, last_role), answer)) in nodes.iter().zip(&mut last_roles).zip(answers).enumerate() {
            let Ok(role) = answer else {
                has_been_down[index] = has_been_down[index] || is_closed(node).await;
                continue;
            };

            let is_new = std::mem::take(&mut has_been_down[index]) || last_role.is_some_and(|last| last != role);
            if is_new
                && let Some(event) = NodeEventKind::of_answer(role)
                && countdown.count(&node.name, &event)
            {
                return node.name.clone();
            }

            *last_role = Some(role);
        }

        sleep(ASK_INTERVAL).await;
    }
}

/// Returns true if nothing listens at the client port of a node. The error of a client would not tell: each has its
/// own words for that, and a server may use the same for a request that it turns down.
async fn is_closed(node: &Node) -> bool {
    let Some(address) = node.listener() else { return false };
    platform::current().refuses(address, ASK_INTERVAL).await
}
