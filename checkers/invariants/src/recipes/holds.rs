//! Locks of all kinds, semaphores and elections. A *hold* is one attempt of a client, with a number of its own.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `acquire` | `{"hold": 7, "locks": [0, 2]}`, and optionally `"shared": true` or `"permits": 3` | `{}`, and optionally `"ticket"`, its place in the line, and `"wakeups"` |
//! | `prove`, `reenter`, `exit`, `release`, `crash` | the hold | |
//!
//! A hold lasts at least from the return of its `acquire` to the call of its last `prove` that succeeded. A lock has
//! either shared holds, or at most `permits` others, by default one. Of two holds that exclude each other, the one with
//! the lower ticket comes first, and no two have the same. The check takes O(n log n).

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{History, Operation, by_number};
use serde::Deserialize;

use super::outcome::{RecipeResult, answer, argument, named, succeeded};
use crate::jepsen::unexpected;

pub(super) const PROFILE: Profile =
    Profile::of(&["acquire", "prove", "reenter", "exit", "release", "crash"]).without_keys();

#[derive(Deserialize)]
struct HoldRequest {
    hold: u64,
    locks: Vec<u64>,
    #[serde(default)]
    shared: bool,
    permits: Option<usize>,
}

#[derive(Deserialize)]
struct HoldGrant {
    /// Its place in the line of waiting clients.
    ticket: Option<i64>,
    #[serde(default)]
    wakeups: u32,
}

/// An `acquire` that succeeded.
struct GrantedHold<'h> {
    request: HoldRequest,
    grant: HoldGrant,
    acquire: Operation<'h>,
}

/// A hold that certainly lasted from the return of `acquire` to the call of `proof`.
struct ProvenHold<'h> {
    request: HoldRequest,
    grant: HoldGrant,
    acquire: Operation<'h>,
    proof: Operation<'h>,
}

/// The state of one lock, while its holds are visited in the order in which they begin.
#[derive(Default)]
struct LockHolds<'a, 'h> {
    /// The present holds, by the position of their end.
    present: BTreeMap<usize, &'a ProvenHold<'h>>,
    /// The exclusive hold with the highest ticket so far.
    latest_exclusive: Option<&'a ProvenHold<'h>>,
    /// The shared hold with the highest ticket so far.
    latest_shared: Option<&'a ProvenHold<'h>>,
}

pub(super) fn check<'h>(_: &History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let mut granted = Vec::new();
    let mut proofs = BTreeMap::<u64, _>::new();
    for operation in operations {
        match operation.f() {
            "acquire" => {
                let request: HoldRequest = argument(operation)?;
                if let Some(grant) = answer::<HoldGrant>(operation)? {
                    granted.push(GrantedHold { request, grant, acquire: *operation });
                }
            }

            // Operations come in the order of their calls, so the last proof of a hold replaces the others.
            "prove" if succeeded(operation) => {
                proofs.insert(argument(operation)?, *operation);
            }
            "prove" | "reenter" | "exit" | "release" | "crash" => {}
            _ => return Err(unexpected(operation, "`acquire`, `prove`, `reenter`, `exit`, `release` or `crash`")),
        }
    }

    let mut numbers = BTreeSet::new();
    if let Some(GrantedHold { request, acquire, .. }) = granted.iter().find(|it| !numbers.insert(it.request.hold)) {
        let events = acquire.events();
        return Err(format!("{events}: hold {} was granted before; each hold needs a number of its own", request.hold));
    }

    let note = wakeups_note(&granted);

    // A hold without a proof is left out: its session may have expired before `acquire` returned.
    let mut holds = Vec::new();
    for GrantedHold { request, grant, acquire } in granted {
        if let Some(&proof) = proofs.get(&request.hold) {
            holds.push(ProvenHold { request, grant, acquire, proof });
        }
    }
    by_number::sort(&mut holds, |hold| hold.acquire.ret);

    let mut locks = BTreeMap::<u64, LockHolds<'_, 'h>>::new();
    let violation = holds
        .iter()
        .find_map(|hold| hold.request.locks.iter().find_map(|lock| locks.entry(*lock).or_default().add(*lock, hold)));

    Ok(RecipeResult { checked: holds.len(), violation, notes: vec![note] })
}

