//! A brute-force reference for the levels by timestamps: it tries every moment at which lost transactions may have
//! committed.

use grudge_checkers::history::{History, Outcome};
use grudge_checkers::transactions::{Isolation, Kind as Objects};
use serde_json::Value;

/// The order among clients that timestamps have to respect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Nothing,
    Process,
    RealTime,
}

#[derive(Clone, Debug)]
struct Txn {
    process: u64,
    call: usize,
    ret: Option<usize>,
    micros: Vec<Value>,
    commit: Option<i64>,
    snapshot: Option<i64>,
    /// True if it has an answer with the timestamps that it needs.
    is_known: bool,
}

impl Txn {
    fn writes(&self) -> impl Iterator<Item = (&Value, &Value)> {
        self.micros.iter().filter(|micro| micro[0] != "r").map(|micro| (&micro[1], &micro[2]))
    }

    fn is_reader(&self) -> bool {
        self.writes().next().is_none()
    }

    /// Returns the timestamp that later transactions have to follow.
    fn end(&self) -> i64 {
        if self.is_reader() {
            self.snapshot.or(self.commit).expect("it is known")
        } else {
            self.commit.expect("it has one")
        }
    }
}

/// A history, and the level that it is checked for.
pub struct Literal {
    objects: Objects,
    has_snapshots: bool,
    order: Order,
    txns: Vec<Txn>,
    answered: Vec<Txn>,
    foresight: bool,
    /// True if a timestamp is missing, two commits have the same one, or a value was written twice.
    pub is_unclear: bool,
}

impl Literal {
    pub fn new(history: &History, objects: Objects, level: Isolation) -> Literal {
        let name = level.name();
        let order = match name {
            _ if name.starts_with("strict-") => Order::RealTime,
            _ if name.starts_with("strong-session-") => Order::Process,
            _ => Order::Nothing,
        };

        let has_snapshots = name.ends_with("snapshot-isolation");
        let mut txns = Vec::new();
        let mut answered = Vec::new();
        let mut is_unclear = false;
        let operations = history.operations().expect("the history pairs");
        let micros = operations.iter().flat_map(|it| it.invoke.value.as_array().expect("micro-operations"));
        let writes = micros.filter(|micro| micro[0] != "r");

        is_unclear |= has_duplicates(writes.map(|micro| format!("{} {}", micro[1], micro[2])).collect());
        for operation in operations.iter().filter(|it| it.outcome() != Outcome::Fail) {
            let answer = operation.success();
            let micros = answer.map_or(&operation.invoke.value, |event| &event.value);
            let text = answer.and_then(|event| event.extra.first()).map(|(_, text)| text.parse().expect("a number"));
            let grudge_checkers::history::Process::Client(process) = operation.process() else { continue };
            let mut txn = Txn {
                process,
                call: operation.call,
                ret: operation.ret.filter(|_| answer.is_some()),
                micros: micros.as_array().expect("micro-operations").clone(),
                commit: answer.and_then(|event| event.version),
                snapshot: text,
                is_known: false,
            };

            txn.is_known = answer.is_some()
                && if txn.is_reader() {
                    txn.snapshot.or(txn.commit).is_some()
                } else {
                    txn.commit.is_some() && (!has_snapshots || txn.snapshot.is_some())
                };

            is_unclear |= answer.is_some() && !txn.is_known;
            if answer.is_some() {
                answered.push(txn.clone());
            }

            if txn.is_known || !txn.is_reader() {
                txns.push(txn);
            }
        }

        let commits = txns.iter().filter(|txn| txn.is_known && !txn.is_reader()).map(|txn| txn.commit);
        is_unclear |= has_duplicates(commits.collect());
        Literal { objects, has_snapshots, order, txns, answered, foresight: true, is_unclear }
    }

    /// Returns the number of transactions that may have committed at any time.
    pub fn lost(&self) -> usize {
        self.txns.iter().filter(|txn| !txn.is_known).count()
    }

    /// Returns true if some commits of the lost transactions satisfy the definitions. Without `foresight`, nobody may
    /// read from a transaction that was called after the reader returned, which rules out such writers of a repeated
    /// value.
    pub fn holds(&mut self, foresight: bool) -> bool {
        self.foresight = foresight;
        let known = self.txns.iter().filter(|txn| txn.is_known);
        let mut times: Vec<i64> = known.flat_map(|txn| [txn.commit, txn.snapshot]).flatten().collect();
        times.extend(times.clone().iter().flat_map(|time| (1..4).map(move |before| time - before)));
        times.push(times.iter().max().map_or(0, |last| last + 1));
        times.sort_unstable();
        times.dedup();
        self.try_all(&mut self.txns.clone(), 0, &times)
    }

