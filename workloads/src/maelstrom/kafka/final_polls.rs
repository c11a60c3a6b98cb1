//! The last phase of `kafka`, in which each worker reads all logs once more, and the check that they are complete.
//!
//! A worker polls until it reaches the ends of the logs, or gets no new offset for half of `--recovery`. If the phase
//! ends while messages still arrive, missing ones make the run `unknown`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind, Operation};
use grudge_checkers::jepsen::have_messages_ceased;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use serde_json::{Value, json};

use super::{LogEnds, last_phase, poll, sent_key, sent_offset};
use crate::check::Check;
use crate::client::maelstrom::highest_offsets;
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;

/// The pause after an answer that has brought nothing new.
const PAUSE: Duration = Duration::from_millis(200);

/// The reason why messages that are missing at the end of a log prove nothing.
const CUT_SHORT: &str = "some messages were not polled in the end, but the final polls ended before messages had \
                         ceased to arrive; if the nodes still answer, a longer --recovery helps";

/// The last phase of one worker. It polls all logs from their beginning until it has reached their ends, and then asks
/// for the committed offsets until they show its commits. Each of the two steps has a time limit.
pub(super) struct FinalPolls {
    ends: LogEnds,
    /// The time for which it polls without getting a new offset. The questions for offsets get half as much.
    time: Duration,
    deadline: Option<Duration>,
    paused_until: Duration,
    step: FinalStep,
    /// The keys whose ends it has seen. A new client polls only the others, so that errors do not undo its progress.
    finished: BTreeSet<String>,
    /// The highest offset of each key that it has polled.
    highest: BTreeMap<String, i64>,
    /// The first offset of each key that it has committed. A later one takes the place of 0, which proves nothing.
    committed: BTreeMap<String, i64>,
}

enum FinalStep {
    /// The client forgets its positions.
    Leave,
    Assign,
    /// It polls for the ends that it has not seen.
    Poll {
        unseen: BTreeMap<String, i64>,
    },
    /// It asks for the committed offsets until this time.
    List {
        until: Duration,
    },
    Done,
}

impl FinalPolls {
    pub(super) fn new(ends: LogEnds, time: Duration) -> FinalPolls {
        let step = FinalStep::Leave;
        FinalPolls {
            ends,
            time,
            deadline: None,
            paused_until: Duration::ZERO,
            step,
            finished: BTreeSet::new(),
            highest: BTreeMap::new(),
            committed: BTreeMap::new(),
        }
    }

    /// Returns the ends of the logs that it has not finished.
    fn unseen(&self) -> BTreeMap<String, i64> {
        let mut ends = self.ends.lock().clone();
        ends.retain(|key, _| !self.finished.contains(key));
        ends
    }

    fn assign_all(&self) -> Invocation {
        Invocation::new("assign").with(Value::from_iter(self.ends.lock().keys().cloned()))
    }
}

impl Generator<Invocation> for FinalPolls {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        match &self.step {
            FinalStep::Leave => Next::Op(Invocation::new("assign").with(json!([]))),
            FinalStep::Assign => Next::Op(Invocation::new("assign").with(Value::from_iter(self.unseen().into_keys()))),
            _ if now < self.paused_until => Next::At(self.paused_until),
            FinalStep::Poll { .. } if self.deadline.is_none_or(|deadline| now < deadline) => Next::Op(poll()),
            FinalStep::List { until } if now < *until => Next::Op(self.assign_all()),
            FinalStep::Poll { .. } | FinalStep::List { .. } | FinalStep::Done => Next::Done,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        match (event.kind, &mut self.step) {
            _ if worker.is_none() => {}
            (Kind::Info, FinalStep::List { .. }) => {}
            // A new client has no keys.
            (Kind::Info, _) => self.step = FinalStep::Leave,
            (Kind::Ok, FinalStep::Leave) if event.f == "assign" => self.step = FinalStep::Assign,
            (Kind::Ok, FinalStep::Assign) => {
                self.deadline = self.deadline.or(Some(now + self.time));
                self.step = FinalStep::Poll { unseen: self.unseen() };
            }

            (Kind::Ok, FinalStep::Poll { unseen }) => {
                let polled: BTreeMap<&str, i64> = highest_offsets(&event.value).collect();
                let has_ended = |key: &str, end: i64| polled.get(key).copied().unwrap_or(-1) >= end;
                let ended = unseen.iter().filter(|(key, end)| has_ended(key, **end));
                self.finished.extend(ended.map(|(key, _)| key.clone()));
                unseen.retain(|key, end| !has_ended(key, *end));

                for (key, offset) in &polled {
                    let first = self.committed.entry((*key).to_owned()).or_default();
                    if *first == 0 {
                        *first = *offset;
                    }
                    if raise(&mut self.highest, (*key).to_owned(), *offset) {
                        self.deadline = Some(now + self.time);
                    }
                }

                if unseen.is_empty() {
                    self.step = FinalStep::List { until: now + self.time / 2 };
                } else if polled.is_empty() {
                    self.paused_until = now + PAUSE;
                }
            }

            (Kind::Ok, FinalStep::List { .. }) => {
                match self.committed.iter().all(|(key, offset)| event.value[key].as_i64().unwrap_or(0) >= *offset) {
                    true => self.step = FinalStep::Done,
                    false => self.paused_until = now + PAUSE,
                }
            }
            _ => {}
        }
    }
}

