//! A brute-force reference for the levels: it tries every order of the operations, every order of the writes, and every
//! pair.

use std::collections::BTreeMap;

use grudge_checkers::history::{History, Operation, Outcome};
use grudge_checkers::ladder::Level;
use serde_json::Value;

pub struct Brute<'h> {
    operations: Vec<Operation<'h>>,
    versioned: bool,
}

fn happened(operation: &Operation<'_>) -> bool {
    operation.outcome() == Outcome::Ok
}

fn written<'h>(operation: &Operation<'h>) -> Option<&'h Value> {
    match operation.f() {
        "write" | "delete" => Some(&operation.invoke.value),
        "cas" => Some(&operation.invoke.value[1]),
        _ => None,
    }
}

/// Returns the value that an operation observed, given that it happened.
fn found<'h>(operation: &Operation<'h>) -> Option<&'h Value> {
    match operation.f() {
        "read" => operation.completion.map(|completion| &completion.value),
        "cas" => Some(&operation.invoke.value[0]),
        _ => None,
    }
}

fn version(operation: &Operation<'_>) -> Option<i64> {
    operation.completion.filter(|_| happened(operation)).and_then(|completion| completion.version)
}

fn is_deletion(operation: &Operation<'_>) -> bool {
    operation.f() == "delete"
}

fn finds_nothing(operation: &Operation<'_>) -> bool {
    operation.f() == "read" && found(operation).is_some_and(Value::is_null)
}

fn returned_before(one: &Operation<'_>, other: &Operation<'_>) -> bool {
    happened(one) && one.ret.is_some_and(|ret| ret < other.call)
}

fn user(operation: &Operation<'_>) -> String {
    let named = operation.invoke.extra.iter().find(|(column, _)| column == "user");
    named.map_or_else(|| format!("process {}", operation.process()), |(_, user)| user.clone())
}

/// The aspect of an operation that a session guarantee compares: the write that it saw, or its own.
#[derive(Clone, Copy, PartialEq)]
enum Side {
    Saw,
    Wrote,
}

fn sides(level: Level) -> (Side, Side) {
    match level {
        Level::ReadYourWrites => (Side::Wrote, Side::Saw),
        Level::MonotonicWrites => (Side::Wrote, Side::Wrote),
        Level::WritesFollowReads => (Side::Saw, Side::Wrote),
        _ => (Side::Saw, Side::Saw),
    }
}

const GUARANTEES: [Level; 5] = [
    Level::ReadYourWrites,
    Level::MonotonicReads,
    Level::MonotonicWrites,
    Level::WritesFollowReads,
    Level::MonotonicPerUser,
];

/// The position of a write in an order of the writes. The initial value is before them all.
type Age = i64;

/// A partial order under construction: its operations, the last write of each key, and the versions that were learnt.
#[derive(Clone)]
struct Sequence {
    done: Vec<bool>,
    holds: BTreeMap<Option<String>, usize>,
    /// The writes, in order.
    order: Vec<usize>,
    /// The deletions that have found their key absent.
    idle: Vec<usize>,
    learnt: BTreeMap<usize, i64>,
}

impl Sequence {
    /// The known versions must grow along the order of the writes. The deletion of an absent key may repeat the newest.
    fn has_growing_versions(&self) -> bool {
        let mut highest = i64::MIN;
        let mut is_newest = true;

        for write in &self.order {
            let is_idle = self.idle.contains(write);
            let Some(&version) = self.learnt.get(write) else {
                is_newest &= is_idle;
                continue;
            };

            if version < highest || (version == highest && !(is_idle && is_newest)) {
                return false;
            }
            highest = version;
            is_newest = true;
        }
        true
    }
}

impl<'h> Brute<'h> {
    pub fn new(history: &'h History) -> Self {
        let operations = history.operations().expect("the history pairs");
        let matters = |operation: &Operation<'_>| match operation.outcome() {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => written(operation).is_some(),
        };

