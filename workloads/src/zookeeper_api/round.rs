//! The life of one tree: which of its two sessions does what next.

use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::recipes::znodes::{Batch, Connect, Granted, Reply, Request, Slot};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::json;

use super::belief::Belief;
use super::draw::{self, Drawing};
use super::seat::{Duty, Seat};
use crate::generator::Worker;
use crate::operation::Invocation;

/// The drawn operations of a round. Lists that nobody may change any more would fill an older tree.
const OPERATIONS: usize = 400;
/// The most sessions that a round gives up with unanswered writes. The model has to reckon with those for ever.
const MAX_DOUBTS: usize = 2;

/// Of a hundred drawn operations, so many end or move their session.
const CLOSES: u32 = 2;
const MOVES: u32 = 3;
/// So many set a watch at the very zxid of a change, after which their session moves at once.
const BORDER_CASES: u32 = 2;
/// So many are preceded by the other session falling silent: for some operations, or until it is about to expire.
const BREAKS: u32 = 6;
const LAST_MOMENTS: u32 = 3;
/// The same for a session that has just connected. Only then does the checker know how long it has to last.
const FIRST_LAST_MOMENTS: u32 = 20;

pub(super) struct Round {
    worker: Worker,
    number: usize,
    seats: [Seat; 2],
    belief: Belief,
    /// The greatest zxid that either session has seen.
    zxid: i64,
    drawn: usize,
    in_flight: Option<Call>,
    /// The number of calls of the last phase that have succeeded in a row.
    last_calls: Option<usize>,
}

enum Call {
    Connect(Connect),
    Batch(Batch),
}

fn key(worker: Worker, number: usize) -> String {
    format!("api-{}-{number}", worker.0)
}

impl Round {
    pub(super) fn first(worker: Worker) -> Round {
        Round::new(worker, 0)
    }

    pub(super) fn successor(&self) -> Round {
        Round::new(self.worker, self.number + 1)
    }

    fn new(worker: Worker, number: usize) -> Round {
        Round {
            worker,
            number,
            seats: Slot::ALL.map(Seat::new),
            belief: Belief::new(format!("/{}", key(worker, number))),
            zxid: 0,
            drawn: 0,
            in_flight: None,
            last_calls: None,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        // A session that waits for its last moment gets it.
        let is_spent = self.drawn >= OPERATIONS && !self.seats.iter().any(Seat::is_silent);
        is_spent || self.seats.iter().map(Seat::doubts).sum::<usize>() >= MAX_DOUBTS
    }

    /// Returns the operation that a session needs now, whatever the rate.
    pub(super) fn duty(&mut self, now: Duration, rng: &mut ChaCha8Rng) -> Option<Invocation> {
        // Without the other session, no operations would be drawn to end a break.
        if !self.can_draw() {
            self.seats.iter_mut().for_each(Seat::end_break);
        }

        let seat = self.seats.iter_mut().filter(|seat| seat.wake() <= now).min_by_key(|seat| seat.wake())?;
        let call = match seat.duty(self.zxid, rng) {
            Duty::Connect(connect) => Call::Connect(connect),
            Duty::Send(request) => Call::Batch(seat.batch(vec![request])),
            Duty::CreateEphemeral => {
                let create = Drawing { rng, belief: &mut self.belief, watches: &mut seat.watches }.ephemeral();
                Call::Batch(seat.batch(vec![create]))
            }
        };
        Some(self.begin(call))
    }

    /// Returns the time of the next duty.
    pub(super) fn wake(&self) -> Duration {
        self.seats[0].wake().min(self.seats[1].wake())
    }

    pub(super) fn can_draw(&self) -> bool {
        self.seats.iter().any(Seat::is_ready)
    }

    /// Draws an operation of a session that is ready.
    pub(super) fn draw(&mut self, now: Duration, rng: &mut ChaCha8Rng) -> Invocation {
        self.drawn += 1;
        let ready: Vec<usize> = (0..2).filter(|index| self.seats[*index].is_ready()).collect();
        let index = *ready.choose(rng).expect("the caller has asked whether one is ready");

        let other = &mut self.seats[1 - index];
        other.count_operation();

        let last_moments = if other.has_just_connected() { FIRST_LAST_MOMENTS } else { LAST_MOMENTS };
        if other.is_ready() && rng.random_ratio(BREAKS, 100) {
            other.take_break(rng);
        } else if other.is_ready() && rng.random_ratio(last_moments, 100) {
            other.await_last_moment(now, rng);
        }

        let seat = &mut self.seats[index];
        let call = if rng.random_ratio(MOVES, 100) {
            Call::Connect(seat.connect(self.zxid, rng))
        } else if rng.random_ratio(BORDER_CASES, 100) {
            let requests = Drawing { rng, belief: &mut self.belief, watches: &mut seat.watches }.change_and_watch();
            seat.move_soon();
            Call::Batch(seat.batch(requests))
        } else {
            let closes = rng.random_ratio(CLOSES, 100);
            let mut drawing = Drawing { rng, belief: &mut self.belief, watches: &mut seat.watches };
            let requests = if closes { drawing.close() } else { drawing.requests() };
            Call::Batch(seat.batch(requests))
        };
        self.begin(call)
    }

    /// Returns the next operation of the last phase, if there is any.
    pub(super) fn last_call(&mut self) -> Option<Invocation> {
        let seat = &mut self.seats[0];
        let call = match self.last_calls.get_or_insert(0) {
            0 => Call::Connect(seat.open_at_home(self.zxid)),

            // A write brings the server up to date, even if the root exists.
            1 => Call::Batch(seat.batch(vec![draw::root(&self.belief)])),
            2 => Call::Batch(seat.batch(draw::survey(&self.belief))),
            _ => return None,
        };
        Some(self.begin(call))
    }

    fn begin(&mut self, call: Call) -> Invocation {
        let invocation = match &call {
            Call::Connect(connect) => Invocation::new(connect.name()).with(json!(connect)),
            Call::Batch(batch) => Invocation::new(batch.name()).with(json!(batch)),
        };

        self.in_flight = Some(call);
        invocation.on(key(self.worker, self.number))
    }

    /// Takes the completion of its operation.
    pub(super) fn complete(&mut self, now: Duration, event: &Event) {
        let is_ok = event.kind == Kind::Ok;
        self.last_calls = self.last_calls.map(|calls| if is_ok { calls + 1 } else { 0 });

        match self.in_flight.take() {
            Some(Call::Connect(connect)) => {
                let seat = &mut self.seats[connect.slot as usize];
                match Granted::deserialize(&event.value) {
                    Ok(granted) if is_ok => seat.connected(now, granted),
                    _ => seat.refused(now, &connect, event.error.as_deref()),
                }
            }
            Some(Call::Batch(batch)) => match Vec::<Reply>::deserialize(&event.value) {
                Ok(replies) if is_ok => self.answered(now, &batch, &replies),
                _ => self.seats[batch.slot as usize].lost(now, event.kind),
            },
            None => {}
        }

        // The runner replaces the client after an unknown outcome, which ends both connections.
        if event.kind == Kind::Info {
            self.seats.iter_mut().for_each(|seat| seat.disconnect(now));
        }
    }

    fn answered(&mut self, now: Duration, batch: &Batch, replies: &[Reply]) {
        let pairs = batch.requests.iter().zip(replies);
        for (request, reply) in pairs.filter(|(request, _)| !matches!(request, Request::AddAuth(_))) {
            self.zxid = self.zxid.max(reply.zxid);
            self.belief.learn(request, &reply.answer);
            self.seats[batch.slot as usize].answered(now, request, reply);
        }
    }
}
