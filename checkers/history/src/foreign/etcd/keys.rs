//! Translates the effects of a request on its keys to operations on registers.

use indexmap::IndexMap;
use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use super::records::{Condition, EtcdOperation, EtcdRecord, EtcdResult, EtcdStep, Put, Range, Txn, Type};
use crate::Kind;

/// An operation on one key.
pub(super) struct RegisterOperation {
    pub(super) key: String,
    pub(super) f: &'static str,
    pub(super) value: Value,
    pub(super) kind: Kind,
    /// True if it is no operation of the client: a lease that ends deletes a key at any time.
    pub(super) is_expiry: bool,
}

/// The numbers of operations that registers do not express.
#[derive(Debug, Default)]
pub(super) struct Unexpressed {
    several_keys: usize,
    old_reads: usize,
    leased: usize,
    conditions: usize,
}

impl Unexpressed {
    /// Returns a sentence about the parts of the history that were not checked, if there are any.
    pub(super) fn reason(&self) -> Option<String> {
        let all = [
            (self.several_keys, "requests for several keys, which were judged key by key"),
            (self.old_reads, "reads of an old revision"),
            (self.leased, "puts under a lease, which may have ended at any time"),
            (self.conditions, "conditions or results that ask for more than a known value"),
        ];

        let parts: Vec<String> =
            all.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{what} ({count})")).collect();
        (!parts.is_empty())
            .then(|| format!("no key contradicts it, but registers do not tell all: {}", parts.join("; ")))
    }
}

/// The value that each key got at a revision, as far as records contain it. Conditions refer to values by revision.
#[derive(Debug, Default)]
pub(super) struct KnownValues(FxHashMap<String, KeyValues>);

#[derive(Debug, Default)]
struct KeyValues {
    by_revision: FxHashMap<i64, Value>,
    /// The revision at which the key got a value; none if it got the value more than once.
    revisions: FxHashMap<Value, Option<i64>>,
}

impl KnownValues {
    pub(super) fn learn(&mut self, record: &EtcdRecord) {
        let EtcdRecord { input, output, .. } = record;
        let results = output.txn.iter().flat_map(|txn| &txn.results);
        let keys_only = input.range.as_ref().is_some_and(|range| range.keys_only);
        let found = results.chain(&output.range).flat_map(|found| found.pairs.iter().flatten());

        for pair in found.filter(|_| !keys_only) {
            self.insert(&pair.key, pair.mod_revision, pair.value.datum());
        }

        if let (Some(txn), Some(answer)) = (&input.txn, &output.txn) {
            let steps = branch(txn, answer.failure).iter();
            for put in steps.filter(|step| step.r#type == EtcdStep::Put).map(|step| &step.put) {
                self.insert(&put.key, output.revision, put.value.datum());
            }
        }
    }

    fn insert(&mut self, key: &str, revision: i64, value: Value) {
        if !self.0.contains_key(key) {
            self.0.insert(key.to_owned(), KeyValues::default());
        }

        let Some(values) = self.0.get_mut(key) else { return };
        if values.by_revision.insert(revision, value.clone()).is_none() {
            values.revisions.entry(value).and_modify(|known| *known = None).or_insert(Some(revision));
        }
    }

    /// Returns the value that a key got at a revision, and true if it got the value only then.
    fn get(&self, key: &str, revision: i64) -> Option<(&Value, bool)> {
        let values = self.0.get(key)?;
        let value = values.by_revision.get(&revision)?;
        Some((value, values.revisions.get(value) == Some(&Some(revision))))
    }
}

/// The effect of one request on one key.
#[derive(Default)]
struct KeyEffect {
    /// The value before, if it is known; null if the key was absent.
    before: Option<Value>,
    /// The value afterwards, if the request changed it; null if it deleted the key.
    after: Option<Value>,
}

type KeyEffects = IndexMap<String, KeyEffect>;

