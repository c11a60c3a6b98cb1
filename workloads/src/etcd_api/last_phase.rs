//! The liveness phase: each worker repeats what has timed out, writes, reads all that is left, and takes the events
//! that it is still owed.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::etcd::{KvRequest, Range, Refusal, Request, Revision};
use grudge_checkers::history::{Event, Kind};

use super::planner::{Planner, SharedPlanner};
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;

/// The pause between two looks at a stream.
const PAUSE: Duration = Duration::from_millis(100);
/// The most looks. They take longer than the check lets a watch be silent.
const MAX_LOOKS: usize = 60;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Repeat,
    Write,
    /// This also shows that nothing later was compacted, whatever an earlier answer has said.
    ReadOldest,
    ListLeases,
    ReadAll,
    TakeEvents,
}

#[derive(Default)]
struct WorkerState {
    stage: Stage,
    /// The revision of its last write.
    written: Revision,
    looks: usize,
    next_look: Duration,
}

pub(super) struct LastPhase {
    planner: SharedPlanner,
    workers: BTreeMap<Worker, WorkerState>,
}

impl LastPhase {
    pub(super) fn new(planner: SharedPlanner) -> LastPhase {
        LastPhase { planner, workers: BTreeMap::new() }
    }
}

impl Generator<Invocation> for LastPhase {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let planner = &mut *self.planner.lock();
        let state = self.workers.entry(worker).or_default();
        let read = |revision| Request::Kv(KvRequest::Range(Range { revision, ..Range::default() }));

        if state.stage == Stage::Repeat {
            if let Some(request) = repetition(planner, worker) {
                return Next::Op(planner.send(now, worker, request));
            }
            state.stage = Stage::Write;
        }

        let request = match state.stage {
            Stage::Repeat | Stage::Write => Request::Kv(KvRequest::Put(planner.kv().put_with(0))),
            Stage::ReadOldest => read(planner.revisions.compacted.max(1)),
            Stage::ListLeases => Request::LeaseList,
            Stage::ReadAll => read(0),

            Stage::TakeEvents if state.looks == MAX_LOOKS => return Next::Done,
            Stage::TakeEvents => match look(planner, worker, state.written) {
                None => return Next::Done,
                Some(_) if now < state.next_look => return Next::At(state.next_look),
                Some(request) => request,
            },
        };

        Next::Op(planner.send(now, worker, request))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let mut planner = self.planner.lock();
        planner.observe(worker, event);

        let is_answered = event.kind == Kind::Ok || event.error.as_deref().and_then(Refusal::of).is_some();
        let Some(worker) = worker.filter(|_| is_answered) else { return };
        let Some(state) = self.workers.get_mut(&worker) else { return };

        match state.stage {
            Stage::Write if event.kind == Kind::Ok => {
                state.written = event.version.unwrap_or(0);

                // A watch that begins in the future reports no progress until then.
                if planner.streams.latest_start(worker) <= state.written.saturating_add(1) {
                    state.stage = Stage::ReadOldest;
                }
            }
            Stage::Repeat | Stage::Write => {}
            Stage::ReadOldest => state.stage = Stage::ListLeases,
            Stage::ListLeases => state.stage = Stage::ReadAll,
            Stage::ReadAll => state.stage = Stage::TakeEvents,
            Stage::TakeEvents => {
                state.looks += 1;
                state.next_look = now + PAUSE;
            }
        }
    }
}

fn repetition(planner: &mut Planner, worker: Worker) -> Option<Request> {
    let mut request = planner.timed_out.take(worker)?;
    if let Request::Kv(request) = &mut request {
        planner.kv().renew_values(request);
    }
    Some(request)
}

/// Returns the next request of a worker whose last write has made that revision; none if nothing is missing.
fn look(planner: &Planner, worker: Worker, written: Revision) -> Option<Request> {
    if planner.revisions.has_gap() {
        return Some(planner.close_gap(worker));
    }
    planner.streams.is_behind(worker, written).then_some(Request::WatchProgress)
}
