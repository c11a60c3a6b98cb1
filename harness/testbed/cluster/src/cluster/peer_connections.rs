//! Waits until a node has a new TCP connection with another node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures::FutureExt;
use futures::future::select_all;
use grudge_linux::simulation::{Subscription, Topic};
use tokio::time::sleep;

use super::{Countdown, NodeCondition, NodeEventKind, SharedState, platform};

/// Interval between two reads of the nodes' tables of connections.
const READ_INTERVAL: Duration = Duration::from_millis(20);
/// The state `TCP_ESTABLISHED`, as the tables write it.
const ESTABLISHED: &str = "01";

/// Waits until the condition is met, and returns the node's name; forever if the cluster ends first.
pub async fn wait(cluster: SharedState, condition: NodeCondition) -> String {
    let countdown = Countdown::new(condition);
    let names = cluster.lock().await.map(|state| state.names()).unwrap_or_default();
    let mut subscriptions = Vec::new();

    for (node, name) in names.into_iter().enumerate() {
        if countdown.concerns(&name)
            && let Some(subscription) = platform::current().subscribe(Topic::Connections(node))
        {
            subscriptions.push((name, subscription));
        }
    }

    if subscriptions.is_empty() {
        return poll_tables(cluster, countdown).await;
    }
    await_reports(&subscriptions, countdown).await
}

/// Finds new connections by comparing the kernel's tables.
async fn poll_tables(cluster: SharedState, mut countdown: Countdown) -> String {
    let mut known: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();

    loop {
        let Ok(state) = cluster.lock().await else { return std::future::pending().await };
        let nodes: Vec<_> = state.processes.iter().map(|process| (process.node.clone(), process.pid())).collect();
        drop(state);

        for (node, pid) in &nodes {
            if !countdown.concerns(&node.name) {
                continue;
            }

            let is_peer = |address| address != node.address && nodes.iter().any(|(peer, _)| peer.address == address);

            // A node that is down has no tables, and so no connections.
            let tables = ["tcp", "tcp6"].map(|table| std::fs::read_to_string(format!("/proc/{pid}/net/{table}")));
            let rows = tables.iter().flatten().flat_map(|table| table.lines());
            let open: BTreeSet<String> = rows.filter_map(|row| connection(row, is_peer)).collect();

            let new = known.get(&node.name).map_or(0, |before| open.difference(before).count());
            for _ in 0..new {
                if countdown.count(&node.name, &NodeEventKind::Connected) {
                    return node.name.clone();
                }
            }
            known.insert(node.name.clone(), open);
        }

        sleep(READ_INTERVAL).await;
    }
}

/// Counts the connections that the platform reports for the nodes with these names.
async fn await_reports(subscriptions: &[(String, Subscription)], mut countdown: Countdown) -> String {
    loop {
        let waits = subscriptions.iter().map(|(_, subscription)| subscription.next().boxed());
        let (Ok(new), index, _) = select_all(waits).await else { break };

        let name = &subscriptions[index].0;
        if (0..new).any(|_| countdown.count(name, &NodeEventKind::Connected)) {
            return name.clone();
        }
    }
    std::future::pending().await
}

/// Returns both ends of a row of `/proc/net/tcp` or `tcp6`, if it is an established connection with a peer.
fn connection(row: &str, is_peer: impl Fn(IpAddr) -> bool) -> Option<String> {
    let mut fields = row.split_whitespace().skip(1);
    let local = fields.next()?;
    let remote = fields.next()?;
    let state = fields.next()?;

    // An IPv4 address is one word in the machine's byte order; on an IPv6 socket it is the last of four.
    let (address, _port) = remote.split_once(':')?;
    let word = u32::from_str_radix(address.get(address.len().checked_sub(8)?..)?, 16).ok()?;
    let address = IpAddr::V4(Ipv4Addr::from(word.to_ne_bytes()));

    (state == ESTABLISHED && is_peer(address)).then(|| format!("{local} {remote}"))
}
