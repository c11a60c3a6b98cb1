//! Leases: a key exists as long as its lease is renewed.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `grant` | the requested time to live in seconds | `{"lease": its number, "ttl": the granted seconds}` |
//! | `renew` | the lease's number | the same |
//! | `check` | | whether the key is there, read linearizably |
//! | `revoke` | the lease's number | |
//!
//! Each key has one lease in its life: it is put once, with the grant.
//!
//! # Guarantee
//!
//! A lease does not end before its time, counted from the *invocation* of the last grant or renewal that was
//! acknowledged, unless it may have been revoked: a `check` that returns before that and finds the key gone is an
//! *early expiry*. A `check` that begins after an acknowledged `revoke` does not find the key. Times are the history's,
//! so they only err on the system's side.
//!
//! A cluster that was restored from a backup grants no number of the old one again, or the old holder could renew and
//! revoke the new lease: that is a *repeated lease*.
//!
//! A history without times cannot be judged.
//!
//! [`outlived`] demands more: a lease is gone some time after its last renewal. A system may extend leases when its
//! leader changes, so this is no guarantee.
//!
//! # Clocks
//!
//! A lease is not judged if a fault `clock` changed a monotonic clock during its life, from the invocation of
//! `start-clock` to the `ok` of `stop-clock`. A jump of the time of day must end no lease (ZOOKEEPER-1366). The check
//! takes n log n.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers_core::diagnosis::{Diagnosis, ViolationName};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Event, History, Kind, Operation, Outcome, Process, by_key, by_number};
use serde_json::Value;

/// Checks that no lease ended before its time.
///
/// A history that cannot be read, or in which no lease could be judged, is `unknown`.
#[must_use]
pub fn check(history: &History) -> Verdict {
    Diagnosis::of(history, diagnose).verdict
}

/// The same as [`check`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>) -> Diagnosis {
    check_each(
        history,
        repeated_lease(history),
        "no lease was checked while no clock fault was active",
        |lease, check| match check.present {
            false => lease.ended_early(check),
            true => lease.outlived_revocation(check),
        },
    )
}

/// Checks that each lease was gone when twice its time to live and `grace` had passed since the end of its last renewal
/// (acknowledged or not). This is no guarantee: see the module's text.
#[must_use]
pub fn outlived(history: &History, grace: Duration) -> Verdict {
    Diagnosis::of(history, |history| diagnose_outlived(history, grace)).verdict
}

/// The same as [`outlived`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose_outlived(history: &PairedHistory<'_>, grace: Duration) -> Diagnosis {
    check_each(history, None, "no lease was checked after it had expired", |lease, check| {
        lease.latest_end(grace).filter(|_| check.present).and_then(|end| lease.outlived(check, end))
    })
}

/// Finds a number that was granted before a restore and after it. A system that also repeats one without a restore does
/// not name a lease by its number alone, and is not judged.
fn repeated_lease(history: &PairedHistory<'_>) -> Option<Diagnosis> {
    let is_restore =
        |event: &&Event| event.process == Process::Nemesis && event.f == "start-restore" && event.kind == Kind::Ok;
    let restores: Vec<u64> = history.events().iter().filter(is_restore).map(|event| event.time).collect();
    let restores_before = |event: &Event| restores.partition_point(|time| *time < event.time);

    let mut last_grants = BTreeMap::new();
    let mut first = None;
    for grant in history.operations().iter().filter(|it| it.f() == "grant" && it.outcome() == Outcome::Ok) {
        let completion = grant.completion?;
        let number = completion.value.get("lease")?.to_string();
        let Some(earlier) = last_grants.insert(number.clone(), *grant) else { continue };

        if restores_before(earlier.invoke) == restores_before(completion) {
            return None;
        }
        first.get_or_insert((number, earlier, *grant));
    }

    let (number, earlier, later) = first?;
    let reason = format!(
        "repeated lease: after a restore, the grant of {} got the number {number}, which that of {} had got before it",
        later.events(),
        earlier.events()
    );
    Some(ViolationName::Anomaly("repeated lease").diagnosis(Witness::of(None, reason, vec![earlier, later])))
}

fn check_each<'h>(
    history: &PairedHistory<'h>,
    found: Option<Diagnosis>,
    nothing: &str,
    judge: impl Fn(&Lease<'h>, &LeaseCheck<'h>) -> Option<LeaseViolation<'h>>,
) -> Diagnosis {
    if history.events().iter().all(|event| event.time == 0) {
        return Diagnosis::unknown("leases are judged by their times, and no event has a `time`");
    }

    let clocks = clock_faults(history.events());
    let mut judged = 0;
    let mut violations = Vec::from_iter(found);
    let mut names = Vec::new();
    for (key, operations) in by_key(history.operations().to_vec()) {
        let lease = match Lease::of(&operations) {
            Ok(Some(lease)) => lease,
            Ok(None) => continue,
            Err(reason) if violations.is_empty() => return Diagnosis::unknown(reason),
            Err(_) => continue,
        };

        for check in &lease.checks {
            // A system whose clock was wrong cannot be held to the lease's times.
            if clocks.iter().any(|fault| fault.from <= check.returned && fault.to >= lease.grant.invoke.time) {
                continue;
            }

            judged += 1;

            // Only the first violation of each name is reported.
            if let Some(violation) = judge(&lease, check).filter(|violation| !names.contains(&violation.name)) {
                names.push(violation.name);
                let witness = Witness::of(key, violation.reason, violation.operations);
                violations.push(violation.name.diagnosis(witness));
            }
        }
    }

    if judged == 0 && violations.is_empty() {
        return Diagnosis::unknown(nothing);
    }
    Diagnosis::of_all(violations)
}