/// Creates the check that no log has lost its end after that was polled, which the check of logs cannot tell from a
/// consumer that has stopped early. It is reported only if one has.
pub(super) fn check(time: Duration) -> Check {
    Check::optional("final polls", move |history| {
        let lost = Diagnosis::invalid(Some("lost"), lost_end(history)?);
        let have_ceased = have_messages_ceased(history.operations(), quiet_time(time));
        Some(if have_ceased { lost } else { Diagnosis::unknown(CUT_SHORT) })
    })
}

/// Creates the check of logs.
pub(super) fn check_of_logs(time: Duration) -> Check {
    let mut check = Check::named("kafka");
    check.assumptions_mut().quiet_time = Some(quiet_time(time));
    check.assumptions_mut().polls_from_beginning = true;
    check
}

/// Returns the time for which polls must bring nothing new. A worker gives up after `time`, of which a part passes
/// between its last poll and its deadline.
fn quiet_time(time: Duration) -> Duration {
    time / 2
}

/// Records an offset of a key. Returns true if it is higher than all before it.
fn raise<K: Ord>(highest: &mut BTreeMap<K, i64>, key: K, offset: i64) -> bool {
    let is_new = highest.get(&key).is_none_or(|known| *known < offset);
    if is_new {
        highest.insert(key, offset);
    }
    is_new
}

/// What the last phase has shown.
#[derive(Default)]
struct FinalState<'h> {
    /// The highest offset of each key that a poll has returned.
    polled: BTreeMap<&'h str, i64>,
    /// The highest offset of each key that a node has listed as committed.
    listed: BTreeMap<&'h str, i64>,
    /// The last poll at each node, if it has returned nothing.
    empty_polls: BTreeMap<Option<&'h str>, Option<Operation<'h>>>,
}

impl<'h> FinalState<'h> {
    fn of(operations: &[Operation<'h>]) -> FinalState<'h> {
        let mut state = FinalState::default();
        for operation in operations {
            let Some(Event { value, .. }) = operation.success() else { continue };
            if operation.f() == "poll" {
                for (key, offset) in highest_offsets(value) {
                    raise(&mut state.polled, key, offset);
                }
                let is_empty = highest_offsets(value).next().is_none();
                state.empty_polls.insert(operation.node(), is_empty.then_some(*operation));
            }

            let listed = value.as_object().into_iter().flatten().filter_map(|(key, it)| Some((key, it.as_i64()?)));
            for (key, offset) in listed {
                raise(&mut state.listed, key.as_str(), offset);
            }
        }
        state
    }

    /// Returns true if a message is still there, or may have been deleted: a log need not keep the messages at its
    /// beginning that were committed.
    fn accounts_for(&self, key: &str, offset: i64) -> bool {
        self.polled.get(key).or(self.listed.get(key)).is_some_and(|highest| *highest >= offset)
    }
}

fn lost_end(history: &PairedHistory<'_>) -> Option<Witness> {
    let operations = history.operations();
    let state = FinalState::of(last_phase(operations));

    // A node whose last poll has returned messages may have more.
    let empty_polls: Vec<Operation<'_>> = state.empty_polls.values().copied().collect::<Option<_>>()?;
    let last = *empty_polls.last()?;

    let mut polled: BTreeMap<&str, i64> = BTreeMap::new();
    let polls = operations.iter().filter(|it| it.f() == "poll").filter_map(Operation::success);
    for (key, offset) in polls.flat_map(|poll| highest_offsets(&poll.value)) {
        raise(&mut polled, key, offset);
    }

    operations.iter().filter(|it| it.f() == "send").find_map(|send| {
        let key = sent_key(send.invoke);
        let offset = sent_offset(send.success()?)?;
        if state.accounts_for(key, offset) || *polled.get(key)? < offset {
            return None;
        }

        let reason = format!(
            "{} was sent to {key} at offset {offset} ({}), but in the end no node has it, although client {} polled \
             until nothing came ({})",
            send.invoke.value[0][2],
            send.events(),
            last.process(),
            last.events()
        );
        Some(Witness::of(None, reason, [*send, last]))
    })
}
