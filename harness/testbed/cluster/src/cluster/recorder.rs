//! Records roles, failpoints and log lines of the nodes while a run goes on. Each gets the time at which it was
//! noticed.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use grudge_clients::Role;
use grudge_nodes_core::runtime::events;
use grudge_store::lanes::{LaneEvent, LaneKind, LaneWriter};
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::file_writes::FileWrites;
use super::last_words::is_alarming;
use super::role_poll::Answers;
use super::tail::Tail;
use super::{NodeEvent, NodeEventKind, NodeObserver};

/// Interval between two reads of the nodes' files.
const READ_INTERVAL: Duration = Duration::from_millis(100);
/// The least pause after a read, as a multiple of the time that the read has taken.
const IDLE_FACTOR: u32 = 9;
/// The largest number of log lines that are taken from one node at one read.
const MAX_LINES: usize = 8;
/// The largest number of errors that are taken beyond these.
const MAX_FURTHER_ERRORS: usize = 3;
/// The number of further lines that are searched for them, so that a flood of lines costs little.
const MAX_SEARCHED_LINES: usize = 40;

/// The present state of a cluster and its machine.
#[derive(Clone, Debug, Default)]
pub struct LiveState {
    /// The nodes whose last known role is that of the leader.
    pub leaders: BTreeSet<String>,
    /// The longest time by which a read was late, because the machine was overloaded or stood still.
    pub longest_stall: Duration,
}

/// Records the nodes' lanes in the file at `path`, until the future is dropped.
pub async fn record(
    observer: &NodeObserver,
    path: &Path,
    start: Instant,
    live: watch::Sender<LiveState>,
) -> Result<Infallible> {
    let names = observer.names();

    let logs = observer.logs.iter().cloned().map(Tail::at_its_end).collect();
    let mut lanes = Lanes { file: LaneWriter::create(path)?, logs, observer, start };

    // Events are read from their beginning, since they have the roles that the nodes took before the run.
    let mut event_files: Vec<_> = observer.events.iter().cloned().map(Tail::from_its_start).collect();

    let writes = FileWrites::to(observer.logs.iter().chain(&observer.events).cloned());
    let mut ticks = interval(READ_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    // Nodes that write events need not be asked.
    let mut poll = observer.events.is_empty().then(|| observer.follow_roles());
    poll.iter_mut().for_each(watch::Receiver::mark_changed);
    let mut last_roles = BTreeMap::new();

    loop {
        let unread = writes.await_unread(lanes.logs.iter().chain(&event_files));
        let mut new = Vec::new();
        tokio::select! {
            delay = next_read(&mut ticks, unread) => {
                live.send_modify(|live| live.longest_stall = live.longest_stall.max(delay));

                let now = start.elapsed();
                new.extend(event_files.iter_mut().zip(&names).flat_map(|(tail, node)| replica_events(tail, now, node)));
                new.extend(lanes.new_log_lines());

                // The runner shares this task, so a flood of lines must leave it most of the time.
                let busy = start.elapsed() - now;
                if busy * IDLE_FACTOR > READ_INTERVAL {
                    ticks.reset_after(busy * IDLE_FACTOR);
                }
            }

            Some(roles) = next_roles(&mut poll) => {
                for (node, role) in names.iter().zip(roles) {
                    let has_changed = last_roles.insert(node, role.clone()).as_ref() != Some(&role);
                    if has_changed && let Some(role) = role {
                        new.extend(row(start.elapsed(), node, role));
                    }
                }
            }
        }

        for role in new.iter().filter(|event| event.kind.is_role()) {
            live.send_if_modified(|live| match role.kind {
                LaneKind::Leader => live.leaders.insert(role.node.clone()),
                _ => live.leaders.remove(&role.node),
            });
        }

        lanes.file.append(new)?;
    }
}

/// Waits for the next tick, and then for `unread` lines if writes are reported. Returns how late the tick was.
async fn next_read(ticks: &mut Interval, unread: impl Future<Output = bool>) -> Duration {
    let delay = ticks.tick().await.elapsed();
    if unread.await {
        ticks.reset();
    }
    delay
}

/// The file of the lanes, and the logs that are copied to it.
struct Lanes<'o> {
    file: LaneWriter,
    logs: Vec<Tail>,
    observer: &'o NodeObserver,
    start: Instant,
}

impl Lanes<'_> {
    fn new_log_lines(&mut self) -> Vec<LaneEvent> {
        let now = self.start.elapsed();
        let mask = &self.observer.mask;
        let logs = self.logs.iter_mut().zip(self.observer.names());
        logs.flat_map(|(tail, node)| log_lines(&mask.apply(&tail.new_lines()), now, &node)).collect()
    }
}

/// A crash ends the run at once, and its lines are the most telling of all.
impl Drop for Lanes<'_> {
    fn drop(&mut self) {
        let lines = self.new_log_lines();
        if let Err(error) = self.file.append(lines) {
            tracing::warn!("{error:#}");
        }
    }
}

/// Waits for new answers to the question for the nodes' roles, and returns what each shows. Without a poll, none come.
async fn next_roles(poll: &mut Option<watch::Receiver<Answers>>) -> Option<Vec<Option<NodeEventKind>>> {
    let answers = poll.as_mut()?;
    answers.changed().await.ok()?;

    let kind = |answer: &Result<Role, String>| match answer {
        Ok(role) => NodeEventKind::of_answer(*role),
        Err(_) => Some(NodeEventKind::Unreachable),
    };
    Some(answers.borrow_and_update().iter().map(|answer| answer.as_ref().and_then(kind)).collect())
}

/// Returns the row of an event that was noticed at this time of the run.
fn row(now: Duration, node: &str, kind: NodeEventKind) -> Option<LaneEvent> {
    NodeEvent::new(now, node, kind).lane(Duration::ZERO)
}

fn replica_events(tail: &mut Tail, now: Duration, node: &str) -> Vec<LaneEvent> {
    // Some failpoints are reached with every write, so each is recorded once a read.
    let mut reached = BTreeSet::new();
    let lines = tail.new_lines();
    let events = lines.lines().filter_map(|line| NodeEvent::of_replica(now, node, &events::event_in(line)?));
    let rows = events.filter_map(|event| event.lane(Duration::ZERO));
    rows.filter(|row| row.kind.is_role() || reached.insert(row.text.clone())).collect()
}

fn log_lines(text: &str, now: Duration, node: &str) -> Vec<LaneEvent> {
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let logged = |line: &str| row(now, node, NodeEventKind::Logged(line.to_owned()));
    let mut rows: Vec<LaneEvent> = lines.by_ref().take(MAX_LINES).filter_map(logged).collect();

    // The error of a restart would otherwise be lost behind its banner.
    let errors = lines.clone().take(MAX_SEARCHED_LINES).filter(|line| is_alarming(line)).take(MAX_FURTHER_ERRORS);
    let errors: Vec<LaneEvent> = errors.filter_map(logged).collect();
    let more = lines.count() - errors.len();
    rows.extend(errors);

    if more > 0 {
        rows.push(LaneEvent::omission(now, node, more));
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_kept_behind_many_other_lines() {
        let log = format!("{}[WRN] cannot decrypt\nready\n", "banner\n".repeat(20));
        let rows = log_lines(&log, Duration::ZERO, "n1");
        assert_eq!(rows[MAX_LINES].text, "[WRN] cannot decrypt");
        assert_eq!(rows[MAX_LINES + 1..], [LaneEvent::omission(Duration::ZERO, "n1", 13)]);
    }
}
