//! Atomic commit: a transfer happens at all its participants or at none, and its client is told which.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `transfer` | `{"id": 7, "from": 0, "to": 1}` | |
//! | `audit` | | `{"accounts": [0, 3], "committed": [7], "aborted": [], "in-doubt": [9], "complete": true}` |
//!
//! An audit is a participant's report: the accounts that it owns, some of its decisions, and all transfers whose
//! decision it waits for. It is `complete` if the audits of these accounts have listed all decisions made until then.
//! Other operations are ignored. The check takes O(n log n).

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::shared_sort::SharedSort;
use grudge_checkers_history::{Operation, Outcome};
use serde::Deserialize;

use super::{WorkloadResult, WorkloadViolation, malformed};

pub(super) const PROFILE: Profile =
    Profile::of(&["transfer", "audit"]).passing_over(&["read", "read-local"]).using(OrderUse::Both).allowing_overlaps();

#[derive(Deserialize)]
struct CommitRequest {
    id: u64,
    from: u64,
    to: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Audit {
    accounts: Vec<u64>,
    committed: Vec<u64>,
    aborted: Vec<u64>,
    in_doubt: Vec<u64>,
    complete: bool,
}

/// The first operations that showed a transfer as committed and as aborted.
#[derive(Default)]
struct CommitEvidence<'h> {
    committed: Option<Operation<'h>>,
    aborted: Option<Operation<'h>>,
    /// The audits that list it as committed, by their places.
    committed_in: Vec<usize>,
}

/// A time in which a participant waited for the decision about a transfer, with its accounts locked.
#[derive(Clone, Copy, Debug)]
pub struct BlockingWindow<'h> {
    /// The transfer's id.
    pub transfer: u64,
    /// The first audit that had it in doubt.
    pub first: Operation<'h>,
    /// The last audit at the same node that had it in doubt.
    pub last: Operation<'h>,
}

impl BlockingWindow<'_> {
    /// Returns the time for which it certainly lasted, in nanoseconds.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.first.completion.map_or(0, |end| self.last.invoke.time.saturating_sub(end.time))
    }
}

/// Parses the audits that succeeded.
fn audits<'h>(operations: &[Operation<'h>]) -> impl Iterator<Item = Result<(Operation<'h>, Audit), String>> {
    let succeeded =
        operations.iter().filter(|operation| operation.f() == "audit" && operation.outcome() == Outcome::Ok);
    succeeded.filter_map(|operation| {
        let value = &operation.completion?.value;
        let audit = Audit::deserialize(value).map_err(|_| malformed(operation, "a participant's audit", value));
        Some(audit.map(|audit| (*operation, audit)))
    })
}

/// Returns the windows that the audits of a history show, the longest first.
#[must_use]
pub fn blocking_windows<'h>(operations: &[Operation<'h>]) -> Vec<BlockingWindow<'h>> {
    let mut windows = BTreeMap::new();
    for (last, audit) in audits(operations).flatten() {
        for transfer in audit.in_doubt {
            let opened = BlockingWindow { transfer, first: last, last };
            let window = windows.entry((transfer, last.node())).or_insert(opened);
            window.last = last;
        }
    }

    let mut windows: Vec<_> = windows.into_values().collect();
    windows.shared_sort_by_key(|window| std::cmp::Reverse(window.length()));
    windows
}