/// Describes how often waiting clients were woken, which shows a herd effect.
fn wakeups_note(granted: &[GrantedHold<'_>]) -> String {
    let wakeups: f64 = granted.iter().map(|hold| f64::from(hold.grant.wakeups)).sum();
    let mean = wakeups / granted.len() as f64;
    format!("{wakeups} wake-ups for {} acquisitions: {mean:.1} each", granted.len())
}

impl HoldRequest {
    /// Returns the number of holds that the lock admits at once, unless they are shared.
    fn permits(&self) -> usize {
        self.permits.unwrap_or(1)
    }
}

impl<'a, 'h> LockHolds<'a, 'h> {
    /// Adds the hold that begins next, and returns the violation that it causes, if any.
    fn add(&mut self, lock: u64, hold: &'a ProvenHold<'h>) -> Option<Diagnosis> {
        // A hold whose last proof was called before this one began may have ended since.
        let begin = hold.acquire.ret?;
        self.present = self.present.split_off(&begin);

        if let Some(violation) = self.check_exclusion(lock, hold) {
            return Some(violation);
        }

        self.present.insert(hold.proof.call, hold);
        self.check_fairness(lock, hold)
    }

    /// Checks that the present holds leave room for a new one.
    fn check_exclusion(&self, lock: u64, hold: &'a ProvenHold<'h>) -> Option<Diagnosis> {
        let shared = hold.request.shared;
        let permits = hold.request.permits();

        // The present holds are all shared, or none is, so the first stands for all.
        let mixed = self.present.values().next().is_some_and(|other| other.request.shared != shared);
        let full = !shared && self.present.len() >= permits;
        if mixed || full {
            let others: Vec<_> = self.present.values().take(permits).copied().collect();
            let names: Vec<_> = others.iter().map(|other| named(&other.acquire)).collect();
            let reason = format!(
                "{} acquired lock {lock} while it was held by {}; the proofs show that no session had expired",
                named(&hold.acquire),
                names.join(" and ")
            );

            let shown = others.into_iter().chain([hold]).flat_map(|it| [it.acquire, it.proof]);
            return Some(Diagnosis::detailed("too many holders", Witness::of(None, reason, shown)));
        }

        None
    }

    /// Checks that no earlier hold has overtaken this one, and records its ticket.
    fn check_fairness(&mut self, lock: u64, hold: &'a ProvenHold<'h>) -> Option<Diagnosis> {
        // The holds of a semaphore with several permits do not exclude each other, so they may begin in any order.
        let ticket = hold.grant.ticket.filter(|_| hold.request.permits() == 1)?;
        let shared = hold.request.shared;

        // The same goes for two shared holds.
        let earlier = [self.latest_exclusive, self.latest_shared];
        let mut excluded = earlier.into_iter().flatten().filter(|other| !(shared && other.request.shared));
        if let Some(other) = excluded.find(|other| other.grant.ticket >= Some(ticket)) {
            let place = if other.grant.ticket == Some(ticket) { "had the same place" } else { "was ahead of it" };
            let reason = format!(
                "{} got lock {lock} before {}, which {place} in the line",
                named(&other.acquire),
                named(&hold.acquire)
            );
            return Some(Diagnosis::detailed("unfair order", Witness::of(None, reason, [other.acquire, hold.acquire])));
        }

        let latest = if shared { &mut self.latest_shared } else { &mut self.latest_exclusive };
        *latest = latest.filter(|other| other.grant.ticket > Some(ticket)).or(Some(hold));
        None
    }
}
