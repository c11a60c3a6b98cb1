//! Maelstrom's workload `lin-kv`.

use std::collections::BTreeSet;
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind, Operation, Outcome};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::{
    CasRegister, Data, FailedCas, Meaning, Model, Named, NullReads, RegisterOp, RegisterRules, Retold,
};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::{Verdict, Witness};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::answers;
use super::read_back::{self, KeyAccess};
use crate::check::Check;
use crate::client::maelstrom::{KEY_DOES_NOT_EXIST, PRECONDITION_FAILED};
use crate::generator::{FaultChange, Generator, Next, Worker};
use crate::operation::Invocation;
use crate::workload::{Behaviour, Setup};

/// The wear at which a register is left, since a long history with unknown outcomes is hard to check.
const MAX_WEAR: usize = 256;

/// The wear of an operation that is running or has succeeded, so that a register has about 32 of them.
const USUAL_WEAR: usize = 8;

/// The wear of a success during a fault. It is low, so that the register is still in use when the fault ends.
const WEAR_DURING_FAULT: usize = 1;

/// The wear of an unknown outcome, which can explain a value at any later time.
const WEAR_OF_UNKNOWN: usize = 16;

pub(super) fn workload(setup: &Setup<'_>) -> Behaviour {
    // As in Jepsen, two workers of each node share a key.
    let workers = setup.options.workers;
    let open = setup.options.keys.unwrap_or(workers / (2 * setup.options.nodes())).clamp(1, workers.max(1));

    let registers = move |seed| Registers {
        rng: ChaCha8Rng::seed_from_u64(seed),
        workers,
        open: (0..open as u64).map(OpenRegister::new).collect(),
        next_key: open as u64,
        faults: BTreeSet::new(),
    };
    let checks = vec![Check::named("cas-register"), Check::optional("refusals", check_refusals)];
    read_back::workload(setup, KeyAccess::Registers, 2 * open, registers, checks)
}

/// The main phase. Each group of workers uses one register until that is worn out. Refusals do not wear it, so it is
/// still in use when a system serves again.
struct Registers {
    rng: ChaCha8Rng,
    workers: usize,
    /// The register of each group.
    open: Vec<OpenRegister>,
    next_key: u64,
    /// The numbers of the faults that are in force.
    faults: BTreeSet<u64>,
}

struct OpenRegister {
    key: String,
    /// The wear of the operations that have ended.
    wear: usize,
    /// The workers that perform an operation on it.
    users: BTreeSet<Worker>,
    /// Set if the last operation that has ended got no answer from the register, as during an election.
    is_in_doubt: bool,
    /// The value that an operation has last been seen to read or write.
    seen: u64,
    /// The number of values that were drawn for it.
    values: u64,
}

impl OpenRegister {
    fn new(key: u64) -> OpenRegister {
        OpenRegister { key: key.to_string(), wear: 0, users: BTreeSet::new(), is_in_doubt: false, seen: 0, values: 0 }
    }

    /// Draws an operation. Each value is written only once, so that no lost or repeated write looks like another.
    fn draw(&mut self, rng: &mut ChaCha8Rng) -> Invocation {
        match rng.random_range(0..6) {
            0..3 => Invocation::new("read"),
            // A write would hide the loss of the one before it, so a register in doubt gets few.
            3 if !self.is_in_doubt || rng.random_ratio(1, 4) => Invocation::new("write").with(self.new_value()),
            _ => {
                // A `cas` from the latest value mostly succeeds. The others have to be refused.
                let from = if rng.random_ratio(1, 6) { rng.random_range(0..=self.values) } else { self.seen };
                Invocation::new("cas").with(json!([from, self.new_value()]))
            }
        }
    }

    fn new_value(&mut self) -> u64 {
        self.values += 1;
        self.values
    }
}

impl Registers {
    /// Returns the group of a worker. Neighbours have different nodes, so a register is used at several.
    fn group(&self, worker: Worker) -> usize {
        worker.0 * self.open.len() / self.workers
    }
}

impl Generator<Invocation> for Registers {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        let group = self.group(worker);
        let register = &mut self.open[group];
        if register.wear + USUAL_WEAR * register.users.len() >= MAX_WEAR {
            *register = OpenRegister::new(self.next_key);
            self.next_key += 1;
        }

        register.users.insert(worker);
        Next::Op(register.draw(&mut self.rng).on(register.key.clone()))
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        if let Some(change) = FaultChange::of(event) {
            change.apply_to(&mut self.faults);
        }

        let Some(worker) = worker else { return };
        let wear = match event.kind {
            Kind::Invoke => return,
            Kind::Fail => 0,
            Kind::Info => WEAR_OF_UNKNOWN,
            Kind::Ok if self.faults.is_empty() => USUAL_WEAR,
            Kind::Ok => WEAR_DURING_FAULT,
        };

        let group = self.group(worker);
        let register = &mut self.open[group];
        if register.users.remove(&worker) {
            register.wear += wear;
            register.is_in_doubt = event.error.as_deref().is_some_and(|error| !answers::REFUSALS.contains(&error));

            let value = event.value.as_u64().or_else(|| event.value[1].as_u64());
            register.seen = value.filter(|_| event.kind == Kind::Ok).unwrap_or(register.seen);
        }
    }
}

/// A register of which a refused compare-and-set is a read: error 20 has found it empty, and error 22 has found
/// another value than the expected one.
const WITH_REFUSALS: Retold<CasRegister> = Retold {
    name: "cas-register",
    model: CasRegister {
        rules: RegisterRules {
            initial: Value::Null,
            null_reads: NullReads::FoundNothing,
            failed_cas: FailedCas::FoundAnother,
        },
    },
    read: meaning,
};

fn meaning(model: &CasRegister, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<RegisterOp>, String> {
    if operation.f() != "cas" || operation.outcome() != Outcome::Fail {
        return model.read(operation, data);
    }

    match answers::error(operation) {
        KEY_DOES_NOT_EXIST => Ok(Meaning::Must(RegisterOp::Read(data.intern(&Value::Null)))),
        PRECONDITION_FAILED => model.read(operation, data),
        _ => Ok(Meaning::Never),
    }
}

/// Checks that the refusals fit into a linearization. Returns none if there are none, or if the other operations have
/// no linearization either, which their own check reports.
fn check_refusals(history: &PairedHistory<'_>) -> Option<Diagnosis> {
    history.operations().iter().find(|operation| answers::is_refused_cas(operation))?;

    let mut checking = WITH_REFUSALS.begin(&Limits::default());
    for event in history.events() {
        checking.push(event);
    }

    match checking.finish(history.history()).verdict {
        Verdict::Valid => Some(Diagnosis::valid()),
        Verdict::Unknown { reason } => Some(Diagnosis::unknown(reason)),
        Verdict::Invalid { witness } => {
            let reason = format!("a `cas` was refused for a reason that is not true: {}", witness.reason);
            let is_only_mistake = Named::CasRegister.check(history.history(), &Limits::default()) == Verdict::Valid;
            is_only_mistake.then(|| Diagnosis::invalid(Some("wrong refusal"), Witness { reason, ..witness }))
        }
    }
}
