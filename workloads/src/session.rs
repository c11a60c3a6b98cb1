//! Sessions that move: each worker is one view of the world; it reads and writes a few registers and every so often
//! goes to another server.
//!
//! `read` and `write` are on the key's register, a read as the server that the client is with has it; `hop` of n goes
//! to the n-th server after the present one and presents what the client has seen. Every value is written once. Judged
//! are the session guarantees, by the versions: whatever is read is not older than what the same process has read or
//! written before. A server that is behind must not receive a client that is ahead of it.
//!
//! Few keys and many writes, so that a server that is behind is behind in what the client has just seen; after each hop
//! the worker looks at every key at once.

use std::collections::VecDeque;
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::integrity::Shape;
use grudge_checkers::online::Watch;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Boxed, Build, Generator, Next, PerWorker, Worker};
use crate::integrity::written_values;
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, WorkloadInfo};

pub(crate) const SESSION: WorkloadInfo = WorkloadInfo {
    name: "session",
    summary: "sessions that move between servers; checked for monotonic reads and read-your-writes",
    like: None,
    declared: &[Declaration::reads("read"), Declaration::writes("write"), Declaration::touches_no_data("hop")],
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| {
        let options = setup.options;
        // So few that each worker has lately seen all of them.
        let keys = options.keys.unwrap_or(2);
        Behaviour {
            main: options.timed(main_phase(options.seed, keys)),
            liveness: liveness_phase(options.seed, keys),
            checks: checks(),
        }
    },
};

/// Checks that no session sees an older state after a newer one.
fn checks() -> Vec<Check> {
    let guarantees = Check::of(Checker::Session).watched_by(Watch::sessions());
    vec![guarantees, written_values(Shape::Registers).passing_over("hop")]
}

/// Share of each operation, of twenty; the rest are reconnections to another server.
const READS: u32 = 9;
const WRITES: u32 = 9;

/// A hop goes on by at most so many servers.
const MAX_HOP: u32 = 4;

/// The longest rest of a worker that no server received.
const MAX_BACKOFF: Duration = Duration::from_millis(100);

/// Values of different workers differ, and so do those of the phases.
const VALUES_PER_WORKER: u64 = 1_000_000;
const LIVENESS_VALUES: u64 = 1_000_000_000;

/// Creates the endless main phase.
pub(crate) fn main_phase(seed: u64, keys: usize) -> Boxed<Invocation> {
    PerWorker::new(move |worker: Worker| {
        // Each worker draws from a stream of its own, so that one worker's luck does not change another's.
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(worker.0 as u64);
        let state = RoamingState { worker, rng, disconnected: false, resume_at: Duration::ZERO };
        RoamingGenerator { state, keys, written: worker.0 as u64 * VALUES_PER_WORKER, pending_reads: 0 }.boxed()
    })
    .boxed()
}

/// Creates the liveness phase: each worker writes each key, goes to as many servers as a cluster has at most, and reads
/// each key there, until all of that has succeeded once.
pub(crate) fn liveness_phase(seed: u64, keys: usize) -> Boxed<Invocation> {
    PerWorker::new(move |worker: Worker| {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ LIVENESS_VALUES);
        rng.set_stream(worker.0 as u64);
        let state = RoamingState { worker, rng, disconnected: false, resume_at: Duration::ZERO };
        let written = LIVENESS_VALUES + worker.0 as u64 * VALUES_PER_WORKER;
        let writes = (0..keys).map(|key| Invocation::new("write").on(key.to_string()).with(written + key as u64));
        let round = |_| {
            let reads = (0..keys).map(|key| Invocation::new("read").on(key.to_string()));
            std::iter::once(Invocation::new("hop").with(1)).chain(reads)
        };

        let pending = writes.chain((0..MAX_HOP).flat_map(round)).collect();
        RoamingRecovery { state, pending }.boxed()
    })
    .boxed()
}

/// The worker's own view of its connection with a server.
struct RoamingState {
    worker: Worker,
    rng: ChaCha8Rng,
    /// Set if it must connect to a server before any other operation.
    disconnected: bool,
    resume_at: Duration,
}

