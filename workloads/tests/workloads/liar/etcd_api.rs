//! A store for `etcd-api`: the model of the check itself, with lies around it. It has no leases and never compacts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers::etcd::model::{self, Effect, Keys};
use grudge_checkers::etcd::{
    Answer, Change, KvReply, KvRequest, Notice, Refusal, Reply, Request, Revision, Span, Watch, WatchId,
};
use grudge_workloads::client::{ClientSession, Operations, Protocol, RequestError};
use grudge_workloads::operation::{Invocation, Outcome};
use tokio::time::{Instant, sleep};

use super::lie::{DELAY, INVENTED, LAGGING_NODE, Liar, Lie};
use super::run::{self, Client, Place, RunResult};

/// The time of a request, and of its answer. The runner prefers the first free worker, and those only watch, so the others
/// get work only if the store is slow.
const LATENCY: Duration = Duration::from_millis(40);

pub async fn run(liar: Liar, seed: u64) -> RunResult {
    let empty = State { since: Instant::now(), keys: Keys::default(), changes: Vec::new() };
    let store = Arc::new(Mutex::new(Store { liar, states: BTreeMap::from([(1, empty)]), late: Vec::new() }));

    let connect = |node| {
        let operations = Box::new(Requests { store: Arc::clone(&store), watches: BTreeMap::new(), next_number: 0 });
        Client { session: Session { node }, operations }
    };
    run::run(run::workload("etcd-api", &[Protocol::Etcd], seed), Vec::new(), &connect).await
}

struct State {
    since: Instant,
    keys: Keys,
    changes: Vec<Change>,
}

/// A write that takes effect later.
struct LateWrite {
    due: Instant,
    request: KvRequest,
}

struct Store {
    liar: Liar,
    states: BTreeMap<Revision, State>,
    late: Vec<LateWrite>,
}

impl Store {
    fn revision(&self) -> Revision {
        self.states.len() as Revision
    }

    fn execute(&self, revision: Revision, request: &KvRequest) -> Result<(KvReply, Effect), Refusal> {
        let past = |revision| self.states.get(&revision).map(|state| state.keys.clone());
        let store = model::Store { revision, keys: &self.states[&revision].keys, past: &past };

        let (reply, effect) = store.execute(request, None);
        match effect.refusals.first() {
            Some(refusal) => Err(*refusal),
            None if !effect.leases.is_empty() => Err(Refusal::LeaseNotFound),
            None => Ok((reply, effect)),
        }
    }

    fn commit(&mut self, Effect { keys, changes, .. }: Effect) {
        if !changes.is_empty() {
            self.states.insert(self.revision() + 1, State { since: Instant::now(), keys, changes });
        }
    }

    fn apply_late_writes(&mut self) {
        let due: Vec<LateWrite> = self.late.extract_if(.., |write| write.due <= Instant::now()).collect();
        for write in due {
            if let Ok((_, effect)) = self.execute(self.revision(), &write.request) {
                self.commit(effect);
            }
        }
    }

    fn answer(&mut self, node: usize, request: KvRequest) -> Result<Answer, RequestError> {
        let mut revision = self.revision();
        if node == LAGGING_NODE && !request.may_write() && self.liar.tells(Lie::Stale) {
            revision =
                self.states.values().take_while(|state| state.since + DELAY <= Instant::now()).count() as Revision;
        }

        let refused = |refusal: Refusal| RequestError::Rejected(refusal.token().to_owned());
        let (mut reply, effect) = self.execute(revision, &request).map_err(refused)?;

        if let KvReply::Range(found) = &mut reply
            && let Some(pair) = found.pairs.first_mut()
            && self.liar.tells(Lie::Invent)
        {
            pair.value = INVENTED.to_string();
        }

        if reply.has_written() {
            revision += Revision::from(!self.liar.tells(Lie::Reuse));
            self.write(request, effect)?;
        }
        Ok(Answer { revision, term: 1, reply: Reply::Kv(reply) })
    }