    fn try_all(&self, txns: &mut Vec<Txn>, at: usize, times: &[i64]) -> bool {
        let Some(txn) = txns.get(at) else { return self.is_as_defined(txns) };
        if txn.is_known {
            return self.try_all(txns, at + 1, times);
        }

        let given = txn.commit;
        let moments = given.map_or_else(|| times.to_vec(), |given| vec![given]);
        let never = txn.ret.is_none().then_some(None);
        for commit in moments.into_iter().map(Some).chain(never) {
            txns[at].commit = commit;
            if self.try_all(txns, at + 1, times) {
                return true;
            }
        }

        txns[at].commit = given;
        false
    }

    fn is_as_defined(&self, txns: &[Txn]) -> bool {
        let committed: Vec<&Txn> = txns.iter().filter(|txn| txn.is_known || txn.commit.is_some()).collect();
        let is_backwards = |txn: &Txn| self.has_snapshots && !txn.is_reader() && txn.snapshot > txn.commit;
        self.answered.iter().all(|txn| self.sees_itself(txn))
            && committed.iter().all(|txn| !txn.is_known || (!is_backwards(txn) && self.reads_right(txn, &committed)))
            && committed.iter().all(|one| committed.iter().all(|other| self.are_apart(one, other)))
            && committed.iter().all(|one| committed.iter().all(|other| self.are_in_order(one, other)))
    }

    fn reads_right(&self, txn: &Txn, committed: &[&Txn]) -> bool {
        let sees = |other: &Txn| match (txn.is_reader(), other.commit) {
            (_, None) => false,
            (true, Some(commit)) => commit <= txn.end(),
            (false, commit) if self.has_snapshots => commit <= txn.snapshot,
            (false, commit) => commit < txn.commit,
        };

        let mut seen: Vec<&&Txn> =
            committed.iter().filter(|other| !other.is_reader() && other.call != txn.call && sees(other)).collect();
        seen.sort_by_key(|other| other.commit);

        let reads = |key: &Value| txn.micros.iter().any(|micro| micro[0] == "r" && micro[1] == *key);
        let is_future = |other: &&&Txn| Some(other.call) > txn.ret && other.writes().any(|(key, _)| reads(key));
        if !self.foresight && seen.iter().any(is_future) {
            return false;
        }

        let mut state: Vec<(&Value, &Value)> = seen.iter().flat_map(|other| other.writes()).collect();
        txn.micros.iter().all(|micro| {
            if micro[0] != "r" {
                state.push((&micro[1], &micro[2]));
                return true;
            }

            let mut values = state.iter().filter(|(key, _)| **key == micro[1]).map(|(_, value)| *value);
            match self.objects {
                Objects::ListAppend => values.eq(micro[2].as_array().expect("a list")),
                Objects::RwRegister => values.next_back().unwrap_or(&Value::Null) == &micro[2],
            }
        })
    }

    /// Returns true if a transaction reads its own latest writes, and its reads before them are repeatable.
    fn sees_itself(&self, txn: &Txn) -> bool {
        let mut own: Vec<(&Value, &Value)> = Vec::new();
        txn.micros.iter().all(|micro| {
            if micro[0] != "r" {
                own.push((&micro[1], &micro[2]));
                return true;
            }

            let values: Vec<&Value> =
                own.iter().filter(|(key, _)| **key == micro[1]).map(|(_, value)| *value).collect();
            let mut reads = txn.micros.iter().filter(|other| other[0] == "r" && other[1] == micro[1]);
            if values.is_empty() && reads.next().is_some_and(|first| first[2] != micro[2]) {
                return false;
            }

            match micro[2].as_array().filter(|_| self.objects == Objects::ListAppend) {
                Some(list) => values.iter().rev().copied().eq(list.iter().rev().take(values.len())),
                None => values.last().is_none_or(|last| **last == micro[2]),
            }
        })
    }

    /// Returns true unless the two write the same key and overlap.
    fn are_apart(&self, one: &Txn, other: &Txn) -> bool {
        if one.call == other.call || !one.writes().any(|(key, _)| other.writes().any(|(other, _)| key == other)) {
            return true;
        }

        // The snapshot of a lost one may have been taken just before its commit.
        let follows = |one: &Txn, other: &Txn| match other.snapshot.filter(|_| other.is_known && self.has_snapshots) {
            Some(snapshot) => one.commit <= Some(snapshot),
            None => one.commit < other.commit,
        };
        follows(one, other) || follows(other, one)
    }

    /// Returns true unless `one` ended before `other` began and their timestamps contradict that.
    fn are_in_order(&self, one: &Txn, other: &Txn) -> bool {
        let is_before = one.is_known && one.ret.is_some_and(|ret| ret < other.call);
        let counts = match self.order {
            Order::Nothing => false,
            Order::Process => one.process == other.process,
            Order::RealTime => true,
        };

        if !is_before || !counts {
            return true;
        }

        match (other.is_known, other.is_reader()) {
            (true, true) => one.end() <= other.end(),
            (true, false) if self.has_snapshots => Some(one.end()) <= other.snapshot,
            _ => Some(one.end()) < other.commit,
        }
    }
}

fn has_duplicates<T: Ord>(mut values: Vec<T>) -> bool {
    let count = values.len();
    values.sort_unstable();
    values.dedup();
    values.len() < count
}
