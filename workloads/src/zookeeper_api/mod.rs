//! The whole API of ZooKeeper. Each of a few workers has a tree of znodes to itself, and uses it through two sessions
//! that move between the servers. [`grudge_checkers::recipes::znodes`] has the model that judges them.
//!
//! A `round` is the life of one tree. It decides when its sessions, each in a `seat`, connect, fall silent and end.
//! `draw` chooses their requests, and aims them by a `belief` about the tree and by the `watches` of a session. These
//! two may be wrong without harm, since the checker reads only the history.
//!
//! # Requests, and what is compared
//!
//! - Writes: `create`, `create2`, `create-container`, `create-ttl`, `delete`, `set-data`, `set-acl`, `multi`. Compared:
//!   sequential names, the error for each mistake, each part of a `multi`, and its rollback.
//! - Reads: `exists`, `get-data`, `get-children`, `get-children2`, `get-acl`, `get-all-children-number`,
//!   `get-ephemerals`, `multi-read`, `sync`. Compared: data, names, ACLs and permissions, and every field of a stat;
//!   timestamps are only checked for staying the same.
//! - Watches: those of reads, `add-watch`, `check-watches`, `remove-watches`, `set-watches`, `set-watches2`. Compared:
//!   each event comes once, in order, and before the reply that shows its change; no other comes.
//! - Sessions: `open-session`, `resume-session`, `close-session`, `ping`, `add-auth`, `who-am-i`. Compared: the
//!   password; an end deletes exactly the session's znodes; no expiry before the timeout, until the first fault.
//! - Outside the tree: `get-data` of `/` and of the znodes in `/zookeeper`, and writes there that must fail. Compared:
//!   the error, and what never changes. Only `/` has to exist.
//! - Order: `pipeline`: several requests without waiting. Compared: replies and effects are in order, and no zxid goes
//!   back.
//!
//! Some sessions stay silent until about their timeout. They ask for timeouts of 1 to 10 s, whatever `--ttl` says.
//! Connecting and pings do not count for `--rate`. In simulation, too, the requests pass through the decoder and
//! encoder of `zab`.

mod belief;
mod draw;
mod round;
mod seat;
mod watches;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Boxed, Build, Draw, Generator, Next, Worker};
use crate::operation::Invocation;
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};
use round::Round;

pub(crate) const ZOOKEEPER_API: WorkloadInfo = WorkloadInfo {
    name: "zookeeper-api",
    summary: "send every request of ZooKeeper's API; each answer and each event must be that of a model",
    like: None,
    declared: &[],
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

/// The usual number of trees at a time. With more, each would get too few operations to grow.
const TREES: usize = 3;

/// The requests of ZooKeeper's API that no workload has.
const UNSENT: [&str; 1] = ["sasl"];

pub(crate) fn requests() -> Vec<&'static str> {
    [grudge_checkers::recipes::znodes::OPERATIONS, &UNSENT].concat()
}

fn build(Setup { options, .. }: &Setup<'_>) -> Behaviour {
    let rounds = Rounds::default();
    let main = MainPhase {
        rounds: rounds.clone(),
        rng: ChaCha8Rng::seed_from_u64(options.seed),
        trees: options.keys.unwrap_or(TREES),
        pace: options.paced(Draw(|_| Invocation::new("turn")).boxed()),
    };

    Behaviour {
        main: options.until_the_end(main.boxed()),
        liveness: LastPhase(rounds).patient(RETRY_PAUSE).boxed(),
        checks: vec![Check::named(ZOOKEEPER_API.name)],
    }
}

/// The present round of each worker. The last phase goes on with those of the main phase.
#[derive(Clone, Default)]
struct Rounds(Arc<Mutex<BTreeMap<Worker, Round>>>);

impl Rounds {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Worker, Round>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind != Kind::Invoke) else { return };
        if let Some(round) = self.lock().get_mut(&worker) {
            round.complete(now, event);
        }
    }
}

struct MainPhase {
    rounds: Rounds,
    rng: ChaCha8Rng,
    trees: usize,
    /// Says when a request may be drawn. The upkeep of sessions does not count, as in other workloads.
    pace: Boxed<Invocation>,
}

impl Generator<Invocation> for MainPhase {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if worker.0 >= self.trees {
            return Next::Done;
        }

        let mut rounds = self.rounds.lock();
        let round = rounds.entry(worker).or_insert_with(|| Round::first(worker));
        if round.is_over() {
            *round = round.successor();
        }

        if let Some(duty) = round.duty(now, &mut self.rng) {
            return Next::Op(duty);
        }
        if !round.can_draw() {
            return Next::At(round.wake());
        }

        match self.pace.next(now, worker) {
            Next::Op(_) => Next::Op(round.draw(now, &mut self.rng)),
            Next::At(time) => Next::At(time.min(round.wake())),
            Next::Wait => Next::At(round.wake()),
            Next::Done => Next::Done,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.rounds.update(now, worker, event);
        self.pace.update(now, worker, event);
    }
}

/// The liveness phase: each worker opens a session at its own node, writes, and reads its whole tree.
struct LastPhase(Rounds);

impl Generator<Invocation> for LastPhase {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        let mut rounds = self.0.lock();
        rounds.entry(worker).or_insert_with(|| Round::first(worker)).last_call().map_or(Next::Done, Next::Op)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.0.update(now, worker, event);
    }
}
