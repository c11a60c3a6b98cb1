//! Statistics of a run, computed from its history: operations by outcome, latencies, faults.

use std::collections::BTreeMap;
use std::fmt;

use grudge_checkers_history::shared_sort::SharedSort;
use grudge_checkers_history::{Event, History, Kind, Operation, Outcome, Process};
use grudge_clients::maelstrom::without_quotation;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::RecordedReceipt;

/// Latencies above one hour are recorded as one hour.
const MAX_LATENCY_MICROS: u64 = 3_600_000_000;

/// Statistics of the calls of one operation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Operations {
    /// Calls that succeeded.
    pub ok: u64,
    /// Calls that definitely had no effect.
    pub fail: u64,
    /// Indeterminate calls, including those without a completion.
    pub info: u64,
    /// Latency of the successful calls; absent if there are none.
    pub latency: Option<Latency>,
    /// Number of calls by error token.
    pub errors: BTreeMap<String, u64>,
}

impl Operations {
    pub fn counts(&self) -> Counts {
        Counts { ok: self.ok, fail: self.fail, info: self.info }
    }

    /// Returns the most frequent errors with their numbers, and the number of all others.
    pub fn frequent_errors(&self, limit: usize) -> String {
        let mut errors: Vec<_> = self.errors.iter().collect();
        errors.shared_sort_by_key(|(_, count)| std::cmp::Reverse(**count));

        let mut parts: Vec<String> =
            errors.iter().take(limit).map(|(token, count)| format!("{token} {count}")).collect();
        let others: u64 = errors.iter().skip(limit).map(|(_, count)| **count).sum();
        if others > 0 {
            parts.push(format!("others {others}"));
        }
        parts.join(", ")
    }

    /// Returns the four latencies as cells of a table, with this unit.
    pub fn latency_cells(&self, unit: &str) -> [String; 4] {
        match self.latency {
            None => std::array::from_fn(|_| "–".to_owned()),
            Some(Latency { p50, p95, p99, max }) => [p50, p95, p99, max].map(|ms| format!("{ms:.1}{unit}")),
        }
    }
}

/// Latencies in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// Median.
    pub p50: f64,
    /// 95th percentile.
    pub p95: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Maximum.
    pub max: f64,
}

/// Numbers of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Successful operations.
    pub ok: u64,
    /// Operations that definitely had no effect.
    pub fail: u64,
    /// Indeterminate operations.
    pub info: u64,
}

impl Counts {
    pub fn sum(self) -> u64 {
        self.ok + self.fail + self.info
    }
}

impl std::ops::AddAssign for Counts {
    fn add_assign(&mut self, other: Counts) {
        *self = Counts { ok: self.ok + other.ok, fail: self.fail + other.fail, info: self.info + other.info };
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [(self.ok, "ok"), (self.fail, "fail"), (self.info, "info")];
        let words: Vec<String> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, outcome)| format!("{count} {outcome}"))
            .collect();
        f.write_str(&words.join(", "))
    }
}

/// One fault from its selection to its end, as the history shows it. Times are in seconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultSpan {
    /// The number that identifies it in the history and the schedule, from 1; 0 in older files.
    #[serde(default)]
    pub number: usize,
    /// The kind: `partition`, `pause`, `kill`, …
    pub kind: String,
    /// The selected fault, in words: `kill leader`.
    pub drawn: String,
    /// Time at which it became active, or was selected if it never did.
    pub start: f64,
    /// Time at which it was undone; absent if the history ends before.
    pub end: Option<f64>,
    /// Outcomes of the operations that ended while it was active, by name.
    #[serde(default)]
    pub during: BTreeMap<String, Counts>,
    /// The measurements that prove the injection; absent if it was never in force.
    pub receipt: Option<RecordedReceipt>,
    /// The error if it could not be injected or undone.
    pub error: Option<String>,
    /// Set if it has no receipt, but may have had an effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unproven: bool,
}

impl FaultSpan {
    /// Returns true if it has a receipt.
    pub fn was_in_force(&self) -> bool {
        self.receipt.is_some()
    }

