//! Counts changes of leader while they happen.
//!
//! Replicas of built-in protocols write them into their files of events; other nodes are asked for their role.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use grudge_linux::tasks;
use grudge_workloads::client::{Connect, Role};
use tokio::sync::watch;
use tokio::time::sleep;

use super::node::Node;
use super::roles;
use super::tail::Tail;

/// Interval between two reads of the files.
pub(crate) const READ_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between two requests for roles.
const ASK_INTERVAL: Duration = Duration::from_millis(250);
/// The beginning of the line that a new leader writes.
const LEADER_PREFIX: &str = "leading ";

/// Starts counting changes of leader, and goes on until the receiver is dropped. Each group has a leader of its own.
pub(crate) fn begin(groups: Vec<Vec<Node>>, events: Vec<PathBuf>, connect: Arc<dyn Connect>) -> watch::Receiver<u64> {
    let (count, receiver) = watch::channel(0);
    if events.is_empty() {
        for nodes in groups {
            tasks::spawn(ask(nodes, Arc::clone(&connect), count.clone()));
        }
    } else {
        let tails = events.into_iter().map(Tail::at_its_end).collect();
        tasks::spawn(read(tails, count));
    }

    receiver
}

/// Counts the events in which a replica announces that it leads.
async fn read(mut tails: Vec<Tail>, count: watch::Sender<u64>) {
    loop {
        let new_leaders: u64 = tails.iter_mut().map(count_leader_events).sum();
        if new_leaders > 0 {
            count.send_modify(|count| *count += new_leaders);
        }

        tokio::select! {
            () = sleep(READ_INTERVAL) => {}
            () = count.closed() => return,
        }
    }
}

fn count_leader_events(tail: &mut Tail) -> u64 {
    tail.new_lines().lines().filter(|line| line.starts_with(LEADER_PREFIX)).count() as u64
}

/// Counts the nodes that newly report to be the leader.
async fn ask(nodes: Vec<Node>, connect: Arc<dyn Connect>, count: watch::Sender<u64>) {
    let nodes: Vec<&Node> = nodes.iter().collect();
    let mut last: Option<BTreeSet<usize>> = None;

    loop {
        let roles = roles::roles(&nodes, connect.as_ref()).await;
        let leaders: BTreeSet<usize> =
            roles.iter().enumerate().filter(|(_, role)| **role == Ok(Role::Leader)).map(|(index, _)| index).collect();

        // Between two leaders there is none. If the same node leads again afterwards, it does not count as new.
        if !leaders.is_empty() {
            let new = last.as_ref().map_or(0, |last| leaders.difference(last).count() as u64);
            if new > 0 {
                count.send_modify(|count| *count += new);
            }
            last = Some(leaders);
        }

        tokio::select! {
            () = sleep(ASK_INTERVAL) => {}
            () = count.closed() => return,
        }
    }
}