/// Returns the operations of a request.
pub(super) fn operations(
    record: &EtcdRecord,
    known: &KnownValues,
    unexpressed: &mut Unexpressed,
) -> Vec<RegisterOperation> {
    let EtcdRecord { input, output, .. } = record;
    match (input.r#type, &input.range, &input.txn) {
        (Type::Range, Some(range), _) => {
            let Some(found) = &output.range else { return Vec::new() };
            // A read of the newest revision is a normal read.
            if range.revision != 0 && range.revision != output.revision {
                unexpressed.old_reads += 1;
                return Vec::new();
            }

            let mut effects = KeyEffects::default();
            add_reads(range, found, known, unexpressed, &mut effects);
            unexpressed.several_keys += usize::from(!range.end.is_empty());
            to_operations(effects, Kind::Ok)
        }
        (Type::Txn, _, Some(txn)) => transaction(txn, record, known, unexpressed),
        _ => Vec::new(),
    }
}

pub(super) fn branch(txn: &Txn, failure: bool) -> &[EtcdOperation] {
    if failure { &txn.operations_on_failure } else { &txn.operations_on_success }
}

fn transaction(
    txn: &Txn,
    record: &EtcdRecord,
    known: &KnownValues,
    unexpressed: &mut Unexpressed,
) -> Vec<RegisterOperation> {
    let Some(answer) = &record.output.txn else {
        return without_response(txn, record.output.persisted, known, unexpressed);
    };
    let steps = branch(txn, answer.failure);
    let mut effects = KeyEffects::default();

    // A failure does not show which condition was false, so only success reveals earlier values.
    if !answer.failure {
        expect(txn, known, unexpressed, &mut effects);
    }

    for (at, step) in steps.iter().enumerate() {
        let found = answer.results.get(at);
        match (step.r#type, found) {
            (EtcdStep::Range, Some(found)) => add_reads(&step.range, found, known, unexpressed, &mut effects),
            (EtcdStep::Range, None) => unexpressed.conditions += 1,
            (EtcdStep::Put, _) => effects.entry(step.put.key.clone()).or_default().after = Some(step.put.value.datum()),

            // A delete that removed nothing is a read of an absent key.
            (EtcdStep::Delete, Some(found)) if found.deleted == 0 => {
                let is_consistent = effects.entry(step.delete.key.clone()).or_default().see(Value::Null);
                unexpressed.conditions += usize::from(!is_consistent);
            }
            (EtcdStep::Delete, _) => effects.entry(step.delete.key.clone()).or_default().after = Some(Value::Null),
        }
    }

    unexpressed.several_keys += usize::from(effects.len() > 1);
    let mut operations = to_operations(effects, Kind::Ok);
    if answer.failure && steps.is_empty() {
        operations.extend(failed_cas(txn, known));
    }

    operations.extend(expiries(steps, unexpressed));
    operations
}

/// Returns the operations of a request without a response. They may have happened, or have certainly happened if it was
/// persisted without conditions.
fn without_response(
    txn: &Txn,
    is_persisted: bool,
    known: &KnownValues,
    unexpressed: &mut Unexpressed,
) -> Vec<RegisterOperation> {
    let is_certain = is_persisted && txn.conditions.is_empty();
    let mut operations = Vec::new();

    // Either branch may have run.
    for failure in [false, true] {
        let steps = branch(txn, failure);
        let mut effects = KeyEffects::default();
        for step in steps {
            match step.r#type {
                EtcdStep::Range => {}
                EtcdStep::Put => effects.entry(step.put.key.clone()).or_default().after = Some(step.put.value.datum()),
                EtcdStep::Delete => effects.entry(step.delete.key.clone()).or_default().after = Some(Value::Null),
            }
        }

        unexpressed.several_keys += usize::from(effects.len() > 1);
        if !failure && !effects.is_empty() {
            expect(txn, known, unexpressed, &mut effects);
            effects.retain(|_, effect| effect.after.is_some());
        }

        operations.extend(to_operations(effects, if is_certain { Kind::Ok } else { Kind::Info }));
        operations.extend(expiries(steps, unexpressed));
    }

    operations
}

