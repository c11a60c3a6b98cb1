//! Providers of a service, or members of a group. Each has a number of its own, and registers once.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `register` | the provider | the timeout of its session in milliseconds |
//! | `prove`, `deregister`, `crash` | the provider | |
//! | `lookup` | | all providers, read linearizably |
//! | `view` | | all providers, from a cache |
//! | `route` | | one provider from a cache; `null` if it has none |
//!
//! A provider has also crashed if an operation of its process has an unknown outcome, or if its `crash` fails as
//! `not-registered`: its client has dropped the session.
//!
//! A provider that has crashed is gone after its [`limit`] of [calm](super::calm) time. A `lookup` shows
//! registrations and deregistrations at once, a cache within the same limit. The check takes O(n log n) in the size of
//! the answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{History, Operation, Outcome, Process};

use super::calm::Calm;
use super::outcome::{RecipeResult, answer, argument, named, precedes, succeeded};
use crate::jepsen::unexpected;

pub(super) const PROFILE: Profile =
    Profile::of(&["register", "prove", "deregister", "crash", "lookup", "view", "route"])
        .using(OrderUse::Durations)
        .without_keys();

/// Returns the time after which a crashed provider must be gone: the timeout, a tick, and a second for the way to the
/// client. Clients are not told the tick, but by default a session of ZooKeeper lasts at least two, and etcd looks for
/// expired leases twice a second.
fn limit(timeout: Duration) -> Duration {
    timeout + timeout / 2 + Duration::from_secs(1)
}

struct Provider<'h> {
    register: Operation<'h>,
    limit: Duration,
    proof: Option<Operation<'h>>,
    /// Its `deregister`, or the first operation after which its client had dropped the session.
    end: Option<Operation<'h>>,
}

struct Providers<'h> {
    by_number: BTreeMap<u64, Provider<'h>>,
    calm: Calm,
    /// The longest calm time for which one was listed after its crash.
    lingered: Duration,
}

pub(super) fn check<'h>(history: &History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let mut providers = Providers {
        by_number: read_providers(operations)?,
        calm: Calm::of(history, operations),
        lingered: Duration::ZERO,
    };

    let mut result = RecipeResult::default();
    let mut living = Vec::new();
    for read in operations.iter().filter(|operation| succeeded(operation)) {
        let listed: BTreeSet<u64> = match read.f() {
            "lookup" | "view" => answer(read)?.unwrap_or_default(),
            "route" => answer::<Option<u64>>(read)?.flatten().into_iter().collect(),
            "register" => {
                living.push(argument(read)?);
                continue;
            }
            _ => continue,
        };

        result.checked += 1;
        result.violation = listed.iter().find_map(|number| providers.listed(*number, read));

        // A `route` names only one provider, so it shows that others are missing only if it names none.
        if result.violation.is_none() && (read.f() != "route" || listed.is_empty()) {
            // After its last proof a provider's session may have expired, so no later read has to list it.
            living.retain(|number| providers.by_number[number].proof.is_some_and(|proof| proof.call > read.call));
            result.violation =
                living.iter().filter(|it| !listed.contains(it)).find_map(|number| providers.missing(*number, read));
        }

        if result.violation.is_some() {
            return Ok(result);
        }
    }

    if history.events.iter().all(|event| event.time == 0) {
        return Err("the history has no times, so it does not show whether providers come and go in time".to_owned());
    }

    let lingered = providers.lingered.as_secs_f64();
    result.notes.push(format!("without faults, a crashed provider was listed for up to {lingered:.1} s"));
    Ok(result)
}

