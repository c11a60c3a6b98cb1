//! Rows in which a service logs that a lock has expired. They are releases, but not those of the holder.

use std::collections::BTreeSet;

use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::{Event, Kind};

use crate::gate::Criterion;

/// Warns if a model lets only the holder of a lock release it, and the log has a client that releases without ever
/// asking for a lock.
pub(super) fn note(log: &OperationLog, criterion: &Criterion) -> Option<String> {
    let profile = criterion.profile();
    if !profile.uses_clients() || !profile.operations.contains(&"release") {
        return None;
    }

    let mut releasers = BTreeSet::new();
    let mut users = BTreeSet::new();
    let mut call = Event::empty();
    for op in log.ops() {
        log.fill(op, false, &mut call);

        if !call.f.eq_ignore_ascii_case("release") {
            users.insert(log.op(op).client);
        } else if log.op(op).outcome == Kind::Ok {
            releasers.insert(log.op(op).client);
        }
    }

    let client = *releasers.difference(&users).next()?;
    Some(format!(
        "warning: `{}` releases locks and never acquires one, but this model counts only the holder's own release; if \
         those rows are expiries, check with `--model mutex`",
        log.client_name(client)?
    ))
}
