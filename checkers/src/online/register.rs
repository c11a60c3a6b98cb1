//! Incremental monitor of registers to which each value is written once.
//!
//! A value is *seen* once an operation has returned which shows that it was written: its write, a read or
//! compare-and-set that found it, or one that shows the same of a value that a compare-and-set made of it. Until then
//! its write is *pending*: still open, or of unknown outcome. Seen values belong to [runs](super::zones). The
//! violations are those of the algorithm for whole histories:
//!
//! 1. a value is observed, but no operation that was called in time wrote it, or its write failed;
//! 2. two compare-and-sets replace the same value, or several take theirs from each other in a cycle;
//! 3. a value is observed by a call that was made after an operation had returned which shows that the value had been
//!    replaced;
//! 4. two runs clash.
//!
//! By rule 3 a run is in order inside: the operation that replaces a value is seen at some moment for the first time,
//! and nothing that comes later in the run has returned before. All rules are checked at each return, so each violation
//! is found with its last event.
//!
//! # Memory
//!
//! Runs are removed as in [`Zones::forget`], and of a run the values that were replaced before every pending call was
//! made: to observe them from now on violates rule 3. So a value that is not stored cannot be observed: it was never
//! written, or was removed. A pending write of unknown outcome stays.
//!
//! If a removed value is written again, the monitor does not notice, and the result is still correct: by the argument
//! for removal, which only concerns calls that had returned, no later call can have the value from the first write.

use std::collections::BTreeSet;
use std::sync::Arc;

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, Operation, Outcome};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::zones::{RunId, ZoneEnd, Zones};
use super::{KeyMonitors, Monitor, ShownOperation, Violation, violation};

/// The treatment of reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// Reads have to be linearizable.
    Judged,
    /// Reads are ignored, because a node may be behind.
    Ignored,
}

/// Monitors of registers, by key.
pub(super) struct RegisterMonitors {
    reads: Reads,
    keys: KeyMonitors<RegisterMonitor>,
}

impl RegisterMonitors {
    pub(super) fn new(reads: Reads) -> Self {
        RegisterMonitors { reads, keys: KeyMonitors::default() }
    }

    /// Tells whether operations with this name are checked.
    fn is_checked(&self, f: &str) -> bool {
        f != "read" || self.reads == Reads::Judged
    }
}

impl Monitor for RegisterMonitors {
    fn called(&mut self, invoke: &Event, at: usize) {
        if self.is_checked(&invoke.f) {
            self.keys.called(invoke, |register| register.called(invoke, at));
        }
    }

    fn ended(&mut self, operation: &Operation<'_>) -> Option<Witness> {
        if !self.is_checked(operation.f()) {
            return None;
        }
        self.keys.ended(operation, |register| Ok(register.ended(operation)))
    }

    fn limitation(&self) -> Option<String> {
        self.keys.limitation.clone()
    }

    fn remembers(&self) -> usize {
        self.keys.active().map(RegisterMonitor::remembers).sum()
    }
}

/// A value as a key of a table, compact if it is a natural number.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ValueKey {
    Natural(u64),
    Text(Box<str>),
}

impl ValueKey {
    fn of(value: &Value) -> ValueKey {
        value.as_u64().map_or_else(|| ValueKey::Text(value.to_string().into()), ValueKey::Natural)
    }
}

/// A write that no returned operation has observed.
struct PendingWrite {
    /// The value that a compare-and-set expected.
    old: Option<ValueKey>,
    call: usize,
    invoke: Arc<Event>,
}

impl PendingWrite {
    fn shown(&self) -> ShownOperation {
        ShownOperation { invoke: Arc::clone(&self.invoke), completion: None, call: self.call, ret: None }
    }
}

/// A value that was certainly written.
struct SeenValue {
    run: RunId,
    /// None for the initial value.
    writer: Option<ShownOperation>,
    replaced: Option<Replacement>,
}

/// The replacement of a value.
struct Replacement {
    /// Position by which it had happened.
    by: usize,
    /// The operation that replaced the value.
    replacer: ShownOperation,
    /// The operation that shows it with its return.
    evidence: ShownOperation,
}

/// The monitor of one register.
struct RegisterMonitor {
    /// Positions of calls that have not returned.
    open: BTreeSet<usize>,
    pending: FxHashMap<ValueKey, PendingWrite>,
    seen: FxHashMap<ValueKey, SeenValue>,
    runs: Zones,
    /// Number of stored items above which old ones are removed.
    collect_at: usize,
}

/// Number of stored items that are never worth removing.
const MIN_STORED: usize = 16;

impl Default for RegisterMonitor {
    fn default() -> Self {
        let mut runs = Zones::default();
        let initial = SeenValue { run: runs.add_initial(), writer: None, replaced: None };
        let seen = FxHashMap::from_iter([(ValueKey::of(&Value::Null), initial)]);
        RegisterMonitor { open: BTreeSet::new(), pending: FxHashMap::default(), seen, runs, collect_at: MIN_STORED }
    }
}

