//! Counts changes of leader while they happen.
//!
//! Replicas of built-in protocols write them into their files of events; other nodes are asked for their role.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use grudge_clients::Role;
use grudge_linux::tasks;
use tokio::sync::watch;
use tokio::time::sleep;

use super::role_poll::Answers;
use super::tail::Tail;

/// Interval between two reads of the files.
pub(crate) const READ_INTERVAL: Duration = Duration::from_millis(20);
/// The beginning of the line that a new leader writes.
const LEADER_PREFIX: &str = "leading ";

/// Starts counting the changes of leader in these files of events, and goes on until the receiver is dropped.
pub(super) fn of_events(files: &[PathBuf]) -> watch::Receiver<u64> {
    let (count, receiver) = watch::channel(0);
    tasks::spawn(read(files.iter().cloned().map(Tail::at_its_end).collect(), count));
    receiver
}

/// Does the same for the answers of nodes. Each group of their indices has a leader of its own.
pub(super) fn of_answers(groups: Vec<Vec<usize>>, answers: watch::Receiver<Answers>) -> watch::Receiver<u64> {
    let (count, receiver) = watch::channel(0);
    tasks::spawn(follow(groups, answers, count));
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
async fn follow(groups: Vec<Vec<usize>>, mut answers: watch::Receiver<Answers>, count: watch::Sender<u64>) {
    let mut last_leaders: Vec<Option<BTreeSet<usize>>> = vec![None; groups.len()];
    loop {
        let latest = answers.borrow_and_update().clone();
        for (group, last) in groups.iter().zip(&mut last_leaders) {
            let leaders: BTreeSet<usize> =
                group.iter().copied().filter(|node| latest[*node] == Some(Ok(Role::Leader))).collect();

            // Between two leaders there is none. If the same node leads again afterwards, it does not count as new.
            if !leaders.is_empty() {
                let new = last.as_ref().map_or(0, |last| leaders.difference(last).count() as u64);
                if new > 0 {
                    count.send_modify(|count| *count += new);
                }
                *last = Some(leaders);
            }
        }

        tokio::select! {
            Ok(()) = answers.changed() => {}
            () = count.closed() => return,
        }
    }
}
