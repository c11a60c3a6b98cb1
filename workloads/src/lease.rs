//! Leases: each worker keeps a few alive, looks whether they are, and lets go of them in different ways.
//!
//! Each lease has a key of its own in the whole run. `grant` of s grants a lease of s seconds and puts the key with it;
//! its result is `{"lease": the number, "ttl": the seconds it has}`, and so is that of `renew`, whose value is the
//! number. `check` reads linearizably whether the key is there. `revoke` ends the lease that is its value. Judged: the
//! key is there until the lease's time is over, counted from the invocation of the last grant or renewal that was
//! acknowledged, unless a revocation may have come first. That it goes afterwards is asked of every worker in the
//! liveness phase, and of the main phase as a finding.
//!
//! A lease is renewed well before its end, for longer than the longest time to live, so that a node which remembers
//! only the grant, or has slept over renewals, ends it early. Then it is revoked, abandoned, or looked at until it has
//! gone, for the first time shortly before its end.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::lease;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Boxed, Build, Generator, Next, PerWorker, Worker};
use crate::operation::{Declaration, Invocation, LEASE_NOT_FOUND};
use crate::workload::{Behaviour, WorkloadInfo};

/// An ended lease may exist so much longer than twice its time to live: elections, and a busy machine.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) const LEASES: WorkloadInfo = WorkloadInfo {
    name: "lease",
    summary: "grant, renew, check and revoke leases; checked for leases that expire early",
    like: None,
    declared: &[
        Declaration::reads_and_writes("grant"),
        Declaration::reads_and_writes("renew"),
        Declaration::reads("check"),
        Declaration::writes("revoke"),
    ],
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| {
        let options = setup.options;
        // Each has its own times, so that one is about to end at any moment.
        let leases = options.keys.unwrap_or(4);
        let main = options.timed(holders(options.seed, leases));
        Behaviour { main, liveness: LeaseRecovery::default().boxed(), checks: checks() }
    },
};

/// Checks that no lease ends early; whether it ends in time is reported for information.
fn checks() -> Vec<Check> {
    let late = Check::variant("lease (ends)", Checker::Lease, |history| lease::diagnose_outlived(history, GRACE));
    vec![Check::of(Checker::Lease), late.informational()]
}

/// The shortest and the longest time to live that is asked for, in seconds.
const MIN_TTL: u64 = 2;
const MAX_TTL: u64 = 5;

/// Operations that a lease gets before it is let go.
const MAX_ROUNDS: u32 = 24;

/// The pause between two operations on a lease that is kept, as a share of its time to live.
const MIN_PAUSE: f64 = 0.05;
const MAX_PAUSE: f64 = 0.3;

/// A lease is renewed at the latest when this share of its time to live is over.
const RENEW_BY: f64 = 0.5;

/// First check of a lease that is left to expire, as a share of its time to live; it is repeated until the lease is
/// gone.
const FIRST_EXPIRY_CHECK: f64 = 0.9;
const EXPIRY_CHECK_INTERVAL: f64 = 0.25;

/// The longest rest after an operation that did not succeed.
const MAX_BACKOFF: Duration = Duration::from_millis(200);

/// Creates the endless main phase, in which each worker has `leases` leases.
pub(crate) fn holders(seed: u64, leases: usize) -> Boxed<Invocation> {
    PerWorker::new(move |worker: Worker| {
        // Each worker draws from a stream of its own, so that one worker's luck does not change another's.
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(worker.0 as u64);

        let mut holder = LeaseGenerator { worker, rng, granted: 0, leases: Vec::new(), busy: None };
        for _ in 0..leases {
            let begin = Duration::from_secs(1).mul_f64(holder.rng.random_range(0.0..1.0));
            let lease = holder.fresh(begin);
            holder.leases.push(lease);
        }

        holder.boxed()
    })
    .boxed()
}

struct LeaseGenerator {
    worker: Worker,
    rng: ChaCha8Rng,
    granted: u64,
    leases: Vec<Lease>,
    /// The index of the lease whose operation is in flight.
    busy: Option<usize>,
}

