//! A brute-force reference for isolation levels: it tries every set of committed transactions in every order.
//!
//! An order of commits gives each key its versions in order. Each level says which versions a transaction may read
//! then; see [`Trial::keeps`]. Nothing here is shared with the checker.

use std::collections::BTreeMap;

use grudge_checkers::history::{History, Operation, Outcome};
use grudge_checkers::transactions::{Isolation, Kind};
use serde_json::Value;

/// The rule for the versions that a transaction may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Model {
    ReadCommitted,
    CursorStability,
    MonotonicAtomicView,
    ReadAtomic,
    Causal,
    ParallelSnapshot,
    Snapshot,
    Serializable,
}

/// The order among clients that commits have to respect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Clients {
    None,
    Sessions,
    RealTime,
}

/// Splits a level into its parts. Returns none for `read-uncommitted`, which asks for no commits.
fn parts(level: Isolation) -> Option<(Model, Clients)> {
    let name = level.name();
    let (clients, model) = match (name.strip_prefix("strong-session-"), name.strip_prefix("strict-")) {
        (Some(model), _) => (Clients::Sessions, model),
        (_, Some(model)) => (Clients::RealTime, model),
        _ if name == "causal" => (Clients::Sessions, name),
        _ => (Clients::None, name),
    };

    let model = match model {
        "read-committed" => Model::ReadCommitted,
        "cursor-stability" => Model::CursorStability,
        "monotonic-atomic-view" => Model::MonotonicAtomicView,
        "read-atomic" => Model::ReadAtomic,
        "causal" => Model::Causal,
        "parallel-snapshot-isolation" => Model::ParallelSnapshot,
        "snapshot-isolation" => Model::Snapshot,
        "serializable" | "repeatable-read" => Model::Serializable,
        _ => return None,
    };
    Some((model, clients))
}

/// A read of other transactions' writes: a list, or the value of a register.
struct Read {
    key: usize,
    found: Vec<u64>,
    /// True if it is the last read before the transaction itself wrote the key.
    is_written_over: bool,
}

struct Txn {
    process: String,
    call: usize,
    ret: Option<usize>,
    has_committed: bool,
    reads: Vec<Read>,
    writes: BTreeMap<usize, Vec<u64>>,
    /// True if its reads agree with its own earlier reads.
    is_consistent: bool,
    /// True if it missed its own write, or read a value that it wrote only later or a list with a duplicate element.
    is_impossible: bool,
}

/// Returns each level that has commits, and whether the history satisfies it.
pub fn kept(history: &History, objects: Kind) -> Vec<(Isolation, bool)> {
    let operations = history.operations().expect("the history pairs");
    let mut keys = BTreeMap::new();
    let is_register = objects == Kind::RwRegister;
    let mut trial = Trial { is_register, txns: Vec::new(), left: Vec::new(), kept: Vec::new() };
    trial.txns.extend(operations.iter().filter(|op| op.outcome() != Outcome::Fail).map(|op| txn(op, &mut keys)));

    let levels = Isolation::every().filter_map(|level| Some((level, parts(level)?)));
    trial.left.extend(levels);
    let all: Vec<Isolation> = trial.left.iter().map(|(level, _)| *level).collect();
    if trial.txns.iter().all(|txn| !txn.is_impossible) {
        trial.extend(&mut Vec::new());
    }

    all.into_iter().map(|level| (level, trial.kept.contains(&level))).collect()
}