impl RoamingState {
    fn reconnect(&mut self) -> Invocation {
        Invocation::new("hop").with(self.rng.random_range(1..=MAX_HOP))
    }

    /// Records an event. Returns true if it completes this worker's operation.
    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) -> bool {
        if worker != Some(self.worker) || event.kind == Kind::Invoke {
            return false;
        }

        // After an indeterminate operation the worker goes on as a new process, which has a new connection.
        self.disconnected = event.kind == Kind::Fail;

        if self.disconnected {
            self.resume_at = now + MAX_BACKOFF.mul_f64(self.rng.random_range(0.0..1.0));
        }
        true
    }
}

struct RoamingGenerator {
    state: RoamingState,
    keys: usize,
    written: u64,
    /// Keys that are still to be read after a reconnection.
    pending_reads: usize,
}

impl Generator<Invocation> for RoamingGenerator {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        let connection = &mut self.state;
        if now < connection.resume_at {
            return Next::At(connection.resume_at);
        }
        if connection.disconnected {
            return Next::Op(connection.reconnect());
        }

        // Right after a hop, a server that is behind is the most likely to show an old value.
        if self.pending_reads > 0 {
            return Next::Op(Invocation::new("read").on((self.pending_reads - 1).to_string()));
        }

        let drawn = connection.rng.random_range(0..20);
        if drawn >= READS + WRITES {
            return Next::Op(connection.reconnect());
        }

        let key = connection.rng.random_range(0..self.keys).to_string();
        if drawn < READS {
            return Next::Op(Invocation::new("read").on(key));
        }

        self.written += 1;
        Next::Op(Invocation::new("write").on(key).with(self.written))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if self.state.update(now, worker, event) {
            self.pending_reads = match (event.kind, event.f.as_str()) {
                (Kind::Ok, "hop") => self.keys,
                _ => self.pending_reads.saturating_sub(1),
            };
        }
    }
}

struct RoamingRecovery {
    state: RoamingState,
    pending: VecDeque<Invocation>,
}

