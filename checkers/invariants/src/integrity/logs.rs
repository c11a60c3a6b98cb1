//! The content of logs, as the final polls have shown it.
//!
//! A poll returns only a part of a log. A process has read all its logs to their ends when it polls nothing.

use std::collections::BTreeMap;

use grudge_checkers_history::{Operation, Process};

use super::access::{Key, elements};
use super::durability::LastReads;
use super::unique::Content;

/// One log, as one process has polled it.
#[derive(Default)]
struct PolledLog<'h> {
    messages: Content<'h>,
    /// The last poll that found nothing, unless a message has come since.
    end: Option<Operation<'h>>,
}

/// Collects the logs that were polled to their ends, from successful operations.
pub(super) fn last_reads<'h>(finals: &[Operation<'h>]) -> LastReads<'h, Content<'h>> {
    let mut assigned: BTreeMap<Process, Vec<Key<'h>>> = BTreeMap::new();
    let mut logs: BTreeMap<(Process, Key<'h>), PolledLog<'h>> = BTreeMap::new();

    for operation in finals {
        let process = operation.session();
        if operation.f() == "assign" {
            assigned.insert(process, elements(&operation.invoke.value).iter().map(Key::of).collect());
        }

        let Some(poll) = operation.completion.filter(|_| operation.f() == "poll") else { continue };
        let mut is_empty = true;
        for (key, messages) in poll.value[0][1].as_object().into_iter().flatten() {
            for message in elements(messages) {
                let log = logs.entry((process, Key::of_text(key))).or_default();
                log.messages.insert(&message[1]);
                log.end = None;
                is_empty = false;
            }
        }

        for key in assigned.get(&process).into_iter().flatten().filter(|_| is_empty) {
            logs.entry((process, key.clone())).or_default().end = Some(*operation);
        }
    }

    let mut reads = LastReads::new();
    for ((_, key), PolledLog { messages, end }) in logs {
        if let Some(poll) = end {
            reads.add(key, poll, messages);
        }
    }
    reads
}
