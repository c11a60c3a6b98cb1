//! Requests for the roles of nodes.

use std::sync::Arc;
use std::time::Duration;

use grudge_clients::{Connect, Peer, Role, Target};
use grudge_linux::tasks::join_all;
use tokio::time::Instant;

use super::node::Node;
use super::platform;

/// The limits of the pause between two requests while a role is waited for.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// Waits before the next request for a role that has been waited for since `began`.
///
/// In a simulation, a request may cost the start of a program and waiting costs nothing, so the pauses grow there.
pub(crate) async fn pause(began: Instant) {
    let pause = if platform::current().skips_waits() { began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE) } else { MIN_PAUSE };
    tokio::time::sleep(pause).await;
}

/// Returns the target for a request to a node.
pub(crate) fn asked(node: &Node, timeout: Duration) -> Target {
    Target::new(&node.name, node.client_address, timeout)
}

/// Asks all these nodes for their roles at once.
pub(crate) async fn roles(nodes: &[&Node], connect: &dyn Connect) -> Vec<Result<Role, String>> {
    let limit = connect.patience();
    let peer = |node: &&Node| Peer { node: node.name.clone(), address: node.client_address };
    let cluster: &Arc<[Peer]> = &nodes.iter().map(peer).collect();

    join_all(nodes.iter().map(|node| async move {
        let target = Target { cluster: Arc::clone(cluster), ..asked(node, limit) };
        match tokio::time::timeout(limit, connect.role(&target)).await {
            Ok(answer) => answer,
            Err(_) => Err("timeout".to_owned()),
        }
    }))
    .await
}