/// An interval in which a clock fault was active, in nanoseconds.
pub(crate) struct ClockFault {
    pub from: u64,
    pub to: u64,
}

/// Returns true if the description of a clock fault says that only the time of day jumps.
fn changes_only_wall_clocks(start: &Event) -> bool {
    let has = |word: &str| start.value.as_str().is_some_and(|fault| fault.contains(word));
    has("wall clock only") || ((has("jump") || has("strob")) && !has("monotonic"))
}

/// Returns the intervals in which a monotonic clock was wrong. Faults that overlap give one interval.
pub(crate) fn clock_faults(events: &[Event]) -> Vec<ClockFault> {
    let mut faults = Vec::new();
    let mut open = 0;
    let mut since = 0;
    let mut is_monotonic = false;
    for event in events.iter().filter(|event| event.process == Process::Nemesis) {
        match (event.f.as_str(), event.kind) {
            ("start-clock", Kind::Invoke) => {
                since = if open == 0 { event.time } else { since };
                is_monotonic = (open > 0 && is_monotonic) || !changes_only_wall_clocks(event);
                open += 1;
            }
            ("start-clock", Kind::Fail) | ("stop-clock", Kind::Ok) if open > 0 => {
                open -= 1;
                if open == 0 && is_monotonic {
                    faults.push(ClockFault { from: since, to: event.time });
                }
            }
            _ => {}
        }
    }

    if open > 0 && is_monotonic {
        faults.push(ClockFault { from: since, to: u64::MAX });
    }
    faults
}

/// One key's lease.
struct Lease<'h> {
    grant: Operation<'h>,
    /// Acknowledged grants and renewals, by the position of their return, each with the latest end guaranteed until then.
    extensions: Vec<Extension<'h>>,
    /// The first revocation that may have happened.
    revoked: Option<Operation<'h>>,
    /// The revocation that was acknowledged first.
    surely_revoked: Option<Operation<'h>>,
    /// The return of the last grant or renewal that may have happened, in nanoseconds; [`u64::MAX`] if it has none.
    last_renewal: u64,
    /// The longest time to live that it was given.
    ttl: Duration,
    checks: Vec<LeaseCheck<'h>>,
}

/// An acknowledged grant or renewal: the lease lives until then, in nanoseconds.
#[derive(Clone, Copy)]
struct Extension<'h> {
    ret: usize,
    until: u64,
    operation: Operation<'h>,
}

/// A successful `check`.
struct LeaseCheck<'h> {
    operation: Operation<'h>,
    present: bool,
    /// The time of its return, in nanoseconds.
    returned: u64,
}

/// Operations that contradict each other, and the reason.
struct LeaseViolation<'h> {
    name: ViolationName,
    reason: String,
    operations: Vec<Operation<'h>>,
}

