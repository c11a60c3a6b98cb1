//! Transfers between accounts on different nodes, for protocols of atomic commit. Databases run [`transfers`].
//!
//! `transfer` moves an amount, `read` returns all balances, and `audit` returns the decisions that the worker's node
//! has made since the worker's last audit; [`atomic_commit`] has the forms.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::jepsen::atomic_commit;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Build, Generator, Next, Worker};
use crate::operation::{Declaration, Invocation};
use crate::transactions::transfers;
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const BANK: WorkloadInfo = WorkloadInfo {
    name: "bank",
    summary: "transfers between accounts; each must be atomic, so that every read finds the same total",
    like: None,
    declared: &[Declaration::reads_and_writes("transfer"), Declaration::reads("read"), Declaration::reads("audit")],
    takes_locks: false,
    program: Program::Transactions(&transfers::Transfers),
    build,
};

const ACCOUNTS: usize = 32;
/// A participant counts as blocked if it waits longer for a decision.
const BLOCKED: Duration = Duration::from_secs(2);
/// The operations of each worker after the last fault. The read succeeds only when no transfer is in doubt.
const FINAL: [&str; 3] = ["transfer", "read", "audit"];

fn build(setup: &Setup<'_>) -> Behaviour {
    // Only replicas of a commit protocol report their decisions. Other systems run plain transactions.
    if !setup.clients.can("audit") {
        return transfers::build(setup);
    }

    let options = setup.options;
    let accounts = options.keys.unwrap_or(ACCOUNTS).clamp(2, ACCOUNTS);
    let state =
        BankState { rng: ChaCha8Rng::seed_from_u64(options.seed), accounts, transfers: 0, audited: BTreeMap::new() };
    let main = BankGenerator { state: Arc::new(Mutex::new(state)), finished: None };
    let last = BankGenerator { state: Arc::clone(&main.state), finished: Some(BTreeMap::new()) };

    let checks = vec![
        Check::named("atomic-commit"),
        Check::named("bank+fresh-reads"),
        Check::paired("non-blocking", non_blocking).informational(),
    ];
    Behaviour { main: options.timed(main.boxed()), liveness: last.patient(RETRY_PAUSE).boxed(), checks }
}

fn non_blocking(history: &PairedHistory<'_>) -> Diagnosis {
    if !history.events().iter().any(|event| event.f == "audit" && event.kind == Kind::Ok) {
        return Diagnosis::unknown("no audit succeeded, so there was nothing to check");
    }

    let windows = atomic_commit::blocking_windows(history.operations());
    let Some(longest) = windows.first().filter(|longest| Duration::from_nanos(longest.length()) > BLOCKED) else {
        return Diagnosis::valid();
    };

    let node = longest.first.node().unwrap_or("a participant");
    let seconds = longest.length() as f64 / 1e9;
    let reason = format!(
        "{node} waited at least {seconds:.1} s for the decision about transfer {}, with an account locked",
        longest.transfer
    );
    Diagnosis::detailed("blocked participant", Witness::of(None, reason, [longest.first, longest.last]))
}

/// The state that both phases share.
struct BankState {
    rng: ChaCha8Rng,
    accounts: usize,
    transfers: u64,
    /// The number of decisions that each worker has seen.
    audited: BTreeMap<Worker, u64>,
}

struct BankGenerator {
    state: Arc<Mutex<BankState>>,
    /// In the last phase: how many of [`FINAL`] each worker has finished.
    finished: Option<BTreeMap<Worker, usize>>,
}

impl BankGenerator {
    fn state(&self) -> MutexGuard<'_, BankState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Generator<Invocation> for BankGenerator {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        let BankState { rng, accounts, transfers, audited } = &mut *self.state();
        let f = match &self.finished {
            Some(finished) => FINAL.get(finished.get(&worker).copied().unwrap_or(0)).copied(),
            None => Some(["transfer", "transfer", "transfer", "audit", "audit", "read"][rng.random_range(0..6)]),
        };

        match f {
            None => Next::Done,
            Some(f @ "audit") => Next::Op(Invocation::new(f).with(audited.get(&worker).copied().unwrap_or(0))),
            Some(f @ "transfer") => {
                *transfers += 1;
                let from = rng.random_range(0..*accounts);

                // The offset is never 0, so the two accounts differ.
                let to = (from + rng.random_range(1..*accounts)) % *accounts;
                let amount = rng.random_range(1..=20);
                Next::Op(Invocation::new(f).with(json!({ "id": transfers, "from": from, "to": to, "amount": amount })))
            }
            Some(f) => Next::Op(Invocation::new(f)),
        }
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind == Kind::Ok) else { return };
        self.state().audited.extend(event.value["next"].as_u64().map(|next| (worker, next)));

        // An operation whose result is incomplete is repeated.
        if let Some(finished) = self.finished.as_mut().filter(|_| event.value["complete"] != false) {
            *finished.entry(worker).or_default() += 1;
        }
    }
}
