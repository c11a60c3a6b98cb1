//! Compares the answers of the services Lock and Election with the model's keys.

use super::call::{Call, Ending};
use super::findings::{Anomaly, Finding, shown};
use super::{Evidence, Known};
use crate::etcd::json::compact;
use crate::etcd::model::Keys;
use crate::etcd::waiters;
use crate::etcd::{Answer, Candidacy, Pair, Proclamation, QueueRequest, Refusal, Reply, Request, Turn};

pub(super) fn check<'c>(call: &'c Call<'c>, known: Known<'c>, evidence: &mut Evidence<'c>) {
    let Request::Queue(request) = &call.request else { return };
    let during = known.real_time.window(call).and_then(|window| known.timeline.throughout(window));

    let finding = match (request, &call.ending) {
        (_, Ending::Failed | Ending::Indeterminate) => None,
        (_, Ending::Refused(refusal)) => {
            let is_wrong = during.is_some_and(|during| !during.iter().any(|keys| is_refused(request, *refusal, keys)));
            let expected = "the model has no reason for that at any revision during the call";
            is_wrong.then(|| Finding::new(Anomaly::WrongRefusal, call, expected))
        }

        // The header of etcd's answer is that of the moment at which the waiter has joined the queue.
        (QueueRequest::Lock(candidacy) | QueueRequest::Campaign(candidacy), Ending::Answered(answer)) => {
            evidence.leases.note_use(candidacy.lease, call);
            during.and_then(|during| wrong_turn(candidacy, answer, &during, call))
        }

        (_, Ending::Answered(answer)) => {
            let Some(state) = known.timeline.at(answer.revision) else {
                return evidence.findings.cannot_judge(answer.revision);
            };
            let expected = mistake(request, answer, &state.keys);
            expected.map(|expected| Finding::new(Anomaly::WrongAnswer, call, expected).beside(state.source))
        }
    };

    finding.into_iter().for_each(|finding| evidence.findings.add(finding));
}

fn is_refused(request: &QueueRequest, refusal: Refusal, keys: &Keys) -> bool {
    match (request, refusal) {
        (QueueRequest::Proclaim(proclamation), Refusal::NotLeader) => held(&proclamation.leader, keys).is_none(),
        (QueueRequest::Leader(name), Refusal::NoLeader) => first_waiter(name, keys).is_none(),
        _ => false,
    }
}

/// Says how the keys at the revision of an answer contradict it.
fn mistake(request: &QueueRequest, answer: &Answer, keys: &Keys) -> Option<String> {
    let has = |pair: Option<&Pair>| format!("the model has {} by then", shown(&compact(&pair)));

    match request {
        QueueRequest::Unlock(key) => keys.get(key).map(|pair| has(Some(pair))),
        QueueRequest::Resign(leader) => held(leader, keys).map(|pair| has(Some(pair))),
        QueueRequest::Proclaim(Proclamation { leader, value }) => {
            let is_done =
                held(leader, keys).is_some_and(|pair| pair.value == *value && pair.modified == answer.revision);
            (!is_done).then(|| has(keys.get(&leader.key)))
        }
        QueueRequest::Leader(name) => {
            let first = first_waiter(name, keys);
            (!matches!(&answer.reply, Reply::Leader(pair) if Some(pair) == first)).then(|| has(first))
        }
        QueueRequest::Lock(_) | QueueRequest::Campaign(_) => None,
    }
}

/// Checks that a waiter had its key, and that all older keys had gone. etcd does not look whether its own is still there.
fn wrong_turn<'c>(candidacy: &Candidacy, answer: &Answer, during: &[&Keys], call: &'c Call<'c>) -> Option<Finding<'c>> {
    let Reply::Turn(turn) = &answer.reply else { return None };
    let key = candidacy.key();

    let is_lock = matches!(call.request, Request::Queue(QueueRequest::Lock(_)));
    let is_described = |own: &&Pair| {
        let described = Turn { name: candidacy.name.clone(), key: key.clone(), created: own.created, lease: own.lease };
        own.lease == candidacy.lease
            && turn.key == key
            && (is_lock || (*turn == described && own.value == candidacy.value))
    };

    let mut places =
        during.iter().enumerate().filter_map(|(at, keys)| Some((at, keys.get(&key).filter(is_described)?)));
    let Some((joined, own)) = places.next() else {
        return Some(Finding::new(Anomaly::WrongAnswer, call, "the model has no such waiter during the call"));
    };

    let mut ahead = None;
    for keys in &during[joined..] {
        ahead = Some(first_waiter(&candidacy.name, keys).filter(|first| first.created < own.created)?);
    }

    let expected = format!("in the model {:?} is ahead of it until the answer", ahead?.key);
    Some(Finding::new(Anomaly::OutOfTurn, call, expected))
}

fn held<'k>(turn: &Turn, keys: &'k Keys) -> Option<&'k Pair> {
    keys.get(&turn.key).filter(|pair| pair.created == turn.created)
}

fn first_waiter<'k>(name: &str, keys: &'k Keys) -> Option<&'k Pair> {
    keys.within(&waiters(name)).min_by_key(|pair| pair.created)
}
