//! Registers in an ensemble whose voters change: a client at each node makes a random part of the members the voters,
//! and the others observers, again and again.
//!
//! Unlike the fault `member`, a change may replace several voters at once, so that the old and the new majority have no
//! node in common.
//!
//! At most half of all clients make changes, each about twice a second.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Operation, Outcome};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::check::Check;
use crate::client::{Program, Reads};
use crate::generator::{Boxed, Build, Generator, Next, Worker};
use crate::operation::{Declaration, Invocation, RECONFIGURE};
use crate::register;
use crate::workload::{Behaviour, Setup, WorkloadInfo};

pub(crate) const RECONFIG: WorkloadInfo = WorkloadInfo {
    name: "reconfig",
    summary: "like register, while clients change which members vote and which observe",
    like: None,
    declared: &[
        Declaration::reads("read"),
        Declaration::writes("write"),
        Declaration::reads_and_writes("cas"),
        Declaration::reads_and_writes("reconfig"),
    ],
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

/// The milliseconds between two changes of one client. Most are shorter than the time that a leader needs to notice
/// that it is cut off.
const PAUSE_MS: Range<u64> = 100..1000;

fn build(setup: &Setup<'_>) -> Behaviour {
    let registers = register::behaviour(setup, Reads::Linearizable, false);
    let Behaviour { main, liveness, mut checks } = registers.passing_over(RECONFIGURE);
    let options = setup.options;
    let nodes = options.nodes();

    let operators = options.workers - nodes.min(options.workers / 2)..options.workers;
    let due = operators.map(|worker| (Worker(worker), Duration::ZERO)).collect();
    let rng = ChaCha8Rng::seed_from_u64(!options.seed);
    let main = options.until_the_end(WithChanges { registers: main, rng, nodes, due }.boxed());

    checks.push(Check::paired("configurations", check));
    Behaviour { main, liveness, checks }
}

/// Lets some workers change the voters. They do nothing else, so that no write without a quorum holds them up.
struct WithChanges {
    registers: Boxed<Invocation>,
    rng: ChaCha8Rng,
    nodes: usize,
    /// The time of the next change of each of these workers.
    due: BTreeMap<Worker, Duration>,
}

impl WithChanges {
    fn draw_voters(&mut self, worker: Worker) -> Vec<usize> {
        // An operator who can reach only one node may try to go on with that alone.
        if self.rng.random_ratio(1, 4) {
            return vec![worker.0 % self.nodes + 1];
        }

        let count = self.rng.random_range(2.min(self.nodes)..=self.nodes);
        let mut voters = (1..=self.nodes).sample(&mut self.rng, count);
        voters.sort_unstable();
        voters
    }
}

impl Generator<Invocation> for WithChanges {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let Some(due) = self.due.get_mut(&worker) else { return self.registers.next(now, worker) };
        if now < *due {
            return Next::At(*due);
        }

        *due = now + Duration::from_millis(self.rng.random_range(PAUSE_MS));
        Next::Op(Invocation::new(RECONFIGURE).with(self.draw_voters(worker)))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if event.f != RECONFIGURE {
            self.registers.update(now, worker, event);
        }
    }
}

/// Checks that the configurations form one line: each change is made on the condition of a version, so no two can have
/// replaced the same one.
fn check(history: &PairedHistory<'_>) -> Diagnosis {
    let mut replacers: BTreeMap<i64, Operation<'_>> = BTreeMap::new();

    for change in history.operations().iter().filter(|it| it.f() == RECONFIGURE && it.outcome() == Outcome::Ok) {
        let Some(replaced) = change.completion.and_then(|end| end.value["replaced"].as_i64()) else { continue };
        if let Some(other) = replacers.insert(replaced, *change) {
            let reason = format!("{} and {} both replaced version {replaced:#x}", other.events(), change.events());
            return Diagnosis::detailed("forked configuration", Witness::of(None, reason, [other, *change]));
        }
    }

    match replacers.len() {
        0 => Diagnosis::unknown("no change of the voters succeeded; the errors are in the history"),
        count => Diagnosis::valid().with_notes(vec![format!("{count} changes of the voters")]),
    }
}
