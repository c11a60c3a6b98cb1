//! The history that is exported, as events or as whole operations.

use std::collections::BTreeMap;

use anyhow::Result;
use grudge_checkers_history::{Event, History, Kind, Process, Tape};
use grudge_store::lanes::LaneEvent;
use jiff::Timestamp;

use crate::{FaultSpan, summary};

/// A history, with what else is known if it is that of a run.
pub struct ExportSource<'a> {
    pub tape: &'a dyn Tape,
    pub name: String,
    pub started: Timestamp,
    pub lanes: Vec<LaneEvent>,
}

/// The facts that are known only at the end of a history.
pub(super) struct HistoryEnd {
    pub time: u64,
    faults: Vec<FaultSpan>,
}

/// A fault that was in force, with its start and end in nanoseconds.
pub(super) struct ExportedFault<'a> {
    pub span: &'a FaultSpan,
    pub start: u64,
    pub stop: u64,
}

impl HistoryEnd {
    /// Returns the faults that were in force. One that was never undone lasts until the end of the history.
    pub(super) fn faults(&self) -> impl Iterator<Item = ExportedFault<'_>> {
        let nanoseconds = |seconds: f64| (seconds * 1e9).round() as u64;
        let in_force = self.faults.iter().filter(|span| span.was_in_force());

        in_force.map(move |span| ExportedFault {
            span,
            start: nanoseconds(span.start),
            stop: span.end.map_or(self.time, nanoseconds),
        })
    }
}

/// An operation.
pub(super) struct ExportedCall<'a> {
    pub invoke: &'a Event,
    pub completion: Option<&'a Event>,
    /// The kinds of the faults that were in force at its call, sorted and joined by `+`.
    pub faults: &'a str,
}

impl ExportedCall<'_> {
    /// Returns its outcome, which is indeterminate if it never completed.
    pub(super) fn outcome(&self) -> Kind {
        self.completion.map_or(Kind::Info, |end| end.kind)
    }

    /// Returns its text fields with their names.
    pub(super) fn texts(&self) -> [(&'static str, Option<String>); 8] {
        let result = self.completion.filter(|end| end.kind == Kind::Ok);
        [
            ("f", Some(self.invoke.f.clone())),
            ("key", self.invoke.key.clone()),
            ("node", self.invoke.node.clone()),
            ("outcome", Some(self.outcome().to_string())),
            ("argument", Some(self.invoke.value.to_string())),
            ("result", result.map(|end| end.value.to_string())),
            ("error", self.completion.and_then(|end| end.error.clone())),
            ("faults", Some(self.faults.to_owned()).filter(|faults| !faults.is_empty())),
        ]
    }
}

/// An operation that was invoked and has not completed yet.
struct PendingCall {
    invoke: Event,
    /// See [`ExportedCall::faults`].
    faults: String,
}

impl PendingCall {
    fn exported<'a>(&'a self, completion: Option<&'a Event>) -> ExportedCall<'a> {
        ExportedCall { invoke: &self.invoke, completion, faults: &self.faults }
    }
}

/// The kinds of the faults that are in force, sorted. A kind occurs once for each of its faults.
#[derive(Default)]
struct ActiveFaults {
    kinds: Vec<String>,
}

impl ActiveFaults {
    /// Applies an event of the nemesis.
    fn update(&mut self, event: &Event) {
        // Only an `ok` event has a receipt, which proves that the fault has started or stopped.
        if event.kind != Kind::Ok {
            return;
        }

        match event.f.split_once('-') {
            Some(("start", fault)) => {
                let position = self.kinds.partition_point(|kind| kind.as_str() < fault);
                self.kinds.insert(position, fault.to_owned());
            }
            Some(("stop", fault)) => {
                if let Some(position) = self.kinds.iter().position(|kind| kind == fault) {
                    self.kinds.remove(position);
                }
            }
            _ => {}
        }
    }
}

impl ExportSource<'_> {
    /// Passes on every event.
    pub(super) fn events(&self, mut each: impl FnMut(&Event) -> Result<()>) -> Result<HistoryEnd> {
        let mut nemesis = History::default();
        let mut time = 0;
        let mut written = Ok(());

        self.tape.play(&mut |event| {
            time = time.max(event.time);
            if event.process == Process::Nemesis {
                nemesis.events.push(event.clone());
            }

            // The callback cannot stop the tape, so the events after the first error are skipped.
            if written.is_ok() {
                written = each(event);
            }
        })?;

        written.map(|()| HistoryEnd { time, faults: summary::faults(&nemesis) })
    }

    /// Passes on every operation when it ends, and at last those that never do.
    pub(super) fn calls(&self, mut each: impl FnMut(ExportedCall<'_>) -> Result<()>) -> Result<HistoryEnd> {
        let mut pending: BTreeMap<Process, PendingCall> = BTreeMap::new();
        let mut active = ActiveFaults::default();

        let end = self.events(|event| {
            if event.process == Process::Nemesis {
                active.update(event);
                return Ok(());
            }

            let ended = if event.kind == Kind::Invoke {
                // A process has one operation at a time, so an earlier one that is still pending never completes.
                let call = PendingCall { invoke: event.clone(), faults: active.kinds.join("+") };
                pending.insert(event.process, call)
            } else {
                pending.remove(&event.process)
            };

            let Some(call) = ended else { return Ok(()) };
            let completion = Some(event).filter(|event| event.kind != Kind::Invoke);
            each(call.exported(completion))
        })?;

        for call in pending.values() {
            each(call.exported(None))?;
        }

        Ok(end)
    }
}