fn txn(operation: &Operation<'_>, keys: &mut BTreeMap<String, usize>) -> Txn {
    let has_committed = operation.outcome() == Outcome::Ok;
    let known = operation.completion.filter(|_| has_committed).unwrap_or(operation.invoke);
    let micros = known.value.as_array().expect("a list of micro-operations");
    let mut txn = Txn {
        process: operation.process().to_string(),
        call: operation.call,
        ret: operation.ret.filter(|_| has_committed),
        has_committed,
        reads: Vec::new(),
        writes: BTreeMap::new(),
        is_consistent: true,
        is_impossible: false,
    };

    let mut before: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    let will_write = |key: &Value, value: u64| {
        micros.iter().any(|micro| micro[0] != "r" && micro[1] == *key && micro[2].as_u64() == Some(value))
    };

    for micro in micros {
        let count = keys.len();
        let key = *keys.entry(micro[1].to_string()).or_insert(count);
        let own = txn.writes.get(&key).cloned().unwrap_or_default();
        if micro[0] != "r" {
            txn.writes.entry(key).or_default().push(micro[2].as_u64().expect("a number"));
            if own.is_empty()
                && let Some(read) = txn.reads.iter_mut().rev().find(|read| read.key == key)
            {
                read.is_written_over = true;
            }

            continue;
        }

        if !has_committed {
            continue;
        }

        let (mut found, is_list) = match &micro[2] {
            Value::Array(list) => (list.iter().filter_map(Value::as_u64).collect::<Vec<u64>>(), true),
            value => (value.as_u64().into_iter().collect(), false),
        };

        let shown = found.iter().filter(|value| own.contains(value));
        txn.is_impossible |=
            is_list && !shown.eq(own.iter().take(found.iter().filter(|value| own.contains(value)).count()));
        txn.is_impossible |= (1..found.len()).any(|at| found[..at].contains(&found[at]));
        txn.is_impossible |= found.iter().any(|value| !own.contains(value) && will_write(&micro[1], *value));

        // The transaction's own writes are stripped, so that only what it read of others remains.
        if is_list && found.ends_with(&own) {
            found.truncate(found.len() - own.len());
        } else if !is_list && !own.is_empty() && found.last() == own.last() {
            continue;
        } else if !own.is_empty() {
            txn.is_impossible = true;
        }

        if !is_list && found.last().is_some_and(|last| own.contains(last)) {
            continue;
        }

        while found.last().is_some_and(|last| own.contains(last)) {
            found.pop();
        }

        txn.is_consistent &= before.insert(key, found.clone()).is_none_or(|before| before == found);
        txn.reads.push(Read { key, found, is_written_over: false });
    }

    txn
}

struct Trial {
    is_register: bool,
    txns: Vec<Txn>,
    /// The levels for which no order has been found so far.
    left: Vec<(Isolation, (Model, Clients))>,
    kept: Vec<Isolation>,
}

impl Trial {
    fn extend(&mut self, order: &mut Vec<usize>) {
        if self.left.is_empty() {
            return;
        }

        let open = (0..self.txns.len()).filter(|at| !order.contains(at)).collect::<Vec<_>>();

        // Transactions of unknown outcome may be left out, so an order is complete once it has all that committed.
        if open.iter().all(|&at| !self.txns[at].has_committed) {
            self.judge(order);
        }

        for at in open {
            order.push(at);
            if self.reads_are_committed(order) {
                self.extend(order);
            }
            order.pop();
        }
    }

    /// Returns true if the transactions before the last one committed every version that it read.
    fn reads_are_committed(&self, order: &[usize]) -> bool {
        let (last, before) = order.split_last().expect("one was added");
        self.txns[*last].reads.iter().all(|read| self.version(read, before).is_some())
    }

    fn writers<'o>(&'o self, key: usize, order: &'o [usize]) -> impl Iterator<Item = usize> + 'o {
        order.iter().copied().filter(move |&at| self.txns[at].writes.contains_key(&key))
    }

    /// Returns the number of writers of the key after which the read's value was there.
    fn version(&self, read: &Read, order: &[usize]) -> Option<usize> {
        let mut list: Vec<u64> = Vec::new();
        if read.found.is_empty() {
            return Some(0);
        }

        for (count, writer) in (1..).zip(self.writers(read.key, order)) {
            let values = &self.txns[writer].writes[&read.key];
            list.extend(values);
            if read.found == if self.is_register { &values[values.len() - 1..] } else { &list[..] } {
                return Some(count);
            }
        }

        None
    }

