//! Registers that promise only convergence: when the writes and the faults are over, all nodes return the same values.
//!
//! The keys in use move on during the run, so that later writes do not hide what a fault has left behind.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use grudge_checkers::checker::Checker;
use grudge_checkers::integrity::Shape;
use grudge_checkers::ladder::Level;
use grudge_checkers::model::Named;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::check::{Check, INFORMATIONAL};
use crate::client::Program;
use crate::final_reads::FinalReads;
use crate::generator::{Build, Draw};
use crate::integrity::Freshness;
use crate::operation::Invocation;
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const EVENTUAL: WorkloadInfo = WorkloadInfo {
    name: "register-eventual",
    summary: "read and write on several keys, with local reads; in the end all nodes must return the same values",
    like: Some("register"),
    declared: crate::register::OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

/// Number of operations after which the oldest key in use gives way to a new one.
const OPERATIONS_PER_KEY: usize = 100;
/// Every key is read at every node in the end, so after so many the first is used again.
const MAX_KEYS: usize = 1000;

/// Any write of a key may win, so only a key with a single write shows that one is lost. So many such keys are spread
/// over the run; they come after the others.
const SINGLE_WRITES: usize = 100;
/// The least distance between two of those writes, in operations.
const MIN_SINGLE_INTERVAL: usize = 20;

fn build(setup: &Setup<'_>) -> Behaviour {
    let options = setup.options;
    let open = options.keys.unwrap_or(2);
    let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
    let drawn = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&drawn);
    let expected = options.rate.unwrap_or(1_000.0) * options.time.as_secs_f64();
    let interval = (expected as usize / SINGLE_WRITES).max(MIN_SINGLE_INTERVAL);

    let main = Draw(move |_| {
        let number = counter.fetch_add(1, Ordering::Relaxed);

        if number.is_multiple_of(interval) && number / interval < SINGLE_WRITES {
            return Invocation::new("write").with(number).on((MAX_KEYS + number / interval).to_string());
        }

        // The window of keys moves on, so that later writes do not repair the older keys.
        let key = (number / OPERATIONS_PER_KEY + rng.random_range(0..open)) % MAX_KEYS;
        let invocation = if rng.random() { Invocation::new("read") } else { Invocation::new("write").with(number) };
        invocation.on(key.to_string())
    });

    let plan = move || {
        let drawn = drawn.load(Ordering::Relaxed);
        let shared = 0..(drawn / OPERATIONS_PER_KEY + open).min(MAX_KEYS);
        let single = MAX_KEYS..MAX_KEYS + drawn.div_ceil(interval).min(SINGLE_WRITES);
        shared.chain(single).map(|key| Invocation::new("read").on(key.to_string())).collect()
    };

    let last = FinalReads::new(options, plan, |values| values.iter().all(|value| *value == values[0]));
    // One node cannot disagree with itself.
    let convergent = last.checked_by(Check::of(Checker::Level(Level::Convergent)).renamed("convergent"));
    let mut checks = if options.nodes == Some(1) { Vec::new() } else { vec![convergent] };
    checks.push(Check::linearizable_as(Named::Register, INFORMATIONAL).informational());

    let behaviour =
        Behaviour { main: options.timed(main.boxed()), liveness: last.patient(RETRY_PAUSE).boxed(), checks };
    behaviour.with_integrity(setup, Shape::EventualRegisters, Freshness::MayBeStale)
}
