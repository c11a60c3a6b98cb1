//! The operations of one key, as the algorithms see them.

use grudge_checkers_history::{Operation, Outcome, Process, by_number};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::models::{Data, Family, Meaning, Model};

/// The end of a call that never ends.
pub(super) const NEVER: u32 = u32::MAX;

/// An operation as the model reads it, with its interval in the history.
#[derive(Clone, Debug)]
pub(super) struct ModelCall<Op> {
    pub(super) op: Op,
    /// Position of its invocation in the history, different for each call.
    pub(super) start: u32,
    /// Position of its return; for a call that may not have happened, the return after which it no longer matters.
    pub(super) end: u32,
    /// Position of its completion, whatever the outcome; [`NEVER`] if it has none.
    pub(super) ret: u32,
    /// Number of its process within this key; always 0 if the model does not ask for pairs.
    pub(super) process: u32,
    /// True if it certainly happened, so that a linearization must contain it.
    pub(super) must: bool,
}

/// A replacement for the name of a model and for [`Model::read`].
pub(super) struct Retelling<Op> {
    pub(super) name: &'static str,
    pub(super) read: Box<ReadFn<Op>>,
}

type ReadFn<Op> = dyn Fn(&Operation<'_>, &mut Data) -> Result<Meaning<Op>, String> + Send;

/// The calls of one key, in the order in which they were made, and the initial state.
pub(super) struct KeyHistory<M: Model> {
    pub(super) calls: Vec<ModelCall<M::Op>>,
    /// Calls that may have happened and cannot matter.
    pub(super) expired: Vec<ModelCall<M::Op>>,
    pub(super) init: M::State,
    pub(super) data: Data,
    /// Positions of the events of writes that certainly failed. An explanation mentions them if their value was
    /// observed.
    pub(super) failed_writes: Vec<(u32, u32)>,
    pub(super) has_failed_calls: bool,
    /// For registers: the version of each call that certainly happened, with the start of the call. Sorted once the
    /// history is closed.
    pub(super) versions: Vec<(u32, i64)>,
    processes: FxHashMap<Process, u32>,
    /// The error of the first operation that the model cannot read.
    pub(super) unreadable: Option<String>,
}

impl<M: Model> KeyHistory<M> {
    pub(super) fn new(model: &M) -> Self {
        let mut data = Data::default();
        let init = model.init(&mut data);

        KeyHistory {
            calls: Vec::new(),
            expired: Vec::new(),
            init,
            data,
            failed_writes: Vec::new(),
            has_failed_calls: false,
            versions: Vec::new(),
            processes: FxHashMap::default(),
            unreadable: None,
        }
    }

    /// Restores the calls that cannot matter for the whole key: in a part of it they may.
    pub(super) fn restore_expired(&mut self) {
        self.calls.append(&mut self.expired);
        by_number::sort(&mut self.calls, |call| call.start);
    }

    /// Adds an operation, as the retelling reads it if there is one.
    pub(super) fn push(&mut self, model: &M, retelling: Option<&Retelling<M::Op>>, operation: &Operation<'_>) {
        if self.unreadable.is_some() {
            return;
        }

        self.has_failed_calls |= operation.outcome() == Outcome::Fail;

        let start = position(operation.call);
        let ret = operation.ret.map_or(NEVER, position);
        let meaning = match retelling {
            Some(retelling) => (retelling.read)(operation, &mut self.data),
            None => model.read(operation, &mut self.data),
        };

        let (op, must) = match meaning {
            Ok(Meaning::Must(op)) => (op, true),
            Ok(Meaning::May(op)) => (op, false),
            Ok(Meaning::Never) => {
                if operation.outcome() == Outcome::Fail
                    && matches!(operation.f(), "write" | "enqueue" | "push" | "insert")
                {
                    self.failed_writes.push((start, ret));
                }
                return;
            }
            Err(reason) => {
                let name = retelling.map_or(model.name(), |retelling| retelling.name);
                self.unreadable = Some(format!("{}: the model {name} {reason}", operation.events()));
                return;
            }
        };

        let next = self.processes.len() as u32;
        let process = if model.is_paired() { *self.processes.entry(operation.session()).or_insert(next) } else { 0 };

        // A call of unknown outcome may take effect at any later time, even after its completion was recorded.
        let end = if must { ret } else { NEVER };
        let version = operation.completion.and_then(|completion| completion.version);

        if let Some(version) = version.filter(|_| must && model.family() == Family::Register) {
            self.versions.push((start, version));
        }
        self.calls.push(ModelCall { op, start, end, ret, process, must });
    }

    /// Returns some of the calls by themselves. Observations of products of calls outside are forgotten.
    pub(super) fn part(&self, model: &M, numbers: &[usize]) -> Vec<ModelCall<M::Op>> {
        let part = || numbers.iter().map(|&call| &self.calls[call].op);
        let inside: FxHashSet<_> = part().filter_map(|op| model.produces(op)).collect();
        let missing = part().filter_map(|op| model.observes(op)).filter(|datum| !inside.contains(datum));
        let missing: FxHashSet<_> = missing.collect();

        // An observation of a value that no call produced is kept, because it may be the contradiction.
        let produced = self.calls.iter().filter_map(|call| model.produces(&call.op));
        let outside: FxHashSet<_> = produced.filter(|datum| missing.contains(datum)).collect();

        let forget = |call: &ModelCall<M::Op>| {
            model.observes(&call.op).filter(|datum| outside.contains(datum)).and_then(|_| model.weaken(&call.op))
        };
        let calls = numbers.iter().map(|&call| &self.calls[call]);
        calls.map(|call| ModelCall { op: forget(call).unwrap_or_else(|| call.op.clone()), ..call.clone() }).collect()
    }
}

/// Returns the last return of a call that certainly happened.
pub(super) fn last_return<Op>(calls: &[ModelCall<Op>]) -> Option<u32> {
    calls.iter().filter(|call| call.must).map(|call| call.end).max()
}

fn position(position: usize) -> u32 {
    u32::try_from(position).expect("a history that fits into memory has fewer than 2^32 events")
}
