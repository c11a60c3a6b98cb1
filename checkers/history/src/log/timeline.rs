//! The operations of a log as a sequence of events, which is what most checkers read.
//!
//! A sequence can only express an order of intervals, so a partial order gets two: one that orders less, and one that
//! orders more. What is invalid in the first is invalid, and what is valid in the second is valid.

use std::ops::ControlFlow;

use rustc_hash::{FxHashMap, FxHashSet};

use super::OperationLog;
use super::store::NONE;
use crate::order::{HappenedBefore, OpId, Progress};
use crate::shared_sort::SharedSort;
use crate::{Event, History, Kind, Process, ReadError, Tape};

/// An event of a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Moment {
    Call(OpId),
    /// The call of an operation that has predecessors by edges. At the same time, it comes after the other calls, and
    /// after late ones that end sooner: it may follow several of those, and would else put them into an order.
    LateCall(OpId),
    Return(OpId),
    /// An event of the nemesis, by its number.
    Nemesis(u32),
}

/// Gives the start and the end of an operation by a common clock.
pub(crate) type Correction<'c> = dyn Fn(OpId) -> [i64; 2] + 'c;

/// A sequence of the events of a log.
pub struct Timeline<'l> {
    log: &'l OperationLog,
    moments: Vec<Moment>,
    /// The process of each operation that began while another one of its client was pending.
    extra_processes: FxHashMap<OpId, u64>,
    /// The [session](Event::session) of each operation, unless that is its process.
    sessions: FxHashMap<OpId, u64>,
    /// The client of each of those processes and sessions.
    owners: FxHashMap<u64, u32>,
    /// The times that checkers get, unless they are those of the log.
    correction: Option<&'l Correction<'l>>,
}

impl<'l> Timeline<'l> {
    /// Returns the events of some operations in an order that claims only what holds by any clocks within the skew.
    pub fn loose(log: &'l OperationLog, ops: impl Iterator<Item = OpId>, skew: i64) -> Timeline<'l> {
        Timeline::widened(log, ops, |op| [log.op(op).start, log.op(op).end.saturating_add(skew)])
    }

    /// Returns the events of some operations, given the earliest start and the latest end of each.
    pub fn widened(
        log: &'l OperationLog,
        ops: impl Iterator<Item = OpId>,
        times: impl Fn(OpId) -> [i64; 2],
    ) -> Timeline<'l> {
        Timeline::of(log, sorted(log, ops.filter(|op| log.ops().contains(op)), times, &|_| false, i64::MAX))
    }

