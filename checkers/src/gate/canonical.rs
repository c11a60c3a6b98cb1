//! Rewrites events into the one form that a checker knows, so that no checker has to know the others.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::slice;

use grudge_checkers_core::profile::Profile;
use grudge_checkers_history::{Event, Kind, Process, ReadError, Tape, is_false};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::refusals::{self, RefusalTally, Refusals};
use super::{Assumptions, Census, Criterion};

/// The rewriting for one checker.
pub(crate) struct Canonical<'a> {
    tape: &'a dyn Tape,
    criterion: Criterion,
    profile: Profile,
    assumptions: &'a Assumptions,
    /// The initial value of the registers of transactions, unless it is `null`.
    initial: Option<&'a Value>,
    /// Set once a transaction has written that value, which makes its readers ambiguous.
    has_written_initial: Cell<bool>,
}

/// The state of one pass over the events.
pub(crate) struct Rewriter<'c, 'a> {
    canonical: &'c Canonical<'a>,
    /// The keys of the pending transactions, since a completion need not repeat the key of its call.
    keys: FxHashMap<Process, String>,
    refusals: Refusals,
    rewritten: Event,
}

impl<'a> Canonical<'a> {
    pub(crate) fn new(tape: &'a dyn Tape, criterion: &Criterion, assumptions: &'a Assumptions) -> Canonical<'a> {
        let profile = criterion.profile();
        let initial = assumptions.initial.as_ref().filter(|initial| profile.has_steps() && !initial.is_null());
        Canonical {
            tape,
            criterion: criterion.clone(),
            profile,
            assumptions,
            initial,
            has_written_initial: Cell::new(false),
        }
    }

    pub(crate) fn rewriter(&self) -> Rewriter<'_, 'a> {
        let refusals = Refusals::new(&self.criterion, self.assumptions);
        Rewriter { canonical: self, keys: FxHashMap::default(), refusals, rewritten: Event::empty() }
    }

    /// Returns the reason why the events so far cannot be judged in their rewritten form.
    pub(super) fn doubt(&self) -> Option<String> {
        let initial = self.initial.filter(|_| self.has_written_initial.get())?;
        Some(format!("a transaction writes the initial value {initial}, so its readers cannot be told apart"))
    }

    /// Returns true if it may rename an operation of a history with these contents.
    pub(super) fn may_rename(&self, census: &Census) -> bool {
        census.names().any(|name| self.may_rewrite(name))
    }

    fn may_differ(&self, event: &Event) -> bool {
        self.may_rewrite(&event.f) && event.process != Process::Nemesis
    }

    /// Returns true if it may rewrite a client's operation of this name.
    fn may_rewrite(&self, name: &str) -> bool {
        let is_alias = self.profile.has_registers() && matches!(name, "get" | "put" | "delete");
        let has_capitals = || !self.profile.operations.is_empty() && name.bytes().any(|it| it.is_ascii_uppercase());
        is_alias || has_capitals() || !self.assumptions.first_values.is_empty()
    }

    /// Gives an operation the name by which the checker knows it.
    pub(crate) fn rename(&self, event: &mut Event) {
        if !self.may_differ(event) {
            return;
        }

        event.f.make_ascii_lowercase();
        if self.profile.has_registers() {
            self.rewrite_access(event);
        }
    }

    /// The same, but a deletion always becomes a write, which is all that the model of a register knows.
    pub(crate) fn rename_for_register(&self, event: &mut Event) {
        self.rename(event);
        if self.profile.has_registers() && event.f == "delete" {
            "write".clone_into(&mut event.f);
        }
    }

    fn rewrite_access(&self, event: &mut Event) {
        match event.f.as_str() {
            "get" => "read".clone_into(&mut event.f),
            "put" => "write".clone_into(&mut event.f),
            "delete" => {
                event.value = Value::Null;
                if !self.profile.operations.contains(&"delete") {
                    "write".clone_into(&mut event.f);
                }
            }
            _ => {}
        }

        let Some(first) = self.assumptions.first_values.get(event.key.as_deref().unwrap_or_default()) else { return };
        let values = match (event.f.as_str(), &mut event.value) {
            ("cas", Value::Array(pair)) => pair.as_mut_slice(),
            ("read", value) if event.kind == Kind::Ok => slice::from_mut(value),
            // The completion of a write need not repeat its value.
            ("write" | "delete", value) if event.kind == Kind::Invoke || !value.is_null() => slice::from_mut(value),
            _ => &mut [],
        };
        for value in values.iter_mut().filter(|value| *value == first) {
            *value = self.assumptions.initial.clone().unwrap_or_default();
        }
    }

    /// Gives the objects of each key names of their own, and lets `null` stand for the initial value.
    fn rewrite_steps(&self, event: &mut Event, key: Option<&str>) {
        let is_answer = event.kind == Kind::Ok;
        for step in event.value.as_array_mut().into_iter().flatten() {
            let Some([name, object, rest @ ..]) = step.as_array_mut().map(Vec::as_mut_slice) else { continue };
            if let Some(key) = key {
                *object = Value::Array(vec![key.into(), object.take()]);
            }

            let (Some(initial), [value]) = (self.initial, rest) else { continue };
            match name.as_str() {
                Some("w" | "write") if value == initial => self.has_written_initial.set(true),
                Some("r") if is_answer && value.is_null() => *value = "nothing".into(),
                Some("r" | "read") if value == initial => {
                    *name = "r".into();
                    *value = Value::Null;
                }
                _ => {}
            }
        }
    }
}

