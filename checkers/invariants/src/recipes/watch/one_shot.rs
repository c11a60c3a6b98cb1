//! Watches that fire once and carry no data, as those of ZooKeeper do. Its programmer's guide promises that a client
//! gets events in the order of the updates, and each before any answer that shows its update or a later one.
//!
//! The value of a `watch` is a list of what happened on the connection, in order:
//!
//! | step | meaning |
//! |---|---|
//! | `{"resume": [8, 41]}` | a new connection watches 8 keys as of zxid 41 |
//! | `{"event": 3}` | the watch of key 3 has fired |
//! | `{"read": [3, 44]}` | key 3 was last changed at zxid 44, and is watched again |

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_history::Operation;
use serde::Deserialize;

use super::guarantee::WatchGuarantee::{Atomic, Ordered, Reliable, Resumable, Unique};
use super::guarantee::{BrokenGuarantees, WatchedWrite};
use crate::recipes::outcome::answer;

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum TraceStep {
    Resume(u8, i64),
    Event(u64),
    Read(u64, i64),
}

#[derive(Clone, Copy)]
struct ArmedWatch<'h> {
    /// The zxid after which a change fires it.
    since: i64,
    resumed: bool,
    /// The first acknowledged write that fires it.
    due: Option<DueWrite<'h>>,
}

#[derive(Clone, Copy)]
struct DueWrite<'h> {
    zxid: i64,
    operation: Operation<'h>,
}

/// Replays the trace of each client, and returns the number of events.
pub(super) fn check<'h>(
    writes: &[WatchedWrite<'h>],
    polls: &[Operation<'h>],
    broken: &mut BrokenGuarantees,
) -> Result<usize, String> {
    let changes = writes.iter().flat_map(|write| write.changes.iter().map(move |(key, _)| (*key, write)));
    let known: BTreeMap<_, _> =
        changes.clone().filter_map(|(key, write)| Some(((key, write.revision?), write.operation))).collect();
    let doubtful: BTreeSet<_> = changes.filter(|(_, write)| write.revision.is_none()).map(|(key, _)| key).collect();

    let arm = |key, since: i64, resumed| {
        let next = known.range((key, since.saturating_add(1))..=(key, i64::MAX)).next();
        let due = next.map(|((_, zxid), write)| DueWrite { zxid: *zxid, operation: *write });
        (key, ArmedWatch { since, resumed, due })
    };

    let mut clients = BTreeMap::<_, BTreeMap<u64, ArmedWatch<'h>>>::new();
    let mut events = 0;
    for &poll in polls {
        let armed = clients.entry(poll.session()).or_default();
        for step in answer::<Vec<TraceStep>>(&poll)?.unwrap_or_default() {
            match step {
                // A new connection replaces all watches of the old one.
                TraceStep::Resume(keys, zxid) => *armed = (0..keys.into()).map(|key| arm(key, zxid, true)).collect(),

                // A watch fires once, and not after the watch of a later change.
                TraceStep::Event(key) => {
                    events += 1;
                    let Some(watch) = armed.remove(&key) else {
                        broken.add(Unique, poll, None, format!("got a second event for one watch of key {key}"));
                        continue;
                    };

                    // Missed events come in the order of their keys, and a write of unknown outcome may be the cause.
                    let cause = watch.due.filter(|_| !watch.resumed && !doubtful.contains(&key));
                    if let Some((other, due)) = cause.and_then(|cause| overdue(armed, cause.zxid - 1)) {
                        let words =
                            format!("got the event of key {key} before that of an earlier change of key {other}");
                        broken.add(Ordered, poll, Some(due.operation), words);
                    }
                }

                // A client gets an event before any answer that shows its change or a later one.
                TraceStep::Read(key, zxid) => {
                    if let Some(watch) = armed.remove(&key).filter(|watch| watch.since < zxid) {
                        let guarantee = if watch.resumed { Resumable } else { Reliable };
                        let words = format!("read the change of key {key} at zxid {zxid} without an event before");
                        broken.add(guarantee, poll, watch.due.map(|due| due.operation), words);
                    } else if let Some((other, due)) = overdue(armed, zxid) {
                        // Changes with the same zxid belong to one write, of which the client has seen only a part.
                        let guarantee = if due.zxid == zxid { Atomic } else { Ordered };
                        let words = format!(
                            "read zxid {zxid} before it got the event of key {other}, which changed at {}",
                            due.zxid
                        );
                        broken.add(guarantee, poll, Some(due.operation), words);
                    }

                    armed.extend([arm(key, zxid, false)]);
                }
            }
        }
    }

    Ok(events)
}

/// Finds a key whose watch has not fired although it has changed up to this zxid, with that change.
fn overdue<'h>(armed: &BTreeMap<u64, ArmedWatch<'h>>, zxid: i64) -> Option<(u64, DueWrite<'h>)> {
    armed.iter().find_map(|(key, watch)| {
        let due = watch.due.filter(|due| due.zxid <= zxid)?;
        Some((*key, due))
    })
}