    /// Returns the events in an order that keeps what happened before what, and otherwise follows the clocks.
    ///
    /// # Errors
    /// Operations that come before each other in a circle.
    pub fn tight(log: &'l OperationLog, order: &HappenedBefore) -> Result<Timeline<'l>, Vec<OpId>> {
        let moments = sorted(
            log,
            log.ops(),
            |op| [log.op(op).start, log.op(op).end],
            &|op| !order.sources(op).is_empty(),
            i64::MAX,
        );
        if !order.has_edges() {
            return Ok(Timeline::of(log, moments));
        }

        // A circle of relays is found even if no operation waits for it.
        let relays = (log.ops().end..order.ops().end).flat_map(|relay| [Moment::Call(relay), Moment::Return(relay)]);
        Ok(Timeline::of(log, follow_edges(log, moments.into_iter().chain(relays), order)?))
    }

    /// Does the same with corrected clocks, for an order without a circle. Whatever the correction is, it keeps what
    /// happened before what.
    pub fn corrected(log: &'l OperationLog, order: &HappenedBefore, correction: &'l Correction<'l>) -> Timeline<'l> {
        let times: Vec<[i64; 2]> = log.ops().map(correction).collect();
        let moments = sorted(log, log.ops(), |op| times[op as usize], &|op| !order.sources(op).is_empty(), i64::MAX);
        let moments = follow_edges(log, moments.into_iter(), order).expect("the order has no cycle");
        Timeline { correction: Some(correction), ..Timeline::of(log, moments) }
    }

    /// Returns the events of some operations up to a corrected time. It need not keep the edges.
    pub fn beginning(log: &'l OperationLog, ops: &[OpId], correction: &Correction<'_>, until: i64) -> Timeline<'l> {
        let mut times = vec![[0; 2]; ops.iter().max().map_or(0, |last| *last as usize + 1)];
        ops.iter().for_each(|op| times[*op as usize] = correction(*op));
        Timeline::of(log, sorted(log, ops.iter().copied(), |op| times[op as usize], &|_| false, until))
    }

    /// Returns these operations one after another.
    pub fn sequential(log: &'l OperationLog, ops: impl Iterator<Item = OpId>) -> Timeline<'l> {
        Timeline::of(log, ops.flat_map(|op| [Moment::Call(op), Moment::Return(op)]).collect())
    }

    /// Returns the events with a session for each clock of a client. A session then has only an order that one clock
    /// proves, whatever the skew is.
    pub fn apart_by_clocks(log: &'l OperationLog) -> Timeline<'l> {
        let mut timeline = Timeline::loose(log, log.ops(), 0);
        let mut of_clocks = FxHashMap::default();
        let first_session = timeline.first_free_process();

        for (id, op) in log.ops().map(|id| (id, log.op(id))).filter(|(_, op)| op.client != NONE) {
            // An operation without a clock shares none with another.
            let own = first_session.wrapping_add(u64::from(id));
            let session = if op.clock == NONE { own } else { *of_clocks.entry((op.client, op.clock)).or_insert(own) };
            timeline.sessions.insert(id, session);
            timeline.owners.insert(session, op.client);
        }
        timeline
    }

    /// A process makes one call at a time, so a client with several pending calls gets further processes.
    fn of(log: &'l OperationLog, moments: Vec<Moment>) -> Timeline<'l> {
        let mut timeline = Timeline {
            log,
            moments: Vec::new(),
            extra_processes: FxHashMap::default(),
            sessions: FxHashMap::default(),
            owners: FxHashMap::default(),
            correction: None,
        };
        let mut is_busy = vec![false; log.clients.len()];
        let mut idle: FxHashMap<u32, Vec<u64>> = FxHashMap::default();
        let first_extra = timeline.first_free_process();

        for moment in &moments {
            match *moment {
                Moment::Call(op) | Moment::LateCall(op) => {
                    let client = log.op(op).client;
                    if is_busy.get_mut(client as usize).is_none_or(|is_busy| std::mem::replace(is_busy, true)) {
                        let new = first_extra.wrapping_add(timeline.owners.len() as u64);
                        let process = idle.get_mut(&client).and_then(Vec::pop).unwrap_or(new);
                        timeline.owners.insert(process, client);
                        timeline.extra_processes.insert(op, process);
                        timeline.sessions.extend(log.clients.get(client as usize).map(|client| (op, client.number)));
                    }
                }
                Moment::Return(op) => match timeline.extra_processes.get(&op) {
                    Some(process) => idle.entry(log.op(op).client).or_default().push(*process),
                    None => is_busy[log.op(op).client as usize] = false,
                },
                Moment::Nemesis(_) => {}
            }
        }

        Timeline { moments, ..timeline }
    }

    pub(super) fn first_free_process(&self) -> u64 {
        let of_clients = self.log.clients.iter().map(|client| client.number.saturating_add(1)).max().unwrap_or(0);
        of_clients.wrapping_add(self.owners.len() as u64)
    }

    /// Returns it as a tape whose events have the names of their clients.
    pub fn named(&self) -> History {
        History { events: self.pick(&Vec::from_iter(0..self.len())).unwrap_or_default() }
    }

    /// Returns true if a client has several processes or sessions.
    pub fn splits_clients(&self) -> bool {
        !self.sessions.is_empty()
    }

    /// Returns true if the client of one of these operations has several processes or sessions.
    pub fn splits_client_of(&self, ops: &[OpId]) -> bool {
        let clients = FxHashSet::from_iter(ops.iter().map(|op| self.log.op(*op).client));
        self.sessions.keys().any(|op| clients.contains(&self.log.op(*op).client))
    }

    /// Returns the operation of the event at a position.
    pub fn op_at(&self, position: usize) -> Option<OpId> {
        match *self.moments.get(position)? {
            Moment::Call(op) | Moment::LateCall(op) | Moment::Return(op) => Some(op),
            Moment::Nemesis(_) => None,
        }
    }

    /// Returns the operations in the order in which they return.
    pub fn returns(&self) -> impl Iterator<Item = OpId> {
        self.moments.iter().filter_map(|moment| if let Moment::Return(op) = moment { Some(*op) } else { None })
    }

    /// Returns the session of the event at a position, unless that is its process.
    pub(super) fn session_at(&self, position: usize) -> Option<u64> {
        self.sessions.get(&self.op_at(position)?).copied()
    }

    /// Returns the time [with leeway](super::EventTimes::WithLeeway) of the event at a position, unless it is the
    /// nemesis's.
    pub(super) fn time_with_leeway(&self, position: usize) -> Option<u64> {
        let [start, next_start] = self.log.own_and_next_start(self.op_at(position)?);
        let time = if matches!(self.moments[position], Moment::Return(_)) { next_start } else { start };
        Some(time.max(0).unsigned_abs())
    }

    /// Returns the positions of the calls and completions of some operations, which are in increasing order.
    pub fn positions(&self, ops: &[OpId]) -> Vec<usize> {
        (0..self.moments.len()).filter(|at| self.op_at(*at).is_some_and(|op| ops.binary_search(&op).is_ok())).collect()
    }

    /// Returns the client of a process, or [`NONE`].
    pub fn client_of(&self, process: u64) -> u32 {
        let own = || self.log.clients.iter().position(|client| client.number == process).map(|at| at as u32);
        self.owners.get(&process).copied().or_else(own).unwrap_or(NONE)
    }

    /// Returns true for a process that has nothing but [earlier writes](OperationLog::is_earlier_write).
    pub fn has_only_earlier_writes(&self, process: u64) -> bool {
        let mut ops = self.extra_processes.iter().filter(|(_, own)| **own == process).peekable();
        ops.peek().is_some() && ops.all(|(op, _)| self.log.is_earlier_write(*op))
    }

    /// Returns the number of its events.
    pub fn len(&self) -> usize {
        self.moments.len()
    }

    /// Returns true if it has no event.
    pub fn is_empty(&self) -> bool {
        self.moments.is_empty()
    }

    /// Makes an event the one at a position.
    pub(crate) fn fill(&self, position: usize, event: &mut Event) {
        match self.moments[position] {
            Moment::Nemesis(number) => event.copy_from(&self.log.nemesis[number as usize]),
            moment @ (Moment::Call(op) | Moment::LateCall(op) | Moment::Return(op)) => {
                self.log.fill(op, matches!(moment, Moment::Return(_)), event);
                if let Some(process) = self.extra_processes.get(&op) {
                    event.process = Process::Client(*process);
                }
            }
        }

        event.index = position as u64;
        if position == 0 {
            event.extra.extend(self.log.declarations.iter().cloned());
        }
    }

    /// As [`Timeline::fill`], with the name of the client unless that is the number of the process.
    pub(crate) fn fill_named(&self, position: usize, event: &mut Event) {
        self.fill(position, event);
        if let Some(op) = self.op_at(position) {
            self.log.name_client(op, event);
        }
    }

    /// Plays the events, and lets `amend` change each one first.
    pub(super) fn play_amended(&self, amend: impl Fn(&mut Event), each: &mut dyn FnMut(&Event) -> ControlFlow<()>) {
        let mut event = Event::empty();
        let _ = (0..self.moments.len()).try_for_each(|position| {
            self.fill(position, &mut event);
            if let Some(times) = self.correction.and_then(|correction| self.op_at(position).map(correction)) {
                event.time = times[usize::from(event.kind != Kind::Invoke)].max(0).unsigned_abs();
            }

            amend(&mut event);
            each(&event)
        });
    }
}

impl Tape for Timeline<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.play_while(&mut |event| {
            each(event);
            ControlFlow::Continue(())
        })
    }

    fn play_while(&self, each: &mut dyn FnMut(&Event) -> ControlFlow<()>) -> Result<(), ReadError> {
        self.play_amended(|_| {}, each);
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let pick = |position: &usize| {
            let mut event = Event::empty();
            self.fill_named(*position, &mut event);
            event
        };
        Ok(positions.iter().filter(|position| **position < self.moments.len()).map(pick).collect())
    }
}

/// Sorts events by time. Calls come before the returns of the same time, since operations that touch may have overlapped.
fn sorted(
    log: &OperationLog,
    ops: impl Iterator<Item = OpId>,
    times: impl Fn(OpId) -> [i64; 2],
    is_late: &dyn Fn(OpId) -> bool,
    until: i64,
) -> Vec<Moment> {
    let mut calls: Vec<OpId> = ops.collect();
    let mut returns = calls.clone();
    let mut faults: Vec<u32> = (0..log.nemesis.len() as u32).collect();

    let call = |op: &OpId| (times(*op)[0], if is_late(*op) { Moment::LateCall(*op) } else { Moment::Call(*op) });
    let ret = |op: &OpId| (times(*op)[1], Moment::Return(*op));
    let fault = |number: &u32| (log.nemesis[*number as usize].time as i64, Moment::Nemesis(*number));

    // Each file is mostly in order, and the stable sort merges such runs in linear time.
    calls.sort_by_key(|op| (times(*op)[0], is_late(*op).then(|| times(*op)[1]), *op));
    returns.sort_by_key(ret);
    faults.shared_sort_by_key(fault);

    let mut moments = Vec::with_capacity(2 * calls.len() + faults.len());
    let of_clients = merged(calls.iter().map(call), returns.iter().map(ret));
    moments.extend(
        merged(of_clients, faults.iter().map(fault)).take_while(|(time, _)| *time <= until).map(|(_, moment)| moment),
    );
    moments
}

fn merged<T: Ord>(one: impl Iterator<Item = T>, other: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    std::iter::from_fn(move || {
        one.next_if(|next| other.peek().is_none_or(|rival| next <= rival)).or_else(|| other.next())
    })
}

/// Moves the events of operations forward to before the calls that they precede.
fn follow_edges(
    log: &OperationLog,
    moments: impl Iterator<Item = Moment>,
    order: &HappenedBefore,
) -> Result<Vec<Moment>, Vec<OpId>> {
    let mut returned = Progress::new(order);
    let mut is_called = vec![false; order.ops().len()];
    let mut is_waiting = is_called.clone();
    let mut followed = Vec::with_capacity(moments.size_hint().0);

    for moment in moments {
        let op = match moment {
            Moment::Call(op) | Moment::LateCall(op) if !is_called[op as usize] => op,
            Moment::Return(op) if !returned.is_done(op) => {
                returned.finish(op);
                followed.push(moment);
                continue;
            }
            Moment::Nemesis(_) => {
                followed.push(moment);
                continue;
            }
            _ => continue,
        };

        // Each of these waits for the return of the next.
        let mut waiting = vec![op];
        while let Some(&last) = waiting.last() {
            is_waiting[last as usize] = true;
            match returned.waits_for(last) {
                Some(earlier) if is_waiting[earlier as usize] => {
                    return Err(waiting.into_iter().skip_while(|op| *op != earlier).collect());
                }
                Some(earlier) => waiting.push(earlier),
                None => {
                    waiting.pop();
                    is_waiting[last as usize] = false;
                    if !std::mem::replace(&mut is_called[last as usize], true) {
                        followed.push(Moment::Call(last));
                    }
                    if last != op {
                        returned.finish(last);
                        followed.push(Moment::Return(last));
                    }
                }
            }
        }
    }

    followed.retain(|moment| !matches!(moment, Moment::Call(node) | Moment::Return(node) if !log.ops().contains(node)));
    Ok(followed)
}
