//! The calls on a tree in the order of their zxids, which is the order in which the model takes them.

use std::collections::BTreeMap;

use grudge_checkers_apis::znodes::{Answer, BAD_REPLY, Batch, Connect, Granted, Reply, Request, Slot};
use grudge_checkers_history::{Operation, Outcome};

use super::call::{Call, Exchange};
use super::model::Caller;
use super::neighbours::{Neighbours, Place};
use super::{Stop, sentence};

/// The steps of a tree, with what only their whole list shows.
#[derive(Default)]
pub(super) struct Timeline<'c, 'h> {
    pub(super) steps: Vec<Step<'c, 'h>>,
    /// For each session, the last zxid at which it had certainly not expired.
    pub(super) alive_through: BTreeMap<i64, i64>,
}

pub(super) struct Step<'c, 'h> {
    /// The last transaction before it, or its own.
    pub(super) zxid: i64,
    pub(super) operation: Operation<'h>,
    pub(super) slot: Slot,
    pub(super) caller: Caller,
    pub(super) action: Action<'c>,
}

#[derive(Clone, Copy)]
pub(super) enum Action<'c> {
    /// A server has opened or resumed the session.
    Connected,
    Answered(&'c Request, &'c Reply),
    /// The first so many of these requests may take effect from now on.
    Lost(&'c [Request]),
}

/// A zxid, with the operation that has shown or presented it.
#[derive(Clone, Copy)]
struct Seen<'h> {
    zxid: i64,
    operation: Operation<'h>,
}

struct Connection<'h> {
    place: Place<'h>,
    caller: Caller,
    latest: Seen<'h>,
}

#[derive(Default)]
struct Builder<'c, 'h> {
    timeline: Timeline<'c, 'h>,
    connections: [Option<Connection<'h>>; 2],
    /// The greatest zxid of all replies so far.
    latest: Option<Seen<'h>>,
    previous: Option<Operation<'h>>,
    neighbours: Neighbours<'c, 'h>,
}

/// Orders the calls on a tree, and checks that their zxids agree with the order in which they were made.
pub(super) fn of<'c, 'h>(calls: &'c [Call<'h>]) -> Result<Timeline<'c, 'h>, Stop> {
    let mut builder = Builder::default();
    for call in calls {
        builder.add(call)?;
    }

    // Steps with the same zxid stay in the order of the history, in which a write precedes the reads that show it.
    let Timeline { steps, alive_through } = builder.timeline;
    let mut numbered: Vec<(usize, Step<'c, 'h>)> = steps.into_iter().enumerate().collect();
    numbered.sort_unstable_by_key(|(number, step)| (step.zxid, *number));
    Ok(Timeline { steps: numbered.into_iter().map(|(_, step)| step).collect(), alive_through })
}

impl<'c, 'h> Builder<'c, 'h> {
    fn add(&mut self, call: &'c Call<'h>) -> Result<(), Stop> {
        let operation = call.operation;
        if self.previous.replace(operation).is_some_and(|previous| previous.ret.is_none_or(|end| end > operation.call))
        {
            return Err(undecided(operation, "it overlaps with an earlier operation on its key"));
        }
        if call.error() == Some(BAD_REPLY) {
            let got = "a reply that cannot be decoded or belongs to another request";
            return Err(sentence::violation("malformed answer", operation, got, "its answer", &[]));
        }

        if let Exchange::Batch(batch, _) = &call.exchange
            && let Some(connection) = &self.connections[batch.slot as usize]
        {
            batch.requests.iter().for_each(|request| self.neighbours.note(connection.place, request));
        }

        match &call.exchange {
            Exchange::Connect(connect, Some(granted)) => self.connect(operation, connect, granted),
            Exchange::Batch(batch, Some(replies)) => {
                let mut pairs = batch.requests.iter().zip(replies);
                pairs.try_for_each(|(request, reply)| self.answer(operation, batch.slot, request, reply))
            }
            Exchange::Batch(batch, None) if operation.outcome() == Outcome::Info => {
                self.lose(operation, batch);
                Ok(())
            }
            Exchange::Connect(_, None) | Exchange::Batch(_, None) => Ok(()),
        }
    }

