//! The check of a history against the model.
//!
//! Revisions order all changes, so no search is needed. The [`replay`] finds out what has made each revision, and
//! each answer is then compared with the model at the revision in its header. Leases and compactions have no
//! revisions; what answers say of them has to agree with the order of real time.
//!
//! Clients compact only revisions that a watch of all keys has shown. If the system itself compacts one earlier, the
//! model restarts at the next read of all keys, and the verdict is at best `unknown`.

mod call;
mod compaction;
mod findings;
mod hashes;
mod kv;
mod leases;
mod members;
mod order;
mod queues;
mod replay;
mod timeline;
mod watches;

use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{History, Operation};

use self::call::Call;
use self::compaction::Compactions;
use self::findings::Findings;
use self::leases::Leases;
use self::order::RealTime;
use self::timeline::Timeline;
use super::Request;
use crate::recipes::RecipeResult;

pub(crate) const PROFILE: Profile = Profile::of(Request::NAMES).using(OrderUse::Durations).without_keys();

/// What is known of the store, for the parts of the check that follow the replay.
#[derive(Clone, Copy)]
struct Known<'c> {
    real_time: &'c RealTime<'c>,
    timeline: &'c Timeline<'c>,
}

/// What the parts of the check collect.
#[derive(Default)]
struct Evidence<'c> {
    findings: Findings,
    leases: Leases<'c>,
    compactions: Compactions<'c>,
}

pub(crate) fn check<'h>(history: &'h History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    // The answers to administrators have no revision that could be relied on.
    let is_of_admin = |call: &Call<'_>| matches!(call.request, Request::Admin(_));
    let (of_admins, calls): (Vec<_>, Vec<_>) = Call::all(operations)?.into_iter().partition(is_of_admin);

    let real_time = RealTime::of(&calls);
    let mut evidence = Evidence::default();

    let timeline = replay::replay(&calls, &real_time, &mut evidence);
    let known = Known { real_time: &real_time, timeline: &timeline };

    for call in &calls {
        real_time.check(call, &mut evidence.findings);
        kv::check(call, known, &mut evidence);
        queues::check(call, known, &mut evidence);
        evidence.compactions.note(call, &real_time, &mut evidence.findings);
    }
    watches::check(&calls, history, known, &mut evidence);

    let Evidence { mut findings, leases, compactions } = evidence;
    leases.check(&calls, history, known, &mut findings);
    compactions.check(&mut findings);
    members::check(&of_admins, &mut findings);
    hashes::check(&of_admins, &mut findings);

    findings.into_result(calls.iter().filter(|call| call.answer().is_some()).count())
}