    /// Returns the receipt as it was recorded, or `null`.
    pub fn receipt_json(&self) -> &Value {
        self.receipt.as_ref().map_or(&Value::Null, RecordedReceipt::json)
    }

    /// Returns the number of operations of all names with one outcome while it was active.
    #[must_use]
    pub fn total(&self, count: fn(&Counts) -> u64) -> String {
        self.during.values().map(count).sum::<u64>().to_string()
    }

    /// Returns the reason if it was never active, ended early, or could not be undone.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        let error = self.error.as_ref()?;
        Some(format!("{}: {error}", if self.was_in_force() || self.unproven { "failed" } else { "not injected" }))
    }
}

/// Returns the latency of a call in nanoseconds, or `None` without a completion.
pub fn nanoseconds(call: &Operation<'_>) -> Option<u64> {
    call.completion.map(|end| end.time.saturating_sub(call.invoke.time))
}

/// Computes the statistics of the calls, by the name of the operation.
#[must_use]
pub fn operations(calls: &[Operation<'_>]) -> BTreeMap<String, Operations> {
    let mut table: BTreeMap<String, (Operations, Histogram<u64>)> = BTreeMap::new();
    for call in calls {
        let (operations, latencies) = table.entry(call.invoke.f.clone()).or_insert_with(|| {
            (Operations::default(), Histogram::new_with_bounds(1, MAX_LATENCY_MICROS, 3).expect("the bounds are legal"))
        });

        match call.outcome() {
            Outcome::Ok => {
                operations.ok += 1;
                latencies.saturating_record(nanoseconds(call).unwrap_or(0) / 1_000);
            }
            Outcome::Fail => operations.fail += 1,
            Outcome::Info => operations.info += 1,
        }

        if let Some(error) = call.completion.and_then(|end| end.error.as_deref()) {
            *operations.errors.entry(without_quotation(error).to_owned()).or_default() += 1;
        }
    }

    table
        .into_iter()
        .map(|(f, (mut operations, latencies))| {
            operations.latency = latency(&latencies);
            (f, operations)
        })
        .collect()
}

fn latency(microseconds: &Histogram<u64>) -> Option<Latency> {
    if microseconds.is_empty() {
        return None;
    }

    let quantile = |q: f64| microseconds.value_at_quantile(q) as f64 / 1_000.0;
    Some(Latency {
        p50: quantile(0.50),
        p95: quantile(0.95),
        p99: quantile(0.99),
        max: microseconds.max() as f64 / 1_000.0,
    })
}

/// Returns the faults in the nemesis's events, in the order of their selection.
#[must_use]
pub fn faults(history: &History) -> Vec<FaultSpan> {
    let mut spans: Vec<FaultSpan> = Vec::new();
    for event in history.events.iter().filter(|event| event.process == Process::Nemesis) {
        // A row is written when its measurement is complete, which may be long after the fault has acted.
        let time = event.value.get("acted").and_then(Value::as_f64).unwrap_or(event.time as f64 / 1e9);
        let Some((verb, kind)) = event.f.split_once('-') else { continue };

        match (verb, event.kind) {
            ("start", Kind::Invoke) => spans.push(FaultSpan {
                number: spans.len() + 1,
                kind: kind.to_owned(),
                drawn: event.value.as_str().unwrap_or(kind).to_owned(),
                start: time,
                end: None,
                during: BTreeMap::new(),
                receipt: None,
                error: None,
                unproven: false,
            }),

            // A fault counts from its effect, not from the decision to inject it.
            ("start", outcome) => {
                let Some(span) = find_injected(&mut spans, kind, &event.value) else { continue };
                span.start = time;

                if outcome == Kind::Ok {
                    span.receipt = (!event.value.is_null()).then(|| event.value.clone().into());
                } else {
                    span.error.clone_from(&event.error);
                    span.unproven = event.value.get("unproven").is_some();
                    span.end = Some(time);
                }
            }
            ("stop", Kind::Ok) => {
                if let Some(span) = find_ended(&mut spans, kind, &event.value) {
                    span.end = Some(time);
                }
            }

            // A fault that could not be undone may still be in force, so it gets no end.
            ("stop", Kind::Fail | Kind::Info) => {
                if let Some(span) = find_ended(&mut spans, kind, &event.value) {
                    span.error.clone_from(&event.error);
                }
            }
            _ => {}
        }
    }

    for span in spans.iter_mut().filter(|span| span.was_in_force()) {
        span.during = outcomes_between(history, span.start, span.end.unwrap_or(f64::INFINITY));
    }
    spans
}

/// Counts the outcomes of the operations that ended between these two times, which are in seconds.
fn outcomes_between(history: &History, start: f64, end: f64) -> BTreeMap<String, Counts> {
    let seconds = |event: &Event| event.time as f64 / 1e9;

    // Events are sorted by time, so those of the interval are adjacent.
    let first = history.events.partition_point(|event| seconds(event) < start);
    let ended = history.events[first..].iter().take_while(|event| seconds(event) < end);
    let mut counts: BTreeMap<String, Counts> = BTreeMap::new();

    for event in ended.filter(|event| event.kind != Kind::Invoke && event.process != Process::Nemesis) {
        let counts = counts.entry(event.f.clone()).or_default();
        match event.kind {
            Kind::Ok => counts.ok += 1,
            Kind::Fail => counts.fail += 1,
            Kind::Info | Kind::Invoke => counts.info += 1,
        }
    }

    counts
}

/// Returns the fault with the number in an event. Histories of older versions have no numbers.
fn find_numbered<'a>(spans: &'a mut [FaultSpan], value: &Value) -> Option<&'a mut FaultSpan> {
    let number = usize::try_from(value.get("fault")?.as_u64()?).ok()?;
    spans.get_mut(number.checked_sub(1)?)
}