impl<'h> Lease<'h> {
    /// Reads one key's operations; none if no grant was acknowledged.
    fn of(operations: &[Operation<'h>]) -> Result<Option<Self>, String> {
        let granted = |operation: &&Operation<'_>| operation.f() == "grant" && operation.outcome() == Outcome::Ok;
        let Some(grant) = operations.iter().find(granted) else { return Ok(None) };
        let mut lease = Lease {
            grant: *grant,
            extensions: Vec::new(),
            revoked: None,
            surely_revoked: None,
            last_renewal: 0,
            ttl: Duration::ZERO,
            checks: Vec::new(),
        };

        for operation in operations {
            lease.add(operation)?;
        }

        // A renewal that returns later may promise an earlier end, so each keeps the latest end promised so far.
        by_number::sort(&mut lease.extensions, |extension| extension.ret);
        let mut latest: Option<Extension<'h>> = None;
        for extension in &mut lease.extensions {
            match latest {
                Some(latest) if latest.until > extension.until => {
                    *extension = Extension { ret: extension.ret, ..latest }
                }
                _ => latest = Some(*extension),
            }
        }

        Ok(Some(lease))
    }

    fn add(&mut self, operation: &Operation<'h>) -> Result<(), String> {
        let outcome = operation.outcome();
        match (operation.f(), operation.completion, operation.ret) {
            _ if outcome == Outcome::Fail => {}
            ("grant" | "renew", Some(completion), Some(ret)) => {
                self.last_renewal = self.last_renewal.max(completion.time);
                if outcome == Outcome::Ok {
                    let ttl = ttl(&completion.value).ok_or_else(|| {
                        let events = operation.events();
                        let f = operation.f();
                        let value = &completion.value;
                        format!("{events}: a {f} expected an object with `ttl` in seconds, found `{value}`")
                    })?;

                    self.ttl = self.ttl.max(ttl);

                    // The system may have started the lease's timer as early as the call.
                    let until = operation.invoke.time.saturating_add(u64::try_from(ttl.as_nanos()).unwrap_or(u64::MAX));
                    self.extensions.push(Extension { ret, until, operation: *operation });
                }
            }
            // It may still happen.
            ("grant" | "renew", ..) => self.last_renewal = u64::MAX,
            ("check", Some(completion), _) if outcome == Outcome::Ok => {
                let present = completion.value.as_bool().ok_or_else(|| {
                    format!("{}: a check expected true or false, found `{}`", operation.events(), completion.value)
                })?;
                self.checks.push(LeaseCheck { operation: *operation, present, returned: completion.time });
            }
            ("check", ..) => {}
            ("revoke", ..) => {
                self.revoked = self.revoked.or(Some(*operation));
                if outcome == Outcome::Ok && self.surely_revoked.is_none_or(|first| operation.ret < first.ret) {
                    self.surely_revoked = Some(*operation);
                }
            }
            (f, ..) => {
                let events = operation.events();
                return Err(format!("{events}: expected `grant`, `renew`, `check` or `revoke`, found `{f}`"));
            }
        }

        Ok(())
    }

    /// Returns the last grant or renewal that was acknowledged before a call.
    fn extension_before(&self, call: usize) -> Option<&Extension<'h>> {
        let before = self.extensions.partition_point(|extension| extension.ret < call);
        self.extensions[..before].last()
    }

    /// Reports a check that found the key gone before the lease's time had passed.
    fn ended_early(&self, check: &LeaseCheck<'h>) -> Option<LeaseViolation<'h>> {
        // A revocation that began before the check returned explains the missing key, even without an answer.
        let may_be_revoked =
            self.revoked.is_some_and(|revoked| check.operation.ret.is_none_or(|ret| revoked.call < ret));
        let granted = self.grant.ret.is_some_and(|ret| ret < check.operation.call);
        let extension = self.extension_before(check.operation.call).filter(|_| granted && !may_be_revoked)?;
        let left = extension.until.checked_sub(check.returned).filter(|left| *left > 0)?;
        let reason = format!(
            "early expiry: the {} of {} gave the lease its full time to live, and the check of {} found the key \
             gone {} s before that time had passed",
            extension.operation.f(),
            extension.operation.events(),
            check.operation.events(),
            in_seconds(left)
        );
        Some(LeaseViolation {
            name: ViolationName::Anomaly("early expiry"),
            reason,
            operations: vec![self.grant, extension.operation, check.operation],
        })
    }

    /// Reports a check that found the key after an acknowledged revocation.
    fn outlived_revocation(&self, check: &LeaseCheck<'h>) -> Option<LeaseViolation<'h>> {
        let revoked =
            self.surely_revoked.filter(|revoked| revoked.ret.is_some_and(|ret| ret < check.operation.call))?;
        let reason = format!(
            "the lease was revoked ({}), and the check of {}, which began later, found its key",
            revoked.events(),
            check.operation.events()
        );
        Some(LeaseViolation {
            name: ViolationName::Detail("key that outlived its revocation"),
            reason,
            operations: vec![self.grant, revoked, check.operation],
        })
    }

    /// Returns the time by which the lease should be gone, in nanoseconds; none while a renewal is pending.
    fn latest_end(&self, grace: Duration) -> Option<u64> {
        let time = self.ttl.saturating_mul(2).saturating_add(grace);
        self.last_renewal.checked_add(u64::try_from(time.as_nanos()).ok()?)
    }

    fn outlived(&self, check: &LeaseCheck<'h>, end: u64) -> Option<LeaseViolation<'h>> {
        let late = check.operation.invoke.time.checked_sub(end)?;
        let reason = format!(
            "late expiry: the check of {} found the key {} s after it should have expired (twice its time and the \
             grace period had passed)",
            check.operation.events(),
            in_seconds(late)
        );

        let last = self.extensions.last().map(|extension| extension.operation);
        Some(LeaseViolation {
            name: ViolationName::Anomaly("late expiry"),
            reason,
            operations: [Some(self.grant), last, Some(check.operation)].into_iter().flatten().collect(),
        })
    }
}

fn ttl(value: &Value) -> Option<Duration> {
    let seconds = value.get("ttl")?.as_f64().filter(|seconds| *seconds >= 0.0)?;
    Some(Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX))
}

fn in_seconds(nanoseconds: u64) -> String {
    let milliseconds = nanoseconds.div_ceil(1_000_000);
    format!("{}.{:03}", milliseconds / 1000, milliseconds % 1000)
}