struct Lease {
    key: String,
    /// Seconds that are asked for.
    seconds: u64,
    stage: LeaseStage,
    /// Time of its next operation.
    due: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum LeaseStage {
    /// Not granted yet.
    New,
    /// Looked after for so many rounds more.
    Kept { lease: i64, ttl: Duration, renewed: Duration, rounds: u32 },
    /// Left to end by itself, and looked at.
    Ending { ttl: Duration },
    /// Revoked or found gone, and looked at a few more times.
    Revoked,
}

impl LeaseGenerator {
    fn fresh(&mut self, due: Duration) -> Lease {
        self.granted += 1;
        let key = format!("{}.{}", self.worker.0, self.granted);
        Lease { key, seconds: self.rng.random_range(MIN_TTL..=MAX_TTL), stage: LeaseStage::New, due }
    }

    fn draw_pause(&mut self, ttl: Duration) -> Duration {
        ttl.mul_f64(self.rng.random_range(MIN_PAUSE..MAX_PAUSE))
    }

    fn operation(&mut self, now: Duration, at: usize) -> Invocation {
        let stage = self.leases[at].stage;
        let (f, value) = match stage {
            LeaseStage::New => ("grant", Some(self.leases[at].seconds as i64)),
            LeaseStage::Kept { lease, rounds: 0, .. } => ("revoke", Some(lease)),
            LeaseStage::Kept { lease, ttl, renewed, .. } => {
                let late = now >= renewed + ttl.mul_f64(RENEW_BY);
                if late || self.rng.random_ratio(1, 2) { ("renew", Some(lease)) } else { ("check", None) }
            }
            LeaseStage::Ending { .. } | LeaseStage::Revoked => ("check", None),
        };

        let invocation = Invocation::new(f).on(self.leases[at].key.as_str());
        match value {
            Some(value) => invocation.with(value),
            None => invocation,
        }
    }

    /// Returns the next stage of a lease that is kept for another round.
    fn keep(&mut self, now: Duration, stage: LeaseStage) -> (LeaseStage, Duration) {
        let LeaseStage::Kept { lease, ttl, renewed, rounds } = stage else { return (stage, now) };
        if rounds > 1 {
            return (LeaseStage::Kept { lease, ttl, renewed, rounds: rounds - 1 }, now + self.draw_pause(ttl));
        }

        // After its last round a lease is revoked, abandoned, or (half of the time) checked until it expires.
        match self.rng.random_range(0..4) {
            0 => (LeaseStage::Kept { lease, ttl, renewed, rounds: 0 }, now + self.draw_pause(ttl)),
            1 => (LeaseStage::New, now),
            _ => (LeaseStage::Ending { ttl }, now.max(renewed + ttl.mul_f64(FIRST_EXPIRY_CHECK))),
        }
    }

    /// Returns the next stage of a lease after an operation on it has ended.
    fn after(&mut self, now: Duration, stage: LeaseStage, event: &Event) -> (LeaseStage, Duration) {
        let retry_at = now + MAX_BACKOFF.mul_f64(self.rng.random_range(0.0..1.0));
        match (stage, event.kind, event.f.as_str()) {
            (LeaseStage::New, Kind::Ok, _) => {
                let Some(lease) = event.value["lease"].as_i64() else { return (LeaseStage::New, retry_at) };
                let ttl = event.value["ttl"].as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                let Some(ttl) = ttl else { return (LeaseStage::New, retry_at) };
                let rounds = self.rng.random_range(1..=MAX_ROUNDS);
                // The first round comes at once, since the key must be there as soon as the grant is acknowledged.
                (LeaseStage::Kept { lease, ttl, renewed: now, rounds }, now)
            }

            // The key of a grant that did not succeed is not used again.
            (LeaseStage::New, ..) => (LeaseStage::New, retry_at),
            // A key that is gone must not come back.
            (LeaseStage::Revoked, Kind::Ok, _) if self.rng.random_ratio(2, 3) => (stage, retry_at),
            (_, Kind::Ok, "check") if event.value == false => (LeaseStage::New, retry_at),
            (LeaseStage::Kept { lease, ttl, rounds, .. }, Kind::Ok, "renew") => {
                self.keep(now, LeaseStage::Kept { lease, ttl, renewed: now, rounds })
            }

            // A lease that is gone is checked, which shows whether it went early.
            (LeaseStage::Kept { .. }, Kind::Fail, _) if event.error.as_deref() == Some(LEASE_NOT_FOUND) => {
                (LeaseStage::Revoked, now)
            }
            // An indeterminate revocation may have taken effect, so the lease is not renewed again.
            (LeaseStage::Kept { .. }, Kind::Ok | Kind::Info, "revoke") => (LeaseStage::Revoked, now),
            (LeaseStage::Kept { .. }, Kind::Ok, _) => self.keep(now, stage),
            (LeaseStage::Ending { ttl }, Kind::Ok, _) => (stage, now + ttl.mul_f64(EXPIRY_CHECK_INTERVAL)),
            (LeaseStage::Revoked, Kind::Ok, _) => (LeaseStage::New, retry_at),
            _ => (stage, retry_at),
        }
    }
}

impl Generator<Invocation> for LeaseGenerator {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        let first = self.leases.iter().enumerate().min_by_key(|(_, lease)| lease.due);
        let Some((at, due)) = first.map(|(at, lease)| (at, lease.due)) else { return Next::Done };
        if now < due {
            return Next::At(due);
        }

