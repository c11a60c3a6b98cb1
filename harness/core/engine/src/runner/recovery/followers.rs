//! Followers that refuse requests by design. Their workers never finish, although the system may well have recovered.

use std::collections::BTreeSet;

use grudge_checkers::history::{Event, Kind, Process};
use grudge_testbed::console::names::listed;
use grudge_workloads::operation::ErrorKind;

use super::{UnrecoveredWorker, refusal};

/// Returns the reason why these workers prove nothing, if only one node serves, as before any fault had an effect.
pub(super) fn excuse(events: &[Event], unrecovered: &[UnrecoveredWorker], workers: usize) -> Option<String> {
    // A node whose answers the client cannot read does serve.
    let is_served =
        |worker: &UnrecoveredWorker| worker.errors.last().is_some_and(|last| last.kind == ErrorKind::Unreadable);
    let unrecovered = &Vec::from_iter(unrecovered.iter().filter(|worker| !is_served(worker)).cloned());

    // A follower gives an answer. A node that cannot be reached, or that hangs, has no such excuse.
    let error = refusal::persisting_error(unrecovered).filter(|call| call.kind == ErrorKind::Refused)?.error.as_str();
    let has_error = |event: &&Event| event.kind != Kind::Invoke && event.error.as_deref() == Some(error);
    let f = &events.iter().rfind(has_error)?.f;

    let is_refused = |worker: &UnrecoveredWorker| worker.errors.last().is_some_and(|last| last.error == error);
    if unrecovered.len() == workers || !unrecovered.iter().all(is_refused) {
        return None;
    }

    // Under little load, the leader may have served only other operations before the first fault.
    let of_same_kind = only_server(events, error, &|event| event.f == *f);
    let served = if of_same_kind.is_some() { format!("`{f}`") } else { "requests".to_owned() };
    let Division { leader, refusing } = of_same_kind.or_else(|| only_server(events, error, &|_| true))?;

    Some(format!(
        "recovery was not checked, since followers seem to refuse requests: from the beginning, only {leader} served \
         {served}, and {} answered {error}\n  The client has to look for the leader. With `[http]`, list that answer \
         under `not-leader`.",
        listed(&refusing)
    ))
}

/// One node that serves, and others that refuse.
struct Division<'e> {
    leader: &'e str,
    refusing: Vec<&'e str>,
}

/// Returns the one node that has served some operations while others answered with an error, if there is one.
fn only_server<'e>(events: &'e [Event], error: &str, is_meant: &dyn Fn(&Event) -> bool) -> Option<Division<'e>> {
    let is_of_nemesis = |event: &Event| event.process == Process::Nemesis;
    let is_success = |event: &Event| event.kind == Kind::Ok && !is_of_nemesis(event) && is_meant(event);

    // Nothing changes between the first success and the next step of the nemesis.
    let from_first_success = events.iter().skip_while(|event| !is_success(event));
    let steady = from_first_success.take_while(|event| !is_of_nemesis(event)).filter(|event| is_meant(event));

    let serving = nodes(steady.clone().filter(|event| event.kind == Kind::Ok));
    let refusing = nodes(steady.filter(|event| event.kind != Kind::Invoke && event.error.as_deref() == Some(error)));
    let [leader] = serving[..] else { return None };

    (!refusing.is_empty() && !refusing.contains(&leader)).then_some(Division { leader, refusing })
}

fn nodes<'e>(events: impl Iterator<Item = &'e Event>) -> Vec<&'e str> {
    Vec::from_iter(BTreeSet::from_iter(events.filter_map(|event| event.node.as_deref())))
}

#[cfg(test)]
mod tests {
    use grudge_workloads::generator::Worker;

    use super::*;
    use crate::runner::failed_call::FailedCall;

    /// Judges writes at nodes, which succeed (`n1`) or are refused (`!n1`), reads at n3, and faults. Of three
    /// workers, so many are refused in the end.
    fn is_excused(steps: &str, refused: usize) -> bool {
        let write = |kind, node: &str| Event {
            process: Process::Client(0),
            kind,
            f: "write".to_owned(),
            node: Some(node.to_owned()),
            ..Event::empty()
        };
        let event = |step: &str| match step.strip_prefix('!') {
            Some(node) => Event { error: Some("http-421".to_owned()), ..write(Kind::Fail, node) },
            None if step == "fault" => Event { process: Process::Nemesis, ..Event::empty() },
            None if step == "read" => Event { f: "read".to_owned(), ..write(Kind::Ok, "n3") },
            None => write(Kind::Ok, step),
        };
        let worker = |number| UnrecoveredWorker {
            worker: Worker(number),
            process: number as u64,
            node: format!("n{}", number + 1),
            errors: vec![FailedCall { f: "write", error: "http-421".to_owned(), kind: ErrorKind::Refused }],
            said: None,
        };

        excuse(&Vec::from_iter(steps.split(' ').map(event)), &Vec::from_iter((0..refused).map(worker)), 3).is_some()
    }

    #[test]
    fn followers_that_have_always_refused_are_excused_whoever_leads_in_the_end() {
        assert!(is_excused("n3 !n1 !n2 n3", 2));
        assert!(is_excused("!n1 n1 !n2 !n3 fault !n1 n3 !n2", 2));
    }

    #[test]
    fn followers_are_excused_although_their_leader_has_served_only_other_operations() {
        assert!(is_excused("read !n1 !n2 fault !n1 !n2", 2));
    }

    #[test]
    fn a_cluster_without_a_leader_is_not_excused() {
        assert!(!is_excused("n3 !n1 !n2 fault !n1 !n2 !n3", 3));
    }

    #[test]
    fn followers_that_have_stopped_to_forward_are_not_excused() {
        assert!(!is_excused("n1 n2 n3 fault !n1 !n2 n3", 2));
        assert!(!is_excused("n3 fault !n1 !n2 n3", 2));
    }
}