impl Generator<Invocation> for RoamingRecovery {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        let connection = &mut self.state;
        match self.pending.front() {
            None => Next::Done,
            Some(_) if now < connection.resume_at => Next::At(connection.resume_at),
            Some(_) if connection.disconnected => Next::Op(connection.reconnect()),
            Some(invocation) => Next::Op(invocation.clone()),
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let done = self.state.update(now, worker, event) && event.kind == Kind::Ok;
        if done && self.pending.front().is_some_and(|invocation| invocation.f == event.f) {
            self.pending.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use grudge_checkers::history::{History, Process};
    use grudge_checkers::verdict::Verdict;
    use serde_json::Value;

    use super::*;
    use crate::check::check_all;
    use crate::generator::simulate::{Answer, simulate};
    use crate::operation::Outcome;

    const SERVERS: usize = 3;

    /// A log and servers that have each applied a part of it. Server 2 stands still for a while now and then.
    struct ServerLogs {
        /// Key and value; the version is the position, from 1.
        log: Vec<(String, Value)>,
        applied: [usize; SERVERS],
        /// For each worker its server and the last transaction that it has seen.
        clients: BTreeMap<Worker, (usize, usize)>,
        calls: u64,
        /// Seeded bug: a server accepts a client that has seen more than the server has.
        accepts_any_client: bool,
    }

    impl ServerLogs {
        fn new(accepts_any_client: bool) -> ServerLogs {
            ServerLogs {
                log: Vec::new(),
                applied: [0; SERVERS],
                clients: BTreeMap::new(),
                calls: 0,
                accepts_any_client,
            }
        }

        fn answer(&mut self, worker: Worker, invocation: &Invocation) -> Answer {
            self.calls += 1;
            for (server, applied) in self.applied.iter_mut().enumerate() {
                let stands_still = server == 2 && self.calls % 200 > 100;
                *applied = if stands_still { *applied } else { self.log.len() };
            }

            let latency = Duration::from_millis(1 + self.calls % 3);
            if self.calls.is_multiple_of(150) {
                self.clients.remove(&worker);
                return (latency, Outcome::info("timeout"));
            }

            (latency, self.perform(worker, invocation))
        }

        fn perform(&mut self, worker: Worker, invocation: &Invocation) -> Outcome {
            let (at, seen) = *self.clients.entry(worker).or_insert((worker.0 % 2, 0));
            let key = invocation.key.clone().unwrap_or_default();
            let (outcome, now_at, now_seen) = match invocation.f {
                "hop" => {
                    let steps = invocation.value.as_u64().expect("a hop has a number of steps") as usize;
                    let to = (at % SERVERS + steps) % SERVERS;
                    match self.applied[to] >= seen || self.accepts_any_client {
                        true => (Outcome::ok(format!("n{}", to + 1), None), to, seen),
                        // A position beyond the servers means that the client is disconnected.
                        false => (Outcome::fail("not-received"), to + SERVERS, seen),
                    }
                }
                _ if at >= SERVERS => (Outcome::fail("disconnected"), at, seen),
                "write" => {
                    self.log.push((key, invocation.value.clone()));
                    self.applied[at] = self.log.len();
                    let version = self.log.len();
                    (Outcome::ok(invocation.value.clone(), Some(version as i64)), at, version)
                }
                _ => {
                    let applied = &self.log[..self.applied[at]];
                    let found = applied.iter().enumerate().rev().find(|(_, (written, _))| *written == key);
                    let outcome = match found {
                        Some((position, (_, value))) => Outcome::ok(value.clone(), Some(position as i64 + 1)),
                        None => Outcome::ok(Value::Null, None),
                    };
                    (outcome, at, seen.max(self.applied[at]))
                }
            };

            self.clients.insert(worker, (now_at, now_seen));
            outcome
        }
    }

    fn run(seed: u64, accepts_any_client: bool) -> History {
        let mut memory = ServerLogs::new(accepts_any_client);
        let mut main = main_phase(seed, 2).limit(1500);
        simulate(&mut main, 4, |_, worker, invocation| memory.answer(worker, invocation))
    }

    #[test]
    fn servers_that_refuse_clients_from_the_future_are_valid() {
        for seed in 0..20 {
            let record = check_all(checks(), &run(seed, false)).remove(0);
            assert_eq!(record.verdict, Verdict::Valid, "seed {seed}");
        }
    }

    #[test]
    fn a_server_that_receives_anybody_is_found() {
        for seed in 0..20 {
            let verdict = check_all(checks(), &run(seed, true)).remove(0).verdict;
            let Verdict::Invalid { witness } = verdict else { panic!("seed {seed}: {verdict}") };
            assert!(witness.reason.contains("`hop`"), "seed {seed}: {witness}");
            assert!(witness.events.len() <= 6, "seed {seed}: {witness}");
        }
    }

    #[test]
    fn values_are_unique_and_disconnected_clients_reconnect() {
        let history = run(5, false);
        let mut written = std::collections::BTreeSet::new();
        let mut disconnected: BTreeMap<Process, bool> = BTreeMap::new();
        let mut refused = 0;

        for event in &history.events {
            match (event.kind, event.f.as_str()) {
                (Kind::Invoke, "write") => assert!(written.insert(event.value.as_u64()), "{} twice", event.value),
                (Kind::Invoke, f) if disconnected.get(&event.process) == Some(&true) => assert_eq!(f, "hop"),
                (Kind::Fail, _) => refused += 1,
                _ => {}
            }

            disconnected.insert(event.process, event.kind == Kind::Fail);
        }

        assert!(refused > 5, "{refused} hops were refused");
    }

    #[test]
    fn everybody_visits_each_server_at_the_end() {
        let mut memory = ServerLogs::new(false);
        let history = simulate(&mut liveness_phase(3, 2), 3, |_, worker, invocation| memory.answer(worker, invocation));
        let hops = history.events.iter().filter(|event| event.f == "hop" && event.kind == Kind::Ok).count();
        assert!(hops >= 3 * MAX_HOP as usize, "{hops}");
    }
}