        self.busy = Some(at);
        Next::Op(self.operation(now, at))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if worker != Some(self.worker) || event.kind == Kind::Invoke {
            return;
        }

        let Some(at) = self.busy.take() else { return };
        let (stage, due) = self.after(now, self.leases[at].stage, event);
        if stage == LeaseStage::New {
            self.leases[at] = self.fresh(due);
        } else {
            self.leases[at].stage = stage;
            self.leases[at].due = due;
        }
    }
}

/// The liveness phase: each worker is granted a short lease, finds its key, and looks at it until it has gone.
#[derive(Default)]
pub(crate) struct LeaseRecovery {
    open: BTreeMap<Worker, FinalLease>,
}

struct FinalLease {
    attempts: u64,
    granted: bool,
    gone: bool,
    due: Duration,
}

impl FinalLease {
    fn key(&self, worker: Worker) -> String {
        format!("{}.last.{}", worker.0, self.attempts)
    }
}

impl Generator<Invocation> for LeaseRecovery {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let last = self.open.entry(worker).or_insert(FinalLease { attempts: 0, granted: false, gone: false, due: now });
        if last.gone {
            return Next::Done;
        }
        if now < last.due {
            return Next::At(last.due);
        }
        if last.granted {
            return Next::Op(Invocation::new("check").on(last.key(worker)));
        }

        last.attempts += 1;
        Next::Op(Invocation::new("grant").on(last.key(worker)).with(MIN_TTL))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(last) = worker.and_then(|worker| self.open.get_mut(&worker)) else { return };
        match (event.kind, event.f.as_str()) {
            (Kind::Invoke, _) => return,
            (Kind::Ok, "grant") => last.granted = true,
            (Kind::Ok, "check") => last.gone = event.value == false,
            _ => {}
        }

        last.due = now + MAX_BACKOFF;
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::History;
    use grudge_checkers::verdict::Verdict;
    use serde_json::json;

    use super::*;
    use crate::check::check_all;
    use crate::generator::simulate::{Answer, simulate};
    use crate::operation::Outcome;

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum LeaseBug {
        None,
        /// Renewals are answered and forgotten.
        ForgetsRenewals,
        /// Leases end half a second early.
        ExpiresEarly,
        /// Revocations are answered and forgotten.
        ForgetsRevocations,
        /// Leases never end by themselves.
        NeverExpires,
    }

    /// Leases in memory: of each its key, its time to live and its end. The outcome of every 20th call is lost.
    struct LeaseStore {
        leases: BTreeMap<i64, (String, u64, Duration)>,
        calls: i64,
        bug: LeaseBug,
    }

