//! The state that both phases share: what the answers have shown, and what is to be sent next because of them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::etcd::{Answer, KvRequest, Notice, Range, Refusal, Reply, Request, Watch};
use grudge_checkers::history::{Event, Kind};
use serde::Deserialize;

use super::admin::Admin;
use super::dice::Dice;
use super::keys::{Keys, KvDraw};
use super::leases::Leases;
use super::mix::Mix;
use super::queues::Queues;
use super::revisions::Revisions;
use super::streams::{Streams, draw_watch};
use super::timed_out::TimedOut;
use crate::generator::Worker;
use crate::operation::Invocation;
use crate::workload::Options;

/// The most follow-ups that wait. A system that answers slowly must not pile them up.
const MAX_FOLLOW_UPS: usize = 8;

#[derive(Clone)]
pub(super) struct SharedPlanner(pub Arc<Mutex<Planner>>);

impl SharedPlanner {
    pub(super) fn lock(&self) -> MutexGuard<'_, Planner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A request that an earlier one makes worth sending.
pub(super) enum FollowUp {
    Request(Request),
    /// A watch, for which a stream may have to be opened.
    Watch(Watch),
}

/// A request that waits for its answer.
struct Sent {
    request: Request,
    at: Duration,
}

pub(super) struct Planner {
    pub dice: Dice,
    pub keys: Keys,
    pub leases: Leases,
    pub revisions: Revisions,
    pub streams: Streams,
    pub queues: Queues,
    pub admin: Admin,
    pub mix: Mix,
    pub timed_out: TimedOut,
    pub follow_ups: VecDeque<FollowUp>,
    /// The first workers only watch and read at their own node, so that their streams outlive the timeouts of writes.
    pub watchers: usize,
    pub may_compact: bool,
    sent: BTreeMap<Worker, Sent>,
}

impl Planner {
    pub(super) fn new(options: &Options) -> Planner {
        Planner {
            dice: Dice::new(options.seed),
            keys: Keys::new(options.keys),
            leases: Leases::default(),
            revisions: Revisions::new(),
            streams: Streams::default(),
            queues: Queues::default(),
            admin: Admin::default(),
            mix: Mix::new(),
            timed_out: TimedOut::default(),
            follow_ups: VecDeque::new(),
            watchers: options.workers / 3,
            may_compact: !options.no_compaction,
            sent: BTreeMap::new(),
        }
    }

    pub(super) fn kv(&mut self) -> KvDraw<'_> {
        KvDraw {
            dice: &mut self.dice,
            keys: &mut self.keys,
            leases: &self.leases,
            revisions: &self.revisions,
            may_compact: self.may_compact,
        }
    }

    /// Notes that a worker sends a request, and returns its invocation.
    pub(super) fn send(&mut self, now: Duration, worker: Worker, request: Request) -> Invocation {
        let invocation = Invocation::new(request.name()).with(request.to_value());
        self.sent.insert(worker, Sent { request, at: now });
        invocation
    }

    pub(super) fn follow_up(&mut self, follow_up: FollowUp) {
        if self.follow_ups.len() < MAX_FOLLOW_UPS {
            self.follow_ups.push_back(follow_up);
        }
    }

    /// Returns the request that makes the check know the revisions which only the store knows so far.
    pub(super) fn close_gap(&self, worker: Worker) -> Request {
        match self.is_gap_compacted() {
            true => Request::Kv(KvRequest::Range(Range::default())),
            false => self.streams.close_gap(worker, &self.revisions),
        }
    }

    /// Only a system that compacts by itself can have discarded a revision that is still needed.
    fn is_gap_compacted(&self) -> bool {
        self.revisions.compacted > self.revisions.explained + 1
    }

    /// Takes an event of the history.
    pub(super) fn observe(&mut self, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind != Kind::Invoke) else { return };
        let Some(sent) = self.sent.remove(&worker) else { return };
        self.timed_out.note(worker, &sent.request, event);

        if event.kind == Kind::Ok {
            if let Ok(answer) = Answer::deserialize(&event.value) {
                self.note_answer(worker, &sent, &answer);
            }
        } else if event.kind == Kind::Info || sent.request.is_on_stream() {
            self.streams.note_lost(worker);
            if let Request::Admin(request) = &sent.request {
                self.admin.note_unanswered(request);
            }
        } else if let Request::LeaseRevoke(lease) = sent.request
            && event.error.as_deref().and_then(Refusal::of).is_some()
        {
            self.leases.note_ended(lease);
        } else if matches!(sent.request, Request::Queue(_)) && event.error.as_deref() == Some("unsupported") {
            self.queues.are_unsupported = true;
        }
    }

    fn note_answer(&mut self, worker: Worker, sent: &Sent, answer: &Answer) {
        self.revisions.note_shown(answer.highest_revision());

        match (&sent.request, &answer.reply) {
            (Request::Kv(request), Reply::Kv(reply)) => {
                self.keys.note_reply(request, reply, answer.revision);

                if reply.has_written() {
                    self.revisions.note_written(answer.revision);
                } else if self.is_gap_compacted() && *request == KvRequest::Range(Range::default()) {
                    self.revisions.note_explained(answer.revision);
                }
            }

            (Request::Admin(request), reply) => self.admin.note_reply(request, reply),
            (Request::Queue(_), reply) => self.queues.note(reply),
            (Request::Compact(compaction), _) => self.probe_compaction(compaction.revision),
            (Request::LeaseRevoke(lease), _) => self.leases.note_ended(*lease),
            (Request::LeaseKeepAlive(_), Reply::Lease(state)) => {
                self.leases.note_granted(state, sent.at, &mut self.dice)
            }

            // The end of a lease shows only if it has keys.
            (Request::LeaseGrant(_), Reply::Lease(state)) => {
                self.leases.note_granted(state, sent.at, &mut self.dice);
                for _ in 0..self.dice.within(0..=2) {
                    let put = self.kv().put_with(state.lease);
                    self.follow_up(FollowUp::Request(Request::Kv(KvRequest::Put(put))));
                }
            }

            (request, Reply::Notices(notices)) => {
                self.streams.note(worker, request, notices, &mut self.revisions);
                for notice in notices {
                    let Notice::Events { changes, .. } = notice else { continue };
                    changes.iter().for_each(|change| self.keys.note_pair(&change.pair));
                }
            }
            _ => {}
        }
    }

    /// Plans a read and a watch at the edge of a compaction.
    fn probe_compaction(&mut self, revision: i64) {
        let edge = [revision, revision, revision.saturating_sub(1).max(1)];

        let range = Range { revision: self.dice.pick(&edge), ..Range::default() };
        self.follow_up(FollowUp::Request(Request::Kv(KvRequest::Range(range))));

        let watch = draw_watch(&self.keys, &self.revisions, &mut self.dice);
        let start = self.dice.pick(&edge);
        self.follow_up(FollowUp::Watch(Watch { start, ..watch }));
    }
}