    fn write(&mut self, request: KvRequest, effect: Effect) -> Result<(), RequestError> {
        if self.liar.tells(Lie::Reorder) {
            self.late.push(LateWrite { due: Instant::now() + DELAY, request });
            return Ok(());
        }

        if self.liar.tells(Lie::Repeat) {
            self.late.push(LateWrite { due: self.liar.time_of_repetition(), request });
        }
        if !self.liar.tells(Lie::Lose) {
            self.commit(effect);
        }

        if self.liar.tells(Lie::Refuse) { Err(RequestError::Rejected("busy".to_owned())) } else { Ok(()) }
    }

    /// Returns the events that a watch is owed, and moves it past them.
    fn events(&self, watch: &mut Watch) -> Vec<Change> {
        let is_wanted = |change: &&Change| {
            watch.span.contains(&change.pair.key) && !(if change.deleted { watch.no_delete } else { watch.no_put })
        };
        let event =
            |change: &Change| Change { before: change.before.clone().filter(|_| watch.prev_kv), ..change.clone() };

        let changes = self.states.range(watch.start..).flat_map(|(_, state)| &state.changes);
        let events = changes.filter(is_wanted).map(event).collect();

        watch.start = watch.start.max(self.revision() + 1);
        events
    }
}

struct Session {
    node: usize,
}

impl ClientSession for Session {
    type Error = RequestError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }
}

impl Place for Session {
    fn node(&self) -> usize {
        self.node
    }
}

/// The requests of one client, with the watches of its stream.
struct Requests {
    store: Arc<Mutex<Store>>,
    watches: BTreeMap<WatchId, Watch>,
    next_number: WatchId,
}

#[async_trait]
impl Operations<Session> for Requests {
    async fn perform(&mut self, session: &mut Session, call: &Invocation) -> Result<Outcome, RequestError> {
        let request = Request::parse(call.f, &call.value).ok().flatten().expect("the workload sends only requests");

        sleep(LATENCY).await;
        let answer = self.answer(session.node, request);
        sleep(LATENCY).await;

        answer.map(|answer| Outcome::ok(answer.to_value(), Some(answer.revision)))
    }
}

impl Requests {
    fn answer(&mut self, node: usize, request: Request) -> Result<Answer, RequestError> {
        let store = Arc::clone(&self.store);
        let store = &mut *store.lock().expect("no holder panics");
        store.apply_late_writes();

        let reply = match request {
            Request::Kv(request) => return store.answer(node, request),
            Request::LeaseList => Reply::Leases(Vec::new()),
            _ if request.is_on_stream() => Reply::Notices(self.notices(store, &request)),
            _ => return Err(RequestError::Rejected("unsupported".to_owned())),
        };
        Ok(Answer { revision: store.revision(), term: 1, reply })
    }

    fn notices(&mut self, store: &mut Store, request: &Request) -> Vec<Notice> {
        if matches!(request, Request::WatchOpen(_)) {
            self.watches.clear();
        }

        let mut notices: Vec<Notice> = request.new_watches().iter().map(|watch| self.create(store, watch)).collect();
        if let Request::WatchCancel(watch) = request {
            notices.extend(self.watches.remove(watch).map(|_| Notice::Canceled(*watch)));
        }

        if store.liar.tells(Lie::Silent) {
            return notices;
        }

        for (number, watch) in &mut self.watches {
            let changes = store.events(watch);
            notices.extend((!changes.is_empty()).then_some(Notice::Events { watch: *number, changes }));
        }
        notices.extend((*request == Request::WatchProgress).then_some(Notice::Progress(store.revision())));
        notices
    }

    fn create(&mut self, store: &Store, watch: &Watch) -> Notice {
        let is_empty = matches!(&watch.span, Span::Between(start, end) if start >= end);
        if is_empty || (watch.id != 0 && self.watches.contains_key(&watch.id)) {
            return Notice::Refused;
        }

        let number = if watch.id == 0 { self.next_number } else { watch.id };
        self.next_number = self.next_number.max(number + 1);

        let at = store.revision();
        self.watches
            .insert(number, Watch { start: if watch.start == 0 { at + 1 } else { watch.start }, ..watch.clone() });
        Notice::Created { watch: number, at }
    }
}