impl Rewriter<'_, '_> {
    /// Returns the next event in its canonical form.
    pub(crate) fn apply<'e>(&'e mut self, event: &'e Event) -> &'e Event {
        let canonical = self.canonical;
        if self.refusals.push(event) {
            self.keys.remove(&event.process);
            self.rewritten.copy_from(event);
            refusals::fail(&mut self.rewritten);
            canonical.rename(&mut self.rewritten);
            return &self.rewritten;
        }

        if canonical.profile.has_steps() {
            return self.transaction(event);
        }
        if !canonical.may_differ(event) {
            return event;
        }

        self.rewritten.copy_from(event);
        canonical.rename(&mut self.rewritten);
        &self.rewritten
    }

    /// Returns the refusals among the events so far.
    pub(super) fn refusals(&self) -> RefusalTally {
        self.refusals.tally
    }

    fn transaction<'e>(&'e mut self, event: &'e Event) -> &'e Event {
        if event.key.is_none() && self.keys.is_empty() && self.canonical.initial.is_none() {
            return event;
        }

        let of_call = self.keys.remove(&event.process);
        if let (Kind::Invoke, Some(key)) = (event.kind, &event.key) {
            self.keys.insert(event.process, key.clone());
        }

        self.rewritten.copy_from(event);
        self.canonical.rewrite_steps(&mut self.rewritten, event.key.as_deref().or(of_call.as_deref()));
        &self.rewritten
    }
}

impl Tape for Canonical<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        let mut rewriter = self.rewriter();
        self.tape.play(&mut |event| each(rewriter.apply(event)))
    }

    /// Transactions are picked only to be shown, so they stay as the user wrote them.
    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let mut events = self.tape.pick(positions)?;

        // Only the events before it tell whether an answer is a refusal.
        if events.iter().any(|event| event.kind == Kind::Ok && is_false(&event.value)) {
            let mut refusals = Refusals::new(&self.criterion, self.assumptions);
            let mut position = 0;
            self.tape.play_while(&mut |event| {
                if refusals.push(event)
                    && let Some(picked) = positions.binary_search(&position).ok().and_then(|at| events.get_mut(at))
                {
                    refusals::fail(picked);
                }

                position += 1;
                if Some(&position) > positions.last() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }

        events.iter_mut().for_each(|event| self.rename(event));
        Ok(events)
    }
}