/// Collects each provider's registration, last proof and end.
fn read_providers<'h>(operations: &[Operation<'h>]) -> Result<BTreeMap<u64, Provider<'h>>, String> {
    let mut providers: BTreeMap<u64, Provider<'h>> = BTreeMap::new();
    let mut of_process: BTreeMap<Process, Vec<u64>> = BTreeMap::new();
    let mut longest = None;

    for operation in operations {
        match operation.f() {
            "register" => {
                // Without an answer the session's timeout is unknown. It is taken to be the longest of the others.
                let own = answer(operation)?.map(|timeout| limit(Duration::from_millis(timeout)));
                longest = longest.max(own);
                let limit = own.or(longest).unwrap_or(Duration::MAX);

                of_process.entry(operation.session()).or_default().push(argument(operation)?);
                let provider = Provider { register: *operation, limit, proof: None, end: None };
                if providers.insert(argument(operation)?, provider).is_some() {
                    return Err(format!("{}: a provider registers a second time", operation.events()));
                }
            }
            "prove" | "deregister" | "crash" => {
                let error = operation.completion.and_then(|end| end.error.as_deref());
                match (providers.get_mut(&argument(operation)?), operation.f()) {
                    (Some(provider), "prove") if succeeded(operation) => provider.proof = Some(*operation),
                    // A crash does not undo a deregistration.
                    (Some(provider), "crash")
                        if provider.end.is_some_and(|end| end.f() == "deregister" && succeeded(&end)) => {}
                    (Some(provider), _) if succeeded(operation) => provider.end = Some(*operation),
                    (Some(provider), "crash") if error == Some("not-registered") => {
                        provider.end.get_or_insert(*operation);
                    }
                    _ => {}
                }
            }
            "lookup" | "view" | "route" => {}
            _ => {
                return Err(unexpected(
                    operation,
                    "`register`, `prove`, `deregister`, `crash`, `lookup`, `view` or `route`",
                ));
            }
        }

        if operation.outcome() == Outcome::Info {
            for number in of_process.remove(&operation.session()).unwrap_or_default() {
                providers.get_mut(&number).expect("it has registered").end.get_or_insert(*operation);
            }
        }
    }

    Ok(providers)
}

impl<'h> Providers<'h> {
    /// Returns a violation if the read must not list this provider.
    fn listed(&mut self, number: u64, read: &Operation<'h>) -> Option<Diagnosis> {
        let Some(provider) = self.by_number.get(&number).filter(|it| !precedes(read, &it.register)) else {
            let reason = format!("{} got provider {number}, which had not registered", named(read));
            return Some(Diagnosis::detailed("phantom provider", Witness::of(None, reason, [*read])));
        };

        if provider.register.outcome() == Outcome::Fail {
            let reason = format!("{} got provider {number}, whose registration had failed", named(read));
            return Some(Diagnosis::detailed(
                "phantom provider",
                Witness::of(None, reason, [provider.register, *read]),
            ));
        }

        let end = provider.end.filter(|end| precedes(end, read))?;
        let passed = self.calm.between(&end, read);
        let has_left = end.f() == "deregister" && succeeded(&end);
        if !has_left {
            self.lingered = self.lingered.max(passed);
        }

        // A linearizable read shows a deregistration at once. An expiry, and the update of a cache, take time.
        let when = match read.f() {
            "lookup" if has_left => String::new(),
            _ if passed > provider.limit => format!(" and more than {:?} without faults", provider.limit),
            _ => return None,
        };

        let cause = if succeeded(&end) { format!("its `{}`", end.f()) } else { "its session was dropped".to_owned() };
        let reason = format!("{} still got provider {number} after {cause} ({}){when}", named(read), end.events());
        Some(Diagnosis::detailed("stale provider", Witness::of(None, reason, [provider.register, end, *read])))
    }

    /// Returns a violation if the read should have listed this provider.
    fn missing(&self, number: u64, read: &Operation<'h>) -> Option<Diagnosis> {
        let Provider { register, limit, proof, .. } = &self.by_number[&number];

        // A linearizable read shows a registration at once, a cache within the limit.
        let due =
            if read.f() == "lookup" { precedes(register, read) } else { self.calm.between(register, read) > *limit };

        // Only a proof after the read shows that the session was alive during the read.
        let proof = proof.filter(|proof| due && precedes(read, proof))?;
        let reason = format!(
            "{} missed provider {number}, which had registered ({}) and was still alive afterwards ({})",
            named(read),
            register.events(),
            proof.events()
        );
        Some(Diagnosis::detailed("missing provider", Witness::of(None, reason, [*register, *read, proof])))
    }
}
