//! Rows in which a service logs that a lock has expired. They are releases, but not those of the holder.

use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::OpId;
use grudge_checkers_history::{Action, Kind};
use grudge_checkers_linearizability::model::Named;

use crate::checker::Checker;
use crate::gate::Criterion;

/// Warns if a model lets only the holder of a lock release it, and a counterexample shows a release by a client that
/// does nothing else in the whole log.
pub(super) fn note(log: &OperationLog, criterion: &Criterion, shown: &[OpId]) -> Option<String> {
    if !criterion.profile().uses_clients() {
        return None;
    }

    let is_release = |op: OpId| log.action(op) == Some(Action::Release);
    let only_releases = |client| log.ops().filter(|op| log.op(*op).client == client).all(is_release);

    let releases = shown.iter().filter(|op| is_release(**op) && log.op(**op).outcome == Kind::Ok);
    let service = releases.map(|op| log.op(*op).client).find(|client| only_releases(*client))?;

    // Only this model has a twin that lets anyone release.
    let is_owned_mutex = criterion.checker() == Some(Checker::Linearizable(Named::OwnedMutex));
    let remedy = if is_owned_mutex {
        "check with `--model mutex`"
    } else {
        "give each the name of the client whose lock has expired"
    };
    Some(format!(
        "warning: `{}` releases locks and never acquires one, but this model counts only the holder's own release; if \
         those rows are expiries, {remedy}",
        log.client_name(service)?
    ))
}
