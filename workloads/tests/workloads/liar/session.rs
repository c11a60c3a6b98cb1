//! A session with the store, behind the interface of etcd's clients.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use grudge_workloads::client::etcd::{
    Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Span, Transaction, WatchUpdate,
};
use grudge_workloads::client::{ClientSession, Reads, RequestError, wait_limit};
use grudge_workloads::operation::{Invocation, Outcome};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::lie::LATENCY;
use super::run::{NODES, Place, name};
use super::store::{Cursor, Store};

const TIMEOUT: Duration = Duration::from_secs(2);
const TTL: Duration = Duration::from_secs(2);
/// The key under which it keeps its voters.
const VOTERS: &str = "voters";
/// The interval at which a watch looks for events.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub struct Session {
    store: Arc<Mutex<Store>>,
    node: usize,
    is_alive: bool,
    /// The start of the current operation.
    begun: Instant,
    cursor: Option<Cursor>,
    renewals: JoinSet<()>,
}

fn lock(store: &Mutex<Store>) -> MutexGuard<'_, Store> {
    let mut store = store.lock().expect("no holder panics");
    store.tick();
    store
}

impl Session {
    pub fn new(store: Arc<Mutex<Store>>, node: usize) -> Session {
        Session { store, node, is_alive: true, begun: Instant::now(), cursor: None, renewals: JoinSet::new() }
    }

    async fn request<T>(&self, perform: impl FnOnce(&mut Store) -> T) -> T {
        sleep(LATENCY).await;
        let answer = perform(&mut lock(&self.store));
        sleep(LATENCY).await;
        answer
    }
}

impl Place for Session {
    fn node(&self) -> usize {
        self.node
    }

    fn is_alive(&self) -> bool {
        self.is_alive
    }

    fn begin(&mut self, call: &Invocation) -> Option<Outcome> {
        self.begun = Instant::now();
        (call.f == "hop").then(|| {
            self.node = (self.node + call.value.as_u64().expect("a number") as usize) % NODES;
            Outcome::ok(name(self.node), None)
        })
    }
}

impl ClientSession for Session {
    type Error = RequestError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }
}

impl EtcdApi for Session {
    async fn range(&mut self, span: Span<'_>, _: Reads) -> Result<(Vec<KeyValue>, Option<i64>), RequestError> {
        let (pairs, revision) = self.request(|store| store.range(self.node, span)).await;
        Ok((pairs, Some(revision)))
    }

    async fn compact(&mut self, revision: i64) -> Result<(), RequestError> {
        self.request(|store| store.compact(revision)).await;
        Ok(())
    }

    async fn watch(&mut self, span: Span<'_>, from: i64) -> Result<(), RequestError> {
        self.cursor = Some(Cursor::new(span, from));
        Ok(())
    }

    fn request_progress(&mut self) {
        self.cursor.iter_mut().for_each(|cursor| cursor.wants_progress = true);
    }

    async fn watched(&mut self, max_wait: Duration) -> Result<Option<WatchUpdate>, RequestError> {
        while let Some(cursor) = &mut self.cursor {
            let update = lock(&self.store).watched(self.node, cursor);
            if update.is_some() || self.begun.elapsed() >= wait_limit(max_wait, TIMEOUT) {
                return Ok(update);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(None)
    }

    async fn put(&mut self, put: Put) -> Result<Option<i64>, RequestError> {
        Ok(self.transact(None, vec![Change::Put(put)]).await?.revision)
    }

    async fn transact(
        &mut self,
        conditions: impl IntoIterator<Item = Condition> + Send,
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let conditions = Vec::from_iter(conditions);
        self.request(|store| store.transact(self.node, &conditions, changes)).await
    }

    async fn grant_lease(&mut self, ttl: i64) -> Result<LeaseGranted, RequestError> {
        let id = self.request(|store| store.grant(Duration::from_secs(ttl.unsigned_abs()))).await;
        Ok(LeaseGranted { id, ttl })
    }

    async fn renew_lease(&mut self, id: i64) -> Result<i64, RequestError> {
        Ok(self.request(|store| store.renew(id)).await.map_or(0, |ttl| ttl.as_secs() as i64))
    }

    async fn revoke_lease(&mut self, id: i64) -> Result<Option<i64>, RequestError> {
        self.request(|store| store.revoke(id)).await.map(Some)
    }

    fn keep_alive(&mut self, lease: LeaseGranted) {
        let store = Arc::clone(&self.store);
        self.renewals.spawn(async move {
            while lock(&store).renew(lease.id).is_some() {
                sleep(lease.renewal_interval()).await;
            }
        });
    }

    async fn members_version(&mut self) -> Result<u64, RequestError> {
        let (pairs, _) = self.range(Span::Key(VOTERS), Reads::Linearizable).await?;
        Ok(pairs.first().map_or(0, |pair| pair.mod_revision.unsigned_abs()))
    }

    async fn set_voters(&mut self, voters: Vec<u64>, version: u64) -> Result<(), RequestError> {
        let is_current = Condition::Modified(VOTERS.to_owned(), version.cast_signed());
        let put = Put { key: VOTERS.to_owned(), value: format!("{voters:?}").into(), ..Put::default() };
        match self.transact([is_current], vec![Change::Put(put)]).await?.succeeded {
            true => Ok(()),
            false => Err(RequestError::Rejected("bad-version".to_owned())),
        }
    }

    fn ttl(&self) -> Duration {
        TTL
    }

    fn abandon(&mut self) {
        self.is_alive = false;
        self.renewals.abort_all();
    }
}