impl RegisterMonitor {
    /// Takes a call.
    ///
    /// # Errors
    /// The reason why the register can no longer be monitored.
    fn called(&mut self, invoke: &Event, at: usize) -> Result<(), String> {
        let event = || format!("event {}", invoke.index);
        let (old, new) = match (invoke.f.as_str(), invoke.value.as_array().map(Vec::as_slice)) {
            ("read", _) => (None, None),
            ("write", _) => (None, Some(ValueKey::of(&invoke.value))),
            ("cas", Some([old, new])) => (Some(ValueKey::of(old)), Some(ValueKey::of(new))),
            ("cas", _) => {
                return Err(format!(
                    "{}: expected `[old, new]` as the value of a cas, found `{}`",
                    event(),
                    invoke.value
                ));
            }
            (f, _) => return Err(format!("{}: expected `read`, `write` or `cas`, found `{f}`", event())),
        };

        self.open.insert(at);
        let Some(new) = new else { return Ok(()) };

        // The rules identify a write by its value, so they do not hold once a value repeats.
        if self.seen.contains_key(&new) || self.pending.contains_key(&new) || old.as_ref() == Some(&new) {
            return Err(format!("{}: {} is written a second time", event(), invoke.value));
        }

        self.pending.insert(new, PendingWrite { old, call: at, invoke: Arc::new(invoke.clone()) });
        Ok(())
    }

    /// Takes the end of a call.
    ///
    /// # Errors
    /// The violation that it shows.
    fn ended(&mut self, operation: &Operation<'_>) -> Result<(), Violation> {
        self.open.remove(&operation.call);

        let (value, is_read) = match (operation.f(), operation.completion) {
            ("read", Some(completion)) => (&completion.value, true),
            ("cas", _) => (&operation.invoke.value[1], false),
            _ => (&operation.invoke.value, false),
        };

        let name = ValueKey::of(value);
        match operation.outcome() {
            Outcome::Ok => self.returned(operation, &name, is_read)?,
            Outcome::Fail if !is_read => self.failed(operation, &name)?,

            // A write of unknown outcome stays pending: it may take effect at any later time.
            Outcome::Fail | Outcome::Info => {}
        }

        if self.seen.len() + self.runs.len() > self.collect_at {
            self.forget(operation.ret.unwrap_or(operation.call));
        }

        Ok(())
    }

    /// Takes a failed update, whose value must not have been seen.
    fn failed(&mut self, operation: &Operation<'_>, name: &ValueKey) -> Result<(), Violation> {
        if self.pending.remove(name).is_some() {
            return Ok(());
        }

        // Rule 1: the value is no longer pending, so it was observed although its write failed.
        let Some(seen) = self.seen.get(name) else { return Ok(()) };
        let failed = ShownOperation::of(operation);
        let evidence = self.runs.zone(seen.run).first.iter().chain(&self.runs.zone(seen.run).last);
        let evidence: Vec<ShownOperation> = evidence.map(|end| end.shown.clone()).collect();
        let saw = evidence.first().map_or_else(String::new, ShownOperation::describe);
        let events = operation.events();

        violation(
            format!("{saw}, but the update that could have put it there had failed ({events})"),
            [failed].into_iter().chain(evidence),
        )
    }

    /// Takes a successful operation that read or wrote the value `name`.
    fn returned(&mut self, operation: &Operation<'_>, name: &ValueKey, is_read: bool) -> Result<(), Violation> {
        let shown = ShownOperation::of(operation);
        let ret = operation.ret.unwrap_or(operation.call);
        self.mark_seen(name, &shown, ret)?;

        let Some(seen) = self.seen.get_mut(name) else { return Ok(()) };
        if is_read {
            // Rule 3: a read must not return a value that was known to be replaced before it began.
            if let Some(Replacement { replacer, evidence, .. }) =
                seen.replaced.as_ref().filter(|replaced| replaced.by < operation.call)
            {
                let reason = if replacer.invoke.index == evidence.invoke.index {
                    format!("{}, although {} before that began", shown.describe(), replacer.describe())
                } else {
                    format!(
                        "{}, although {}, and {} before that began, which shows it",
                        shown.describe(),
                        replacer.describe(),
                        evidence.describe()
                    )
                };

                return violation(
                    reason,
                    [shown, replacer.clone(), evidence.clone()].into_iter().chain(seen.writer.clone()),
                );
            }
        } else {
            seen.writer = Some(shown.clone());
        }

        // Rule 4: the operation may widen the zone of its run, which must not clash with another.
        let run = seen.run;
        let made_by = seen.writer.clone();
        let end = || ZoneEnd { shown, made_by };
        match self.runs.extend(run, operation.call, Some(ret), end) {
            Some(other) => self.clash(run, other),
            None => Ok(()),
        }
    }