/// Adds the values before the request that follow from its conditions, which all held.
fn expect(txn: &Txn, known: &KnownValues, unexpressed: &mut Unexpressed, effects: &mut KeyEffects) {
    for condition in &txn.conditions {
        let is_known = expected(condition, known).is_some_and(|(value, is_unique)| {
            effects.entry(condition.key.clone()).or_default().before.replace(value).is_none() && is_unique
        });
        unexpressed.conditions += usize::from(!is_known);
    }
}

/// Returns the value that a condition demands, and true if that is all it demands.
fn expected(condition: &Condition, known: &KnownValues) -> Option<(Value, bool)> {
    match (condition.expected_revision, condition.expected_version) {
        (0, 0) => Some((Value::Null, true)),
        (revision, 0) => known.get(&condition.key, revision).map(|(value, is_unique)| (value.clone(), is_unique)),
        _ => None,
    }
}

/// Returns the failed compare-and-set of one key, if the request was one.
fn failed_cas(txn: &Txn, known: &KnownValues) -> Option<RegisterOperation> {
    let [condition] = &txn.conditions[..] else { return None };
    let [step] = &txn.operations_on_success[..] else { return None };

    let is_cas = step.r#type == EtcdStep::Put && step.put.key == condition.key;
    let (old, _) = expected(condition, known)?;
    let value = json!([old, step.put.value.datum()]);
    is_cas.then(|| RegisterOperation {
        key: condition.key.clone(),
        f: "cas",
        value,
        kind: Kind::Fail,
        is_expiry: false,
    })
}

/// Returns the possible deletions of keys that were put under a lease, at any time after that.
fn expiries(steps: &[EtcdOperation], unexpressed: &mut Unexpressed) -> Vec<RegisterOperation> {
    let leased = steps.iter().filter(|step| step.r#type == EtcdStep::Put && step.put.lease != 0).map(|step| &step.put);
    let expiry = |put: &Put| RegisterOperation {
        key: put.key.clone(),
        f: "cas",
        value: json!([put.value.datum(), null]),
        kind: Kind::Info,
        is_expiry: true,
    };

    let operations: Vec<RegisterOperation> = leased.map(expiry).collect();
    unexpressed.leased += operations.len();
    operations
}

/// Adds the values that a read found.
fn add_reads(
    range: &Range,
    found: &EtcdResult,
    known: &KnownValues,
    unexpressed: &mut Unexpressed,
    effects: &mut KeyEffects,
) {
    let Some(pairs) = &found.pairs else {
        unexpressed.conditions += 1;
        return;
    };

    // An empty result for a single key shows that the key was absent.
    if range.end.is_empty() && pairs.is_empty() {
        unexpressed.conditions += usize::from(!effects.entry(range.start.clone()).or_default().see(Value::Null));
    }

    for pair in pairs {
        // A read of keys alone identifies each value by its revision.
        let value = if range.keys_only {
            known.get(&pair.key, pair.mod_revision).map(|(value, _)| value.clone())
        } else {
            Some(pair.value.datum())
        };

        let is_known = value.is_some_and(|value| effects.entry(pair.key.clone()).or_default().see(value));
        unexpressed.conditions += usize::from(!is_known);
    }
}

impl KeyEffect {
    /// Adds the value that a step found; false if that contradicts the steps before it.
    fn see(&mut self, value: Value) -> bool {
        match &self.after {
            Some(after) => *after == value,
            None => *self.before.get_or_insert_with(|| value.clone()) == value,
        }
    }
}

/// Returns the operation on each key that has the effect of the request.
fn to_operations(effects: KeyEffects, kind: Kind) -> Vec<RegisterOperation> {
    let operation = |(key, effect)| {
        let (f, value) = match effect {
            KeyEffect { before: Some(before), after: Some(after) } => ("cas", json!([before, after])),
            KeyEffect { before: Some(before), after: None } => ("read", before),
            KeyEffect { before: None, after: Some(after) } => ("write", after),
            KeyEffect { before: None, after: None } => return None,
        };
        Some(RegisterOperation { key, f, value, kind, is_expiry: false })
    };
    effects.into_iter().filter_map(operation).collect()
}
