//! The open connections of a server, and the counts of their requests.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use crate::znode::SessionId;

/// The counts of a connection, or of the whole server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) received: u64,
    pub(super) sent: u64,
    pub(super) latency: Latency,
}

/// The times from requests to their answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Latency {
    answers: u64,
    total: Duration,
    pub(super) min: Duration,
    pub(super) max: Duration,
    pub(super) last: Duration,
}

impl Latency {
    pub(super) fn add(&mut self, time: Duration) {
        self.min = if self.answers == 0 { time } else { self.min.min(time) };
        self.max = self.max.max(time);
        self.last = time;
        self.total += time;
        self.answers += 1;
    }

    pub(super) fn mean_ms(&self) -> f64 {
        self.total.as_secs_f64() * 1e3 / self.answers.max(1) as f64
    }
}

/// What `cons` shows of a connection.
#[derive(Clone, Debug)]
pub(super) struct ConnectionRecord {
    pub(super) from: SocketAddr,
    pub(super) established: SystemTime,
    pub(super) counts: Counts,
    /// The requests without an answer.
    pub(super) queued: usize,
    pub(super) session: Option<SessionRecord>,
}

/// What it shows of the session on one.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionRecord {
    pub(super) id: SessionId,
    pub(super) timeout_ms: u32,
    /// The four-letter name of the last operation that was answered, with the numbers in its answer.
    pub(super) last_operation: &'static str,
    pub(super) last_xid: i32,
    pub(super) last_zxid: i64,
    pub(super) last_answer: SystemTime,
}

#[derive(Debug, Default)]
struct Register {
    connections: BTreeMap<u64, Arc<Mutex<ConnectionRecord>>>,
    by_address: BTreeMap<IpAddr, usize>,
    last_number: u64,
}

/// All connections of a server.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    register: Mutex<Register>,
    totals: Mutex<Counts>,
    /// The requests without an answer, and their bytes.
    pub(super) outstanding: AtomicUsize,
    pub(super) outstanding_bytes: AtomicUsize,
}

/// The entry of a connection, which is removed when this is dropped.
#[derive(Debug)]
pub(super) struct Entry<'a> {
    traffic: &'a Traffic,
    number: u64,
    record: Arc<Mutex<ConnectionRecord>>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Traffic {
    /// Enters a connection, unless its address has `limit` connections already. A limit of 0 is none.
    pub(super) fn admit(&self, from: SocketAddr, limit: usize) -> Option<Entry<'_>> {
        let mut register = lock(&self.register);
        let of_address = register.by_address.entry(from.ip()).or_default();
        if limit > 0 && *of_address >= limit {
            return None;
        }
        *of_address += 1;

        let established = SystemTime::now();
        let record = ConnectionRecord { from, established, counts: Counts::default(), queued: 0, session: None };
        let record = Arc::new(Mutex::new(record));

        register.last_number += 1;
        let number = register.last_number;
        register.connections.insert(number, Arc::clone(&record));
        Some(Entry { traffic: self, number, record })
    }

    pub(super) fn connections(&self) -> Vec<ConnectionRecord> {
        lock(&self.register).connections.values().map(|record| lock(record).clone()).collect()
    }

    pub(super) fn totals(&self) -> Counts {
        *lock(&self.totals)
    }

    pub(super) fn reset_totals(&self) {
        *lock(&self.totals) = Counts::default();
    }

    pub(super) fn reset_connections(&self) {
        lock(&self.register).connections.values().for_each(|record| lock(record).counts = Counts::default());
    }

    /// Counts a request as unanswered until the result is dropped.
    pub(super) fn begin(&self, bytes: usize) -> Outstanding<'_> {
        self.outstanding.fetch_add(1, Ordering::Relaxed);
        self.outstanding_bytes.fetch_add(bytes, Ordering::Relaxed);
        Outstanding { traffic: self, bytes }
    }
}

impl Entry<'_> {
    pub(super) fn record(&self) -> MutexGuard<'_, ConnectionRecord> {
        lock(&self.record)
    }

    /// Changes the counts of the connection and of the server alike.
    pub(super) fn count(&self, change: impl Fn(&mut Counts)) {
        change(&mut self.record().counts);
        change(&mut lock(&self.traffic.totals));
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let address = self.record().from.ip();
        let mut register = lock(&self.traffic.register);
        register.connections.remove(&self.number);

        let left = register.by_address.remove(&address).unwrap_or(1) - 1;
        if left > 0 {
            register.by_address.insert(address, left);
        }
    }
}

/// A request without an answer.
#[derive(Debug)]
pub(super) struct Outstanding<'a> {
    traffic: &'a Traffic,
    bytes: usize,
}

impl Drop for Outstanding<'_> {
    fn drop(&mut self) {
        self.traffic.outstanding.fetch_sub(1, Ordering::Relaxed);
        self.traffic.outstanding_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