    impl LeaseStore {
        fn answer(&mut self, now: Duration, invocation: &Invocation) -> Answer {
            self.calls += 1;
            if self.bug != LeaseBug::NeverExpires {
                let haste = Duration::from_millis(if self.bug == LeaseBug::ExpiresEarly { 500 } else { 0 });
                self.leases.retain(|_, (_, _, end)| now + haste < *end);
            }

            let key = invocation.key.clone().unwrap_or_default();
            let number = invocation.value.as_i64().unwrap_or_default();
            let outcome = match invocation.f {
                "grant" => {
                    let ttl = u64::try_from(number).expect("a time to live is positive");
                    self.leases.insert(self.calls, (key, ttl, now + Duration::from_secs(ttl)));
                    Outcome::ok(json!({ "lease": self.calls, "ttl": ttl }), None)
                }
                "renew" => match self.leases.get_mut(&number) {
                    Some((_, ttl, end)) => {
                        if self.bug != LeaseBug::ForgetsRenewals {
                            *end = now + Duration::from_secs(*ttl);
                        }
                        Outcome::ok(json!({ "lease": number, "ttl": *ttl }), None)
                    }
                    None => Outcome::fail("requested-lease-not-found"),
                },
                "revoke" => {
                    if self.bug != LeaseBug::ForgetsRevocations {
                        self.leases.remove(&number);
                    }
                    Outcome::ok(number, None)
                }
                _ => Outcome::ok(self.leases.values().any(|(held, ..)| *held == key), None),
            };

            let outcome = if self.calls % 20 == 0 { Outcome::info("timeout") } else { outcome };
            (Duration::from_millis(1 + self.calls.unsigned_abs() % 3), outcome)
        }
    }

    fn run(seed: u64, bug: LeaseBug) -> History {
        let mut memory = LeaseStore { leases: BTreeMap::new(), calls: 0, bug };
        let mut main = holders(seed, 3).time_limit(Duration::from_secs(60));
        simulate(&mut main, 4, |now, _, invocation| memory.answer(now, invocation))
    }

    #[test]
    fn leases_that_live_their_time_are_valid() {
        for seed in 0..20 {
            for judgement in check_all(checks(), &run(seed, LeaseBug::None)) {
                assert_eq!(judgement.verdict, Verdict::Valid, "seed {seed}, {}", judgement.checker);
            }
        }
    }

    #[test]
    fn each_defect_is_found() {
        let cases = [
            (LeaseBug::ForgetsRenewals, 0, "early expiry: the renew"),
            (LeaseBug::ExpiresEarly, 0, "early expiry"),
            (LeaseBug::ForgetsRevocations, 0, "was revoked"),
            (LeaseBug::NeverExpires, 1, "late expiry"),
        ];

        for (bug, judgement, words) in cases {
            for seed in 0..10 {
                let verdict = check_all(checks(), &run(seed, bug)).remove(judgement).verdict;
                let Verdict::Invalid { witness } = verdict else { panic!("{bug:?}, seed {seed}: {verdict}") };
                assert!(witness.reason.contains(words), "{bug:?}, seed {seed}: {witness}");
                assert!(witness.events.len() <= 6, "{bug:?}, seed {seed}: {witness}");
            }
        }
    }

    #[test]
    fn leases_are_renewed_and_end_in_each_way() {
        let history = run(7, LeaseBug::None);
        let mut renewals: BTreeMap<&str, usize> = BTreeMap::new();
        let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for event in history.events.iter().filter(|event| event.kind == Kind::Ok) {
            let gone = if event.value == false { "gone" } else { "" };
            *counts.entry((&event.f, gone)).or_default() += 1;
            if event.f == "renew" {
                *renewals.entry(event.key.as_deref().unwrap_or("")).or_default() += 1;
            }
        }

        for f in [("grant", ""), ("renew", ""), ("check", ""), ("check", "gone"), ("revoke", "")] {
            assert!(counts.get(&f).is_some_and(|count| *count >= 5), "{f:?}: {counts:?}");
        }
        assert!(renewals.values().any(|renewals| *renewals >= 10), "{renewals:?}");
    }

    #[test]
    fn the_liveness_phase_ends_when_each_lease_has_gone() {
        let mut memory = LeaseStore { leases: BTreeMap::new(), calls: 0, bug: LeaseBug::None };
        let mut last = LeaseRecovery::default();
        let history = simulate(&mut last, 3, |now, _, invocation| memory.answer(now, invocation));
        let gone = history.events.iter().filter(|event| event.kind == Kind::Ok && event.value == false).count();
        assert_eq!(gone, 3);
    }
}