        let operations: Vec<Operation<'h>> = operations.into_iter().filter(matters).collect();
        let versioned = operations.iter().any(|operation| version(operation).is_some());
        Brute { operations, versioned }
    }

    /// Returns whether the level holds, or none if its definition does not decide that.
    pub fn holds(&self, level: Level) -> Option<bool> {
        match level {
            Level::Linearizable => Some(self.has_order(returned_before)),
            Level::Sequential => {
                Some(self.has_order(|one, other| one.process() == other.process() && returned_before(one, other)))
            }
            Level::Convergent => self.converges(),
            guarantee if self.versioned => self.keeps_versions(guarantee),
            guarantee => self.fits(guarantee),
        }
    }

    fn has_order(&self, before: fn(&Operation<'_>, &Operation<'_>) -> bool) -> bool {
        let done = vec![false; self.operations.len()];
        let sequence =
            Sequence { done, holds: BTreeMap::new(), order: Vec::new(), idle: Vec::new(), learnt: BTreeMap::new() };
        self.extend(before, &sequence)
    }

    fn extend(&self, before: fn(&Operation<'_>, &Operation<'_>) -> bool, sequence: &Sequence) -> bool {
        let left: Vec<usize> = (0..self.operations.len()).filter(|&at| !sequence.done[at]).collect();
        if left.iter().all(|&at| !happened(&self.operations[at])) {
            return true;
        }

        left.iter().any(|&at| {
            let waits = left.iter().any(|&other| before(&self.operations[other], &self.operations[at]));
            !waits && self.step(at, sequence).is_some_and(|next| self.extend(before, &next))
        })
    }

    fn step(&self, at: usize, sequence: &Sequence) -> Option<Sequence> {
        let operation = &self.operations[at];
        let mut next = sequence.clone();
        next.done[at] = true;

        let key = operation.key().map(str::to_owned);
        let holds = sequence.holds.get(&key).copied();
        let value = holds.map_or(&Value::Null, |write| written(&self.operations[write]).expect("a write"));
        if found(operation).is_some_and(|found| found != value) {
            return None;
        }

        if operation.f() == "read" && self.versioned {
            // Deletions that have found the key absent do not count as its last write.
            let changes = sequence.order.iter().filter(|write| !sequence.idle.contains(write));
            let last = changes.map(|&write| &self.operations[write]).rfind(|write| write.key() == operation.key());
            if self.shows_null_write(operation) && last.and_then(version) != version(operation) {
                return None;
            }

            match (version(operation), holds) {
                (Some(_), _) if value.is_null() => {}
                (Some(version), Some(write)) => drop(next.learnt.insert(write, version)),
                (Some(_), None) => return None,
                (None, _) => {}
            }

            if holds.is_some_and(|write| sequence.learnt.get(&write).is_some_and(|known| next.learnt[&write] != *known))
            {
                return None;
            }
        }

        if written(operation).is_some() {
            next.holds.insert(key, at);
            next.order.push(at);
            next.idle.extend((is_deletion(operation) && value.is_null()).then_some(at));
            next.learnt.extend(version(operation).map(|version| (at, version)));
        }

        next.has_growing_versions().then_some(next)
    }

    /// Tries each version that each read may have. A read that may have seen a write without a version is left out, and
    /// then only a violation is certain.
    fn keeps_versions(&self, level: Level) -> Option<bool> {
        let possible: Vec<Vec<Option<Age>>> = self.operations.iter().map(|it| self.possible_versions(it)).collect();
        let mut choices = vec![BTreeMap::new()];
        for (operation, versions) in self.operations.iter().zip(&possible) {
            let extended = |choice: BTreeMap<usize, Option<Age>>| {
                versions
                    .iter()
                    .map(move |version| choice.clone().into_iter().chain([(operation.call, *version)]).collect())
            };
            choices = choices.into_iter().flat_map(extended).collect();
        }

        let is_kept = choices.iter().any(|choice| self.keeps_chosen_versions(level, choice));
        let mut all = self.operations.iter().zip(&possible);
        let is_clear = all.all(|(operation, versions)| operation.f() != "read" || !versions.contains(&None));
        (is_clear || !is_kept).then_some(is_kept)
    }

    fn possible_versions(&self, operation: &Operation<'_>) -> Vec<Option<Age>> {
        if self.shows_null_write(operation) {
            return self.versions_until_next_write(operation);
        }

        let is_inferred = |value: &&Value| operation.f() == "read" && (version(operation).is_none() || value.is_null());
        let Some(value) = found(operation).filter(is_inferred) else { return vec![version(operation)] };

        let sources = (0..self.operations.len()).filter(|&write| self.is_source(write, operation, value));
        let mut versions: Vec<Option<Age>> = sources.map(|write| version(&self.operations[write])).collect();
        versions.extend(value.is_null().then_some(Some(Age::MIN)));
        if versions.is_empty() { vec![None] } else { versions }
    }

    /// Returns true for a read of nothing whose version is that of a write of `null`. Any other says nothing.
    fn shows_null_write(&self, read: &Operation<'_>) -> bool {
        let null_writes = (0..self.operations.len()).filter(|&write| self.is_source(write, read, &Value::Null));
        let mut null_writes = null_writes.map(|write| &self.operations[write]).filter(|write| !is_deletion(write));
        finds_nothing(read) && version(read).is_some() && null_writes.any(|write| version(write) == version(read))
    }

    /// Returns the version of a read, and those of the deletions that follow it before its key is written again.
    fn versions_until_next_write(&self, read: &Operation<'_>) -> Vec<Option<Age>> {
        let later = self.operations.iter().filter(|it| it.key() == read.key() && version(it) > version(read));
        let (deletions, others): (Vec<_>, Vec<_>) =
            later.filter(|it| !finds_nothing(it)).partition(|it| is_deletion(it));

        let precedes_others = |deletion: &Option<Age>| others.iter().all(|other| *deletion < version(other));
        deletions.iter().map(version).filter(precedes_others).chain([version(read)]).collect()
    }

    /// `versions` has that of each operation, by the position of its call.
    fn keeps_chosen_versions(&self, level: Level, versions: &BTreeMap<usize, Option<Age>>) -> bool {
        let (first, then) = sides(level);
        let age = |side: Side, operation: &Operation<'_>| match (side, operation.f()) {
            (Side::Saw, "write" | "delete") | (Side::Wrote, "read") => None,
            _ => versions[&operation.call],
        };

        self.pairs(level).all(|(one, other)| match (age(first, one), age(then, other)) {
            (Some(earlier), Some(later)) if then == Side::Saw || is_deletion(other) => earlier <= later,
            (Some(earlier), Some(later)) => earlier < later,
            _ => true,
        })
    }

    /// Returns all pairs of operations that this level orders.
    fn pairs(&self, level: Level) -> impl Iterator<Item = (&Operation<'h>, &Operation<'h>)> {
        let by_key = !matches!(level, Level::MonotonicWrites | Level::WritesFollowReads);
        let together = move |one: &Operation<'_>, other: &Operation<'_>| match level {
            Level::MonotonicPerUser => user(one) == user(other),
            _ => one.process() == other.process(),
        };

        let all = self.operations.iter().flat_map(|one| self.operations.iter().map(move |other| (one, other)));
        all.filter(move |(one, other)| {
            together(one, other) && returned_before(one, other) && (!by_key || one.key() == other.key())
        })
    }

    /// Returns whether some order of the writes fits this guarantee, and those above it that hold.
    fn fits(&self, level: Level) -> Option<bool> {
        let writes: Vec<usize> =
            (0..self.operations.len()).filter(|&at| written(&self.operations[at]).is_some()).collect();
        let clear = self.operations.iter().filter(|operation| happened(operation)).all(|operation| {
            found(operation).is_none_or(|value| {
                let sources = writes.iter().filter(|&&write| self.is_source(write, operation, value)).count();
                sources == usize::from(!value.is_null())
            })
        });

        let mut orders = permutations(&writes);
        for guarantee in GUARANTEES {
            let mut fitting = orders.clone();
            fitting.retain(|order| self.fits_order(guarantee, order));
            if guarantee == level {
                return if fitting.is_empty() { Some(false) } else { clear.then_some(true) };
            }

            if !fitting.is_empty() {
                orders = fitting;
            }
        }

        None
    }

    fn is_source(&self, write: usize, reader: &Operation<'_>, value: &Value) -> bool {
        let write = &self.operations[write];
        write.key() == reader.key() && written(write) == Some(value)
    }

    fn fits_order(&self, level: Level, order: &[usize]) -> bool {
        let (first, then) = sides(level);
        let age = |side: Side, operation: &Operation<'_>| -> Option<Age> {
            let value = match side {
                Side::Wrote => written(operation)?,
                Side::Saw => found(operation).filter(|_| happened(operation))?,
            };

            if side == Side::Wrote {
                return order
                    .iter()
                    .position(|&write| self.operations[write].call == operation.call)
                    .map(|at| at as Age);
            }

            let mut sources = (0..order.len()).filter(|&at| self.is_source(order[at], operation, value));
            match (sources.next(), sources.next()) {
                (None, None) if value.is_null() => Some(-1),
                (Some(source), None) if !value.is_null() => Some(source as Age),
                _ => None,
            }
        };

        let fits = |one: &Operation<'_>, other: &Operation<'_>| match (age(first, one), age(then, other)) {
            (Some(one), Some(other)) if first == Side::Saw && then == Side::Wrote => one < other,
            (Some(one), Some(other)) => one <= other,
            _ => true,
        };

        let itself = level != Level::WritesFollowReads
            || self.operations.iter().all(|operation| operation.f() != "cas" || fits(operation, operation));
        itself && self.pairs(level).all(|(one, other)| fits(one, other))
    }

    fn converges(&self) -> Option<bool> {
        let mut compared = false;
        let mut doubtful = false;
        for key in self.operations.iter().map(Operation::key) {
            let here: Vec<&Operation<'_>> = self.operations.iter().filter(|operation| operation.key() == key).collect();
            let updates: Vec<&&Operation<'_>> = here.iter().filter(|operation| written(operation).is_some()).collect();
            let Some(quiet) = updates.iter().map(|update| update.ret.unwrap_or(update.call)).max() else { continue };
            let reads: Vec<&&Operation<'_>> =
                here.iter().filter(|operation| operation.f() == "read" && operation.call > quiet).collect();
            let node =
                |read: &Operation<'_>| read.node().map_or_else(|| format!("process {}", read.process()), str::to_owned);

            // A node may have several last reads, since reads that overlap have no order.
            let mut lasts: BTreeMap<String, Vec<Option<&Value>>> = BTreeMap::new();
            for read in &reads {
                if !reads.iter().any(|other| node(other) == node(read) && read.ret.is_none_or(|ret| ret < other.call)) {
                    lasts.entry(node(read)).or_default().push(found(read));
                }
            }

            compared |= lasts.len() > 1;
            let agree =
                |one: &[Option<&Value>], other: &[Option<&Value>]| one.iter().any(|value| other.contains(value));
            let lasts: Vec<Vec<Option<&Value>>> = lasts.into_values().collect();
            let common = |value: &Option<&Value>| lasts.iter().all(|other| other.contains(value));
            if lasts.iter().flatten().any(common) || lasts.is_empty() {
                continue;
            }

            let lost = |value: &Option<&Value>| updates.iter().any(|it| !happened(it) && written(it) == *value);
            let settled: Vec<&Vec<Option<&Value>>> = lasts.iter().filter(|last| !last.iter().any(lost)).collect();
            if settled.iter().any(|one| settled.iter().any(|other| !agree(one, other))) {
                return Some(false);
            }

            doubtful = true;
        }

        (compared && !doubtful).then_some(true)
    }
}

fn permutations(of: &[usize]) -> Vec<Vec<usize>> {
    let Some((first, rest)) = of.split_first() else { return vec![Vec::new()] };
    let shorter = permutations(rest);
    shorter
        .iter()
        .flat_map(|order| {
            (0..=order.len()).map(|at| {
                let mut order = order.clone();
                order.insert(at, *first);
                order
            })
        })
        .collect()
}
