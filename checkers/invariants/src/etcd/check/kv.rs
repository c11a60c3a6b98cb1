//! Compares the answers and refusals of requests about keys with the model.

use super::call::{Call, Ending};
use super::findings::{Anomaly, Finding, shown};
use super::order::revision_met;
use super::timeline::Prediction;
use super::{Evidence, Known};
use crate::etcd::json::{Difference, complete};
use crate::etcd::model::{Effect, mistakes};
use crate::etcd::{KvRequest, LeaseId, Range, Refusal};

pub(super) fn check<'c>(call: &'c Call<'c>, known: Known<'c>, evidence: &mut Evidence<'c>) {
    let Some(request) = call.kv_request() else { return };
    match call.ending {
        Ending::Answered(_) => check_answer(call, request, known, evidence),
        Ending::Refused(refusal) => check_refusal(call, request, refusal, known, evidence),
        Ending::Failed | Ending::Indeterminate => {}
    }
}

fn check_answer<'c>(call: &'c Call<'c>, request: &KvRequest, known: Known<'c>, evidence: &mut Evidence<'c>) {
    let Some(met) = revision_met(call) else { return };
    let Some(seen) = call.kv_reply() else { return };

    if met < 1 {
        let expected = "the empty store has the first revision, and each write a later one";
        return evidence.findings.add(Finding::new(Anomaly::WrongAnswer, call, expected));
    }

    let Some(Prediction { reply, effect }) = known.timeline.predict(met, request, Some(seen)) else {
        return evidence.findings.cannot_judge(met);
    };

    if let Some(refusal) = effect.refusals.first() {
        let expected = format!("the model refuses it with `{}`", refusal.token());
        return evidence.findings.add(Finding::new(Anomaly::WrongAnswer, call, expected));
    }

    if reply != *seen {
        let Difference { path, actual, expected } = Difference::between(&complete(seen), &complete(&reply));
        let expected = format!("the model has {} after its revision number {met}", shown(&expected));
        let finding = Finding::new(Anomaly::WrongAnswer, call, expected).got(format!("{} as `{path}`", shown(&actual)));
        return evidence.findings.add(finding.beside(known.timeline.source(met)));
    }

    for lease in effect.leases {
        evidence.leases.note_use(lease, call);
    }

    if let Some(oldest) = effect.oldest_read {
        if known.timeline.at(oldest).is_none() {
            evidence.findings.cannot_judge(oldest);
        }

        // A node that answers by itself may not have heard of a compaction yet.
        if call.request.is_linearizable() {
            evidence.compactions.note_at_most(oldest, call);
        }
    }
}

/// Checks that the model refuses the request at some revision during its call. A refusal has no header to say which.
fn check_refusal<'c>(
    call: &'c Call<'c>,
    request: &KvRequest,
    refusal: Refusal,
    known: Known<'c>,
    evidence: &mut Evidence<'c>,
) {
    // A node that answers by itself may be at any earlier revision.
    let may_lag = matches!(request, KvRequest::Range(Range { serializable: true, revision: 2.., .. }));
    if mistakes(request).contains(&refusal) || (may_lag && refusal == Refusal::FutureRevision) {
        return;
    }

    let Some(window) = known.real_time.window(call) else { return };
    let effects = window.map(|revision| known.timeline.predict(revision, request, None).map(|it| it.effect));
    let Some(effects) = effects.collect::<Option<Vec<Effect>>>() else { return };

    let is_explained = match refusal {
        Refusal::Compacted => {
            let oldest = effects.iter().filter_map(|effect| effect.oldest_read).min();
            oldest.inspect(|oldest| evidence.compactions.note_at_least(oldest.saturating_add(1), call)).is_some()
        }
        Refusal::LeaseNotFound => {
            let leases: Vec<LeaseId> = effects.iter().flat_map(|effect| effect.leases.iter().copied()).collect();

            // Of several leases, any may be the missing one.
            if let Some(only) = leases.first().filter(|first| leases.iter().all(|other| other == *first)) {
                evidence.leases.note_absence(*only, call);
            }
            !leases.is_empty()
        }
        other => effects.iter().any(|effect| effect.refusals.contains(&other)),
    };

    if !is_explained {
        let expected = "the model has no reason for that at any revision during the call";
        evidence.findings.add(Finding::new(Anomaly::WrongRefusal, call, expected));
    }
}
