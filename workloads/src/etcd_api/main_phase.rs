//! The requests of the main phase.

use std::time::Duration;

use grudge_checkers::etcd::{AdminRequest, Grant, KvRequest, LeaseId, LeaseQuery, QueueRequest, Range, Request};
use grudge_checkers::history::Event;

use super::mix::{Action, OF_WATCHERS};
use super::planner::{FollowUp, Planner, SharedPlanner};
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

/// Draws the requests that follow the rate.
pub(super) struct MainPhase(pub SharedPlanner);

impl Generator<Invocation> for MainPhase {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let planner = &mut *self.0.lock();
        planner.leases.forget_expired(now);

        let request = draw(planner, worker);
        Next::Op(planner.send(now, worker, request))
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        self.0.lock().observe(worker, event);
    }
}

fn draw(planner: &mut Planner, worker: Worker) -> Request {
    let is_watcher = worker.0 < planner.watchers;
    if !is_watcher && let Some(follow_up) = planner.follow_ups.pop_front() {
        return match follow_up {
            FollowUp::Request(request) => request,
            FollowUp::Watch(watch) => planner.streams.add(worker, watch),
        };
    }

    let action = if is_watcher { planner.dice.weighted(OF_WATCHERS) } else { planner.mix.draw(&mut planner.dice) };
    match action {
        Action::Range => Request::Kv(KvRequest::Range(planner.kv().range())),
        Action::LocalRange => Request::Kv(KvRequest::Range(Range { serializable: true, ..planner.kv().range() })),
        Action::Put => Request::Kv(KvRequest::Put(planner.kv().put())),
        Action::DeleteRange => Request::Kv(KvRequest::DeleteRange(planner.kv().delete_range())),
        Action::Txn => Request::Kv(KvRequest::Txn(planner.kv().txn())),
        Action::Mistake => Request::Kv(planner.kv().mistake()),
        Action::Queue if !planner.queues.are_unsupported => Request::Queue(draw_for_queue(planner)),
        Action::Lease | Action::Queue => planner.leases.draw(&mut planner.dice),

        Action::Admin => {
            let request = planner.admin.draw(&planner.revisions, &mut planner.dice);

            // A hash says something only beside that of another node.
            if matches!(request, AdminRequest::HashKv(_)) {
                planner.follow_up(FollowUp::Request(Request::Admin(request.clone())));
            }
            Request::Admin(request)
        }

        Action::Bulk => {
            let (txn, deletion) = planner.kv().bulk();
            planner.follow_up(FollowUp::Request(Request::Kv(KvRequest::DeleteRange(deletion))));
            Request::Kv(KvRequest::Txn(txn))
        }

        Action::Compact if planner.may_compact => {
            Request::Compact(planner.revisions.draw_compaction(&mut planner.dice))
        }
        Action::CloseGap if planner.revisions.has_gap() => planner.close_gap(worker),
        Action::Stream | Action::Compact | Action::CloseGap => {
            planner.streams.draw(worker, &planner.keys, &planner.revisions, &mut planner.dice)
        }
    }
}

fn draw_for_queue(planner: &mut Planner) -> QueueRequest {
    let lease = planner.leases.draw_number(&mut planner.dice);
    let value = planner.kv().new_value();
    let request = planner.queues.draw(lease, value, &mut planner.dice);

    if matches!(request, QueueRequest::Lock(_) | QueueRequest::Campaign(_))
        && let Some(release) = planner.queues.release(&mut planner.dice)
    {
        planner.follow_up(FollowUp::Request(Request::Queue(release)));
    }
    request
}

/// Adds the requests that race with the expiry of a lease. They cannot wait for their turn in the rate.
pub(super) struct LastMoments {
    pub planner: SharedPlanner,
    pub paced: Boxed<Invocation>,
}

impl Generator<Invocation> for LastMoments {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let mut planner = self.planner.lock();
        let moment = planner.leases.last_moments.first().copied().filter(|_| worker.0 >= planner.watchers);

        if let Some(moment) = moment.filter(|moment| moment.at <= now) {
            planner.leases.last_moments.remove(&moment);
            let request = race(&mut planner, moment.lease);
            return Next::Op(planner.send(now, worker, request));
        }

        drop(planner);
        match (self.paced.next(now, worker), moment) {
            (Next::At(due), Some(moment)) => Next::At(due.min(moment.at)),
            (next, _) => next,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.paced.update(now, worker, event);
    }
}

fn race(planner: &mut Planner, lease: LeaseId) -> Request {
    match planner.dice.within(1..=12) {
        1..=5 => Request::LeaseKeepAlive(lease),
        6..=9 => Request::Kv(KvRequest::Put(planner.kv().put_with(lease))),
        10 => Request::LeaseTimeToLive(LeaseQuery { lease, keys: true }),
        11 => Request::LeaseRevoke(lease),
        _ => Request::LeaseGrant(Grant { lease, ttl: 2 }),
    }
}