    /// Takes the evidence that this value was written.
    fn mark_seen(&mut self, name: &ValueKey, evidence: &ShownOperation, ret: usize) -> Result<(), Violation> {
        // A compare-and-set that happened shows that its expected value was written, too. Follow this chain back to a
        // plain write or to a value that is already seen.
        let mut writes: Vec<(ValueKey, PendingWrite)> = Vec::new();
        let mut next = Some(name.clone());
        while let Some(value) = next.take().filter(|value| !self.seen.contains_key(value)) {
            let Some(pending) = self.pending.remove(&value) else {
                return self.unwritten_value(&value, &writes, evidence);
            };
            next.clone_from(&pending.old);
            writes.push((value, pending));
        }

        // Apply the chain from its oldest write on.
        while let Some((value, pending)) = writes.pop() {
            let writer = pending.shown();
            let end = |shown: &ShownOperation| ZoneEnd { shown: shown.clone(), made_by: Some(writer.clone()) };
            let run = match pending.old.as_ref().and_then(|old| self.seen.get_mut(old)) {
                // A plain write begins a new run.
                None => self.runs.add(pending.call, ret, end(evidence), end(&writer)),

                // A compare-and-set continues the run of the value that it replaced.
                Some(old) => {
                    // Rule 2: a unique value can be replaced only once.
                    if let Some(Replacement { replacer, evidence: earlier, .. }) = &old.replaced {
                        let reason = format!(
                            "{} and {} found the same value, and both replaced it",
                            replacer.describe(),
                            writer.describe()
                        );

                        let shown = [replacer.clone(), earlier.clone(), writer.clone(), evidence.clone()];
                        return violation(reason, shown.into_iter().chain(old.writer.clone()));
                    }

                    old.replaced = Some(Replacement { by: ret, replacer: writer.clone(), evidence: evidence.clone() });
                    let run = old.run;
                    if let Some(other) = self.runs.extend(run, pending.call, Some(ret), || end(&writer)) {
                        return self.clash(run, other);
                    }

                    run
                }
            };

            self.seen.insert(value, SeenValue { run, writer: Some(writer), replaced: None });
            if let Some(other) = self.runs.clash(run) {
                return self.clash(run, other);
            }
        }

        Ok(())
    }

    /// Reports a value that no pending write explains, at the end of this chain of compare-and-sets.
    fn unwritten_value(
        &self,
        value: &ValueKey,
        writes: &[(ValueKey, PendingWrite)],
        evidence: &ShownOperation,
    ) -> Result<(), Violation> {
        let text = match value {
            ValueKey::Natural(number) => number.to_string(),
            ValueKey::Text(text) => text.to_string(),
        };

        let replacers: Vec<ShownOperation> = writes.iter().map(|(_, pending)| pending.shown()).collect();

        // If the chain has come back to one of its own values, its writes depend on each other (rule 2).
        let cycle = writes.iter().any(|(made, _)| made == value);
        let reason = match (replacers.last(), cycle) {
            (_, true) => {
                let described: Vec<String> = replacers.iter().map(ShownOperation::describe).collect();
                format!(
                    "each of these found the result of another, so none can have been the first: {}",
                    described.join("; ")
                )
            }
            (Some(replacer), false) => format!(
                "{}, and {} shows that it happened, but {text} was not there: it was never written, or had been \
                 replaced before",
                replacer.describe(),
                evidence.describe()
            ),
            (None, false) => format!(
                "{}, but {text} was not there: it was never written, or had been replaced before that began",
                evidence.describe()
            ),
        };
        violation(reason, replacers.into_iter().chain([evidence.clone()]))
    }

    /// Reports two runs of which each has to come before the other.
    fn clash(&self, one: RunId, other: RunId) -> Result<(), Violation> {
        let one = self.runs.zone(one);
        let other = self.runs.zone(other);
        let ends = [&one.first, &one.last, &other.first, &other.last].into_iter().flatten();
        let shown = ends.flat_map(|end| [Some(end.shown.clone()), end.made_by.clone()]).flatten();
        let before = |first: &Option<ZoneEnd>, last: &Option<ZoneEnd>| match (first, last) {
            (Some(first), Some(last)) => {
                Some(format!("{} before {} began", first.shown.describe(), last.shown.describe()))
            }
            _ => None,
        };

        let why: Vec<String> =
            [before(&one.first, &other.last), before(&other.first, &one.last)].into_iter().flatten().collect();
        violation(format!("no order is legal: {}", why.join("; ")), shown)
    }

    /// Removes the runs and values that no pending or future call may observe.
    fn forget(&mut self, now: usize) {
        let open = self.open.first().copied().unwrap_or(now + 1);
        self.runs.forget(open);
        let runs = &self.runs;
        self.seen.retain(|_, seen| {
            let replaced = seen.replaced.as_ref().is_some_and(|replaced| replaced.by < open);
            !replaced && runs.is_remembered(seen.run)
        });

        // Doubling the threshold keeps the cost of removal constant per operation.
        self.collect_at = 2 * (self.seen.len() + self.runs.len()) + MIN_STORED;
    }

    fn remembers(&self) -> usize {
        self.open.len() + self.pending.len() + self.seen.len() + self.runs.len()
    }
}