    fn judge(&mut self, order: &[usize]) {
        let left = std::mem::take(&mut self.left);
        for (level, (model, clients)) in left {
            match self.keeps(order, model, clients) {
                true => self.kept.push(level),
                false => self.left.push((level, (model, clients))),
            }
        }
    }

    fn is_before(&self, clients: Clients, one: usize, other: usize) -> bool {
        let one = &self.txns[one];
        let other = &self.txns[other];
        one.ret.is_some_and(|ret| ret < other.call)
            && match clients {
                Clients::None => false,
                Clients::Sessions => one.process == other.process,
                Clients::RealTime => true,
            }
    }

    /// Returns true if the level holds when transactions commit in this order. Every read must follow its writer in it.
    fn keeps(&self, order: &[usize], model: Model, clients: Clients) -> bool {
        let count = order.len();
        let before = |one: usize, other: usize| self.is_before(clients, order[one], order[other]);
        if (0..count).any(|at| (0..at).any(|earlier| before(at, earlier))) {
            return false;
        }

        let txn = |at: usize| &self.txns[order[at]];
        if model >= Model::ReadAtomic && !(0..count).all(|at| txn(at).is_consistent) {
            return false;
        }

        // From here on, transactions are identified by their places in the order.
        let writers = |key: usize| (0..count).filter(|&at| txn(at).writes.contains_key(&key)).collect::<Vec<_>>();
        let version = |read: &Read| self.version(read, order).expect("it was there");
        let seen = |read: &Read| -> Vec<usize> {
            let count = version(read);
            let writers = &writers(read.key)[..count];
            if self.is_register { writers.last().copied().into_iter().collect() } else { writers.to_vec() }
        };

        match model {
            Model::ReadCommitted => true,
            Model::CursorStability => (0..count).all(|at| {
                let mut over = txn(at).reads.iter().filter(|read| read.is_written_over);
                over.all(|read| writers(read.key).iter().position(|writer| *writer == at) == Some(version(read)))
            }),
            Model::MonotonicAtomicView => (0..count).all(|at| {
                let mut known: Vec<usize> = Vec::new();
                txn(at).reads.iter().all(|read| {
                    let is_new =
                        writers(read.key)[version(read)..].iter().all(|later| *later == at || !known.contains(later));
                    known.extend(seen(read));
                    is_new
                })
            }),
            Model::ReadAtomic | Model::Causal | Model::ParallelSnapshot => {
                let mut visible = vec![vec![false; count]; count];
                for at in 0..count {
                    let mut direct: Vec<usize> = (0..at).filter(|&earlier| before(earlier, at)).collect();
                    direct.extend(txn(at).reads.iter().flat_map(seen));

                    if model == Model::ParallelSnapshot {
                        let conflicts =
                            |earlier: &usize| txn(*earlier).writes.keys().any(|key| txn(at).writes.contains_key(key));
                        direct.extend((0..at).filter(conflicts));
                    }

                    for earlier in direct {
                        visible[at][earlier] = true;
                        if model != Model::ReadAtomic {
                            let further = visible[earlier].clone();
                            visible[at].iter_mut().zip(further).for_each(|(seen, further)| *seen |= further);
                        }
                    }
                }

                (0..count).all(|at| {
                    let mut reads = txn(at).reads.iter();
                    reads.all(|read| writers(read.key)[version(read)..].iter().all(|&later| !visible[at][later]))
                })
            }
            Model::Snapshot | Model::Serializable => (0..count).all(|at| {
                let earliest = match model {
                    Model::Snapshot => (0..at).filter(|&earlier| before(earlier, at)).max().map_or(0, |last| last + 1),
                    _ => at,
                };

                // Some snapshot must explain all reads, with no conflicting write between it and the commit.
                (earliest..=at).any(|snapshot| {
                    let is_free = |key: &usize| !writers(*key).iter().any(|writer| (snapshot..at).contains(writer));
                    let shows = |read: &Read| {
                        writers(read.key).iter().filter(|writer| **writer < snapshot).count() == version(read)
                    };
                    txn(at).writes.keys().all(is_free) && txn(at).reads.iter().all(shows)
                })
            }),
        }
    }
}