/// Finds the fault that was injected, or failed to be. Without a number it is the last one selected, since they were
/// injected one after the other.
fn find_injected<'a>(spans: &'a mut [FaultSpan], kind: &str, value: &Value) -> Option<&'a mut FaultSpan> {
    if value.get("fault").is_some() {
        return find_numbered(spans, value);
    }
    spans.last_mut().filter(|span| span.kind == kind)
}

/// Finds the fault that ended. Without a number it is the active one on the same nodes, or else the oldest active one.
fn find_ended<'a>(spans: &'a mut [FaultSpan], kind: &str, value: &Value) -> Option<&'a mut FaultSpan> {
    if value.get("fault").is_some() {
        return find_numbered(spans, value);
    }

    let in_force = |span: &FaultSpan| span.kind == kind && span.end.is_none();
    let nodes = value.get("nodes");
    let same =
        spans.iter().position(|span| in_force(span) && nodes.is_some() && span.receipt_json().get("nodes") == nodes);
    same.or_else(|| spans.iter().position(in_force)).map(|found| &mut spans[found])
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn event(index: u64, process: Process, kind: Kind, f: &str, error: Option<&str>) -> Event {
        Event {
            index,
            time: index * 1_000_000,
            process,
            kind,
            f: f.to_owned(),
            key: None,
            value: if kind == Kind::Ok { json!("receipt") } else { Value::Null },
            node: None,
            error: error.map(str::to_owned),
            version: None,
            extra: Vec::new(),
        }
    }

    #[test]
    fn outcomes_latencies_and_errors_are_counted_by_name() {
        let events = vec![
            event(0, Process::Client(0), Kind::Invoke, "read", None),
            event(1, Process::Client(1), Kind::Invoke, "write", None),
            event(2, Process::Client(0), Kind::Ok, "read", None),
            event(3, Process::Client(1), Kind::Info, "write", Some("timeout")),
            event(4, Process::Client(0), Kind::Invoke, "read", None),
        ];

        let history = History { events };
        let table = operations(&history.operations().expect("the calls pair"));
        let read = &table["read"];
        assert_eq!((read.ok, read.fail, read.info), (1, 0, 1), "the read without an end is unknown");
        assert!((read.latency.expect("one read succeeded").max - 2.0).abs() < 0.01, "{read:?}");
        assert_eq!(table["write"].errors, BTreeMap::from([("timeout".to_owned(), 1)]));
        assert_eq!(table["write"].latency, None);
    }

    #[test]
    fn faults_span_from_receipt_to_recovery() {
        let n = Process::Nemesis;
        let events = vec![
            event(0, n, Kind::Invoke, "start-pause", None),
            event(1, n, Kind::Ok, "start-pause", None),
            event(2, n, Kind::Invoke, "start-kill", None),
            event(3, n, Kind::Fail, "start-kill", Some("no such process")),
            event(4, n, Kind::Invoke, "stop-pause", None),
            event(5, n, Kind::Ok, "stop-pause", None),
        ];

        let spans = faults(&History { events });
        assert_eq!(spans.len(), 2);
        assert_eq!((spans[0].start, spans[0].end), (0.001, Some(0.005)));
        assert_eq!((spans[0].drawn.as_str(), spans[0].receipt_json()), ("pause", &json!("receipt")));
        assert_eq!((spans[1].start, spans[1].end), (0.003, Some(0.003)));
        assert_eq!(spans[1].failure().as_deref(), Some("not injected: no such process"));
    }

    #[test]
    fn operations_that_end_under_a_fault_are_counted_by_it() {
        let n = Process::Nemesis;
        let c = Process::Client(0);
        let call = |index, kind| [event(index, c, Kind::Invoke, "read", None), event(index + 1, c, kind, "read", None)];
        let mut events = Vec::new();
        events.extend(call(0, Kind::Ok));
        events.extend([event(2, n, Kind::Invoke, "start-pause", None), event(3, n, Kind::Ok, "start-pause", None)]);
        events.extend(call(4, Kind::Ok));
        events.extend(call(6, Kind::Fail));
        events.push(event(8, n, Kind::Ok, "stop-pause", None));
        events.extend(call(9, Kind::Ok));

        let spans = faults(&History { events });
        assert_eq!(spans[0].during, BTreeMap::from([("read".to_owned(), Counts { ok: 1, fail: 1, info: 0 })]));
        assert_eq!(spans[0].during["read"].to_string(), "1 ok, 1 fail");
    }

    #[test]
    fn faults_of_one_kind_that_overlap_keep_their_own_ends() {
        let of = |index, kind, f, nodes: &[&str]| Event {
            value: json!({ "nodes": nodes }),
            ..event(index, Process::Nemesis, kind, f, None)
        };

        let history = History {
            events: vec![
                of(0, Kind::Invoke, "start-kill", &[]),
                of(1, Kind::Ok, "start-kill", &["n1"]),
                of(2, Kind::Invoke, "start-kill", &[]),
                of(3, Kind::Ok, "start-kill", &["n4"]),
                of(4, Kind::Ok, "stop-kill", &["n4"]),
                of(5, Kind::Ok, "stop-kill", &["n1"]),
            ],
        };

        let ends: Vec<_> =
            faults(&history).into_iter().map(|span| (span.receipt_json()["nodes"].clone(), span.end)).collect();
        assert_eq!(ends, [(json!(["n1"]), Some(0.005)), (json!(["n4"]), Some(0.004))]);
    }

    #[test]
    fn faults_that_overlap_are_told_apart_by_their_number() {
        let row = |index, kind, f, fault: usize| Event {
            value: json!({ "nodes": [], "fault": fault }),
            ..event(index, Process::Nemesis, kind, f, (kind == Kind::Fail).then_some("why"))
        };

        let history = History {
            events: vec![
                event(0, Process::Nemesis, Kind::Invoke, "start-partition", None),
                event(1, Process::Nemesis, Kind::Invoke, "start-partition", None),
                event(2, Process::Nemesis, Kind::Invoke, "start-kill", None),
                row(3, Kind::Ok, "start-partition", 2),
                row(4, Kind::Fail, "start-kill", 3),
                row(5, Kind::Ok, "start-partition", 1),
                row(6, Kind::Ok, "stop-partition", 2),
                row(7, Kind::Fail, "stop-partition", 1),
            ],
        };

        let spans: Vec<_> = faults(&history)
            .into_iter()
            .map(|span| (span.number, span.start, span.end, span.error.is_some()))
            .collect();

        let wanted = [(1, 0.005, None, true), (2, 0.003, Some(0.006), false), (3, 0.004, Some(0.004), true)];
        assert_eq!(spans, wanted);
    }
}
