//! Logs such as Kafka's: each key is one partition, and its messages have offsets.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `send`, `poll`, `txn` | steps: `["send", key, message]` and `["poll"]` | `["send", key, [offset, message]]` and `["poll", {key: [[offset, message], …]}]` |
//! | `assign`, `subscribe` | the keys that this process polls from now on | |
//!
//! Messages are unique per key. An offset of `null` is taken from another operation; offsets may have gaps. Violations
//! have the names of Jepsen's test, and the first of these is reported:
//!
//! - *G1a*: a message was polled that was never sent, or that a failed transaction had sent;
//! - *inconsistent-offsets*: two messages have the same offset;
//! - *duplicate*: a message has two offsets;
//! - *lost-write*: a message was sent and never polled, though a later one was;
//! - *precommitted-read*: a transaction polled a message that it had sent itself;
//! - *poll-skip*, *nonmonotonic-poll*: the next message that a process polled is not the next one of the log;
//! - *nonmonotonic-send*: a message has a smaller offset than one that was acknowledged before it was sent, or
//!   that the same operation had sent before;
//! - *unseen*: an acknowledged message was never polled, though a consumer polled until nothing came, and
//!   [messages had ceased](quiet) to arrive.
//!
//! Polls are compared across operations only if no process subscribes, since the system may then reassign partitions at
//! any time, and within an operation only if it has no `rebalance-log`. Transactions may interleave, and cycles of them
//! are not looked for. The check takes O(n log n).
//!
//! What an aborted transaction has polled is checked too, and has to be polled again. [`consumers`] says what a poll of
//! unknown outcome may have done.

mod consumers;
mod log;
mod missing;
mod order;
mod partitions;
mod position;
mod quiet;

use std::time::Duration;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::profile::{ObjectKind, OrderUse, Profile};
use grudge_checkers_history::Operation;

use self::consumers::Consumers;
use self::log::Logs;
use super::WorkloadResult;

pub(super) const PROFILE: Profile = Profile::of(&["send", "poll", "txn", "assign", "subscribe"])
    .on(ObjectKind::Logs)
    .passing_over(&["crash", "debug-topic-partitions"])
    .using(OrderUse::Both)
    .showing_all();

/// The rules that a log is held to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LogRules {
    /// Those of Jepsen, by which only the sends of one process have an order.
    Jepsen,
    /// Also an order of the sends of all processes.
    OrderedSends,
    /// Those of Grudge's workload `log`: polls from the beginning, and ordered sends, of which the last need not be
    /// polled. Its clients prove by a send that they have recovered, and its check of durability finds messages that
    /// are missing at the end.
    OwnWorkload,
}

pub(super) fn judge<'h>(
    operations: &[Operation<'h>],
    assumptions: &Assumptions,
    rules: LogRules,
) -> Result<WorkloadResult<'h>, String> {
    let logs = Logs::new(operations)?;
    let consumers = Consumers::follow(&logs, rules, assumptions);
    let violation = logs
        .misplaced()
        .or_else(|| missing::lost(&consumers))
        .or_else(|| order::precommitted(&logs))
        .or_else(|| consumers.out_of_order.clone())
        .or_else(|| order::sends(&logs, rules != LogRules::Jepsen));

    let result = WorkloadResult { checked: logs.polled(), violation, undecided: None };
    Ok(match rules {
        LogRules::OwnWorkload => result,
        _ => WorkloadResult {
            violation: result
                .violation
                .or_else(|| missing::unseen(&logs, &consumers, assumptions.quiet_time.unwrap_or(quiet::USUAL_TIME))),
            undecided: missing::doubt(&logs, &consumers),
            ..result
        },
    })
}

/// Returns true if the last polls of logs have brought nothing new for this time, so that what they lack is missing.
#[must_use]
pub fn have_messages_ceased(operations: &[Operation<'_>], time: Duration) -> bool {
    Logs::new(operations).is_ok_and(|logs| quiet::have_messages_ceased(&logs, time))
}