    fn connect(&mut self, operation: Operation<'h>, connect: &Connect, granted: &Granted) -> Result<(), Stop> {
        let Connect { slot, zxid, .. } = *connect;
        if self.connections[slot as usize].as_ref().is_some_and(|old| zxid < old.latest.zxid) {
            return Err(undecided(operation, "it does not present the last zxid that its client has seen"));
        }

        // The server has applied that zxid, and would have refused a session that had ended by then.
        let caller = Caller::new(granted.ticket.session);
        self.prove_alive(caller.session, zxid);

        self.timeline.steps.push(Step { zxid, operation, slot, caller: caller.clone(), action: Action::Connected });

        let place = Place { server: operation.node(), connection: operation.call };
        self.connections[slot as usize] = Some(Connection { place, caller, latest: Seen { zxid, operation } });
        Ok(())
    }

    fn answer(
        &mut self,
        operation: Operation<'h>,
        slot: Slot,
        request: &'c Request,
        reply: &'c Reply,
    ) -> Result<(), Stop> {
        let Some(connection) = &mut self.connections[slot as usize] else {
            return Err(undecided(operation, "no session was opened in its slot"));
        };

        if let Request::AddAuth(user) = request {
            connection.caller.users.insert(*user);
        } else {
            let seen = Seen { zxid: reply.zxid, operation };
            seen.check_after(connection.latest, 0)?;
            connection.latest = seen;
        }

        // Such a success says no more than that of a ping.
        let is_void = reply.answer == Answer::Done && self.neighbours.may_mislead(connection.place, request);
        let request = if is_void { &Request::Ping } else { request };

        let seen = connection.latest;
        let caller = connection.caller.clone();

        // A read may be stale, but a write follows all that any server has shown before.
        if let Some(latest) = self.latest.filter(|_| request.is_write()) {
            seen.check_after(latest, 1)?;
        }
        if self.latest.is_none_or(|latest| latest.zxid < seen.zxid) {
            self.latest = Some(seen);
        }

        // ZooKeeper also closes a session that has just expired.
        if request.is_write() && *request != Request::CloseSession {
            self.prove_alive(caller.session, seen.zxid);
        }

        let action = Action::Answered(request, reply);
        self.timeline.steps.push(Step { zxid: seen.zxid, operation, slot, caller, action });
        Ok(())
    }

    fn lose(&mut self, operation: Operation<'h>, batch: &'c Batch) {
        let Some(connection) = &self.connections[batch.slot as usize] else { return };
        let zxid = self.latest.map_or(0, |latest| latest.zxid).max(connection.latest.zxid);

        let caller = connection.caller.clone();
        let action = Action::Lost(&batch.requests);
        self.timeline.steps.push(Step { zxid, operation, slot: batch.slot, caller, action });
    }

    fn prove_alive(&mut self, session: i64, zxid: i64) {
        let through = self.timeline.alive_through.entry(session).or_insert(zxid);
        *through = zxid.max(*through);
    }
}

impl<'h> Seen<'h> {
    /// Fails unless this zxid exceeds an earlier one by at least `distance`.
    fn check_after(self, earlier: Seen<'h>, distance: i64) -> Result<(), Stop> {
        let least = earlier.zxid.saturating_add(distance);
        if self.zxid >= least {
            return Ok(());
        }

        let got = format!("a reply with the zxid {}", self.zxid);
        let expected = format!("at least {least} after {}", earlier.operation.events());
        Err(sentence::violation("zxid that went back", self.operation, &got, &expected, &[earlier.operation]))
    }
}

fn undecided(operation: Operation<'_>, why: &str) -> Stop {
    Stop::Undecided(format!("`{}` ({}) cannot be judged: {why}", operation.f(), operation.events()))
}