/// Names the party that an operation speaks for.
fn party(operation: &Operation<'_>) -> String {
    let name = if operation.f() == "audit" { operation.node().unwrap_or("a participant") } else { "its client" };
    format!("{name} ({})", operation.events())
}

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let audits: Vec<(Operation<'h>, Audit)> = audits(operations).collect::<Result<_, _>>()?;

    // Collect the decisions that participants have reported, and the last complete audit of each account.
    let mut evidence: BTreeMap<u64, CommitEvidence<'h>> = BTreeMap::new();
    let mut last_complete: BTreeMap<u64, &(Operation<'h>, Audit)> = BTreeMap::new();
    for (place, both @ (operation, audit)) in audits.iter().enumerate() {
        for id in &audit.committed {
            let known = evidence.entry(*id).or_default();
            known.committed.get_or_insert(*operation);
            known.committed_in.push(place);
        }

        for id in &audit.aborted {
            evidence.entry(*id).or_default().aborted.get_or_insert(*operation);
        }

        last_complete.extend(audit.accounts.iter().filter(|_| audit.complete).map(|account| (*account, both)));
    }

    let mut result = WorkloadResult::default();
    let mut ids = BTreeSet::new();
    for call in operations.iter().filter(|operation| operation.f() == "transfer") {
        let request = CommitRequest::deserialize(&call.invoke.value).ok().filter(|request| ids.insert(request.id));
        let CommitRequest { id, from, to } = request.ok_or_else(|| {
            malformed(call, "a transfer with `from`, `to` and an `id` of its own", &call.invoke.value)
        })?;
        result.checked += usize::from(evidence.contains_key(&id));

        // Every violation involves a commit, reported by a participant or to the client.
        let known = evidence.remove(&id).unwrap_or_default();
        let answered = |outcome| Some(*call).filter(|call| call.outcome() == outcome);
        let Some(committed) = known.committed.or(answered(Outcome::Ok)) else { continue };

        // A participant votes before the commit. So a complete audit that begins after the commit is known has to show
        // the transfer, as committed or as in doubt.
        let since = [Some(committed), answered(Outcome::Ok)].into_iter().flatten().filter_map(|it| it.ret).min();
        let forgotten = [from, to].into_iter().find_map(|account| {
            let (operation, audit) = last_complete.get(&account)?;
            let has_it = audit.in_doubt.contains(&id)
                || known.committed_in.iter().any(|place| audits[*place].1.accounts.contains(&account));
            (!has_it && since < Some(operation.call)).then_some((*operation, "unknown to", "forgotten commit"))
        });

        let aborted =
            known.aborted.or(answered(Outcome::Fail)).map(|aborted| (aborted, "aborted for", "commit beside an abort"));
        if let Some((other, how, detail)) = aborted.or(forgotten) {
            let reason = format!(
                "transfer {id} from account {from} to account {to} is committed for {}, and {how} {}",
                party(&committed),
                party(&other)
            );
            result.violation.get_or_insert(WorkloadViolation {
                name: ViolationName::Detail(detail),
                reason,
                shown: vec![*call, committed, other],
            });
        }
    }

    // The evidence that is left belongs to no call.
    if let Some((id, audit)) = evidence.iter().find_map(|(id, known)| Some((id, known.committed?))) {
        let reason = format!("transfer {id} is committed for {}, but no client has asked for it", party(&audit));
        result.violation.get_or_insert(WorkloadViolation {
            name: ViolationName::Detail("commit that nobody asked for"),
            reason,
            shown: vec![audit],
        });
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::{Event, History, Kind};
    use serde_json::json;

    use super::*;

    /// Records a transfer from account 0 to account 1, then an audit of each account that lists it under this name.
    fn history(outcome: Kind, lists: [&str; 2]) -> History {
        let mut calls = vec![("transfer", outcome, json!({ "id": 7, "from": 0, "to": 1 }))];
        for (account, list) in lists.into_iter().enumerate() {
            let mut audit = json!({ "accounts": [account], "committed": [], "aborted": [], "in-doubt": [] });
            audit[list] = json!([7]);
            audit["complete"] = json!(list != "next-page");
            calls.push(("audit", Kind::Ok, audit));
        }

        let events =
            calls.into_iter().flat_map(|(f, kind, value)| [(f, Kind::Invoke, value.clone()), (f, kind, value)]);
        (0..)
            .zip(events)
            .map(|(index, (f, kind, value))| Event {
                index,
                time: 10 * index,
                kind,
                f: f.to_owned(),
                value,
                ..Event::empty()
            })
            .collect()
    }

    fn violation(outcome: Kind, lists: [&str; 2]) -> Option<String> {
        let history = history(outcome, lists);
        judge(&history.operations().expect("it pairs")).expect("it is well formed").violation.map(|found| found.reason)
    }

    #[test]
    fn decisions_that_agree_or_are_open_are_atomic() {
        for (outcome, lists) in [
            (Kind::Ok, ["committed", "committed"]),
            (Kind::Ok, ["in-doubt", "next-page"]),
            (Kind::Info, ["committed", "in-doubt"]),
            (Kind::Fail, ["aborted", "nowhere"]),
        ] {
            assert_eq!(violation(outcome, lists), None, "{outcome} {lists:?}");
        }
    }

    #[test]
    fn each_kind_of_split_is_found() {
        for (outcome, lists, words) in [
            (Kind::Info, ["committed", "aborted"], "aborted for a participant"),
            (Kind::Ok, ["aborted", "aborted"], "committed for its client"),
            (Kind::Fail, ["committed", "committed"], "aborted for its client"),
            (Kind::Ok, ["nowhere", "committed"], "unknown to a participant"),
        ] {
            let reason = violation(outcome, lists).unwrap_or_default();
            assert!(reason.contains(words), "{outcome} {lists:?}: {reason}");
        }
    }

    #[test]
    fn a_window_lies_between_two_audits() {
        let history = history(Kind::Info, ["in-doubt", "in-doubt"]);
        let windows = blocking_windows(&history.operations().expect("it pairs"));
        assert_eq!(Vec::from_iter(windows.iter().map(|window| (window.transfer, window.length()))), [(7, 10)]);
    }
}
