//! The log of a correct service, as hosts with different clocks write it.

mod objects;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt::Write as _;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::logs::quoted;
use objects::{Exchange, Object, Turn};
pub use objects::{MODELS, ObjectKind};

/// The most by which two clocks differ, in microseconds, as are all times here.
pub const SKEW: u64 = 50_000;
/// The longest way from a client to the service, or back.
const LATENCY: u64 = 2000;

#[derive(Clone, Copy, Debug)]
pub struct Service {
    pub kind: ObjectKind,
    pub rows: u64,
    pub keys: usize,
    pub hosts: u64,
    pub clients: u64,
    /// The longest time between two requests of a client.
    pub pause: u64,
    /// The most that a clock gains during the log. It is a part of the skew.
    pub drift: u64,
    /// True if the times are cut to whole milliseconds.
    pub is_coarse: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    effect: u64,
    start: u64,
    client: u64,
}

impl Service {
    pub fn random(rng: &mut ChaCha8Rng, kind: ObjectKind, rows: u64) -> Service {
        let hosts = rng.random_range(2..=16);
        Service {
            kind,
            rows,
            keys: [1, 1, 3, 10][rng.random_range(0..4)].min(1 + rows as usize / 40),
            hosts,
            clients: rng.random_range(hosts..=16),
            pause: [10_000, 40_000][rng.random_range(0..2)],
            drift: 0,
            is_coarse: rng.random_ratio(1, 4),
        }
    }

    /// Returns its log as CSV. After the last change, two clients read each key.
    pub fn log(&self, rng: &mut ChaCha8Rng) -> String {
        let clocks: Vec<[u64; 2]> =
            (0..self.hosts).map(|_| [SKEW - self.drift, self.drift].map(|most| rng.random_range(0..=most))).collect();
        let length = self.rows * (self.pause / 2 + LATENCY) / self.clients;
        let written = |host: u64, time: u64| {
            let [offset, drift] = clocks[host as usize];
            (time + offset + drift * time.min(length) / length) / if self.is_coarse { 1000 } else { 1 }
        };

        let unit = if self.is_coarse { "ms" } else { "us" };
        let mut csv = format!("start_{unit},end_{unit},clock,process,f,key,type,argument,result\n");
        let mut objects = Vec::from_iter((0..self.keys).map(|_| Object::default()));
        let mut pending = BinaryHeap::from_iter((0..self.clients).map(|client| self.request(rng, client, 0)));
        let mut last_end = 0;

        for row in 0..self.rows + 2 * self.keys as u64 {
            let last_read = row.checked_sub(self.rows);
            let Reverse(Request { effect, start, client }) = match last_read {
                Some(number) => self.request(rng, number % 2, last_end + 2 * SKEW),
                None => pending.pop().expect("each client has a request"),
            };
            let end = effect + rng.random_range(0..LATENCY);
            last_end = last_end.max(end);
            pending.push(self.request(rng, client, end));

            let key = last_read.map_or_else(|| rng.random_range(0..self.keys), |number| number as usize / 2);
            let is_read = last_read.is_some() || rng.random();
            let Exchange { f, argument, result } =
                objects[key].serve(self.kind, Turn { rng, client, unique: row + 1, is_read });

            let host = client % self.hosts;
            let [start, end] = [start, end].map(|time| written(host, time));
            let outcome = if result.is_some() { "ok" } else { "fail" };
            let [argument, result] = [argument, result.unwrap_or_default()].map(|value| quoted(&value));
            writeln!(csv, "{start},{end},h{host},c{client},{f},k{key},{outcome},{argument},{result}")
                .expect("a string");
        }
        csv
    }

    fn request(&self, rng: &mut ChaCha8Rng, client: u64, after: u64) -> Reverse<Request> {
        let start = after + rng.random_range(1..=self.pause);
        Reverse(Request { effect: start + rng.random_range(0..LATENCY), start, client })
    }
}
