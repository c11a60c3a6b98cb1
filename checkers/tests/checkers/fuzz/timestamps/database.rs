//! A database that gives its transactions timestamps, and a record of it that may lie.

use std::collections::BTreeMap;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_checkers::transactions::Kind as Objects;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// The behaviour of a database, and the size of its workload.
pub struct Knobs {
    pub objects: Objects,
    /// True if it isolates by snapshots, and not by running one transaction at a time.
    pub snapshots: bool,
    pub transactions: usize,
    pub keys: u64,
    /// One of so many transactions has no answer.
    pub lost: u32,
    /// The number of wrong answers.
    pub lies: usize,
    /// True if values may be written twice and timestamps may be missing.
    pub careless: bool,
}

/// The distance between timestamps, which leaves room for a lost transaction between any two.
const STEP: i64 = 8;

/// The values of each key.
type State = BTreeMap<u64, Vec<u64>>;

#[derive(Clone)]
struct Micro {
    key: u64,
    write: Option<u64>,
    read: Vec<u64>,
}

struct Running {
    process: u64,
    micros: Vec<Micro>,
    snapshot: Option<(i64, State)>,
    /// None as long as it runs, and then its commit if it has one.
    ended: Option<Option<i64>>,
}

struct Database<'k> {
    knobs: &'k Knobs,
    clock: i64,
    state: State,
    /// The timestamp of the last write of each key.
    written: BTreeMap<u64, i64>,
    values: u64,
    events: Vec<Event>,
}

/// Generates a history of a few transactions by up to three processes.
pub fn history(rng: &mut ChaCha8Rng, knobs: &Knobs) -> History {
    let state = State::new();
    let written = BTreeMap::new();
    let events = Vec::new();
    let mut database = Database { knobs, clock: STEP, state, written, values: 0, events };
    let mut left = knobs.transactions;
    let mut next_process = 3;
    let mut free = vec![0, 1, 2];
    let mut running: Vec<Running> = Vec::new();

    while left > 0 || !running.is_empty() {
        let at = if running.is_empty() { 0 } else { rng.random_range(0..running.len()) };
        match rng.random_range(0..4) {
            0 if left > 0 && !free.is_empty() => {
                left -= 1;
                let process = free.swap_remove(rng.random_range(0..free.len()));
                running.push(database.begin(rng, process));
            }
            1 if !running.is_empty() => database.open(&mut running[at]),
            2 if !running.is_empty() => database.run(rng, &mut running[at]),
            3 if !running.is_empty() && running[at].ended.is_some() => {
                let ended = running.swap_remove(at);
                let process = ended.process;
                if database.end(rng, ended) {
                    free.push(process);
                } else {
                    free.push(next_process);
                    next_process += 1;
                }
            }
            _ => {}
        }
    }

    let mut events = database.events;
    (0..knobs.lies).for_each(|_| lie(rng, knobs, &mut events));
    History { events }
}

impl Database<'_> {
    fn begin(&mut self, rng: &mut ChaCha8Rng, process: u64) -> Running {
        let mut micro = || {
            let write = rng.random_ratio(1, 2).then(|| {
                self.values += u64::from(!self.knobs.careless || rng.random_ratio(3, 4));
                self.values.max(1)
            });
            Micro { key: rng.random_range(0..self.knobs.keys), write, read: Vec::new() }
        };

        let micros: Vec<Micro> = (0..3).map(|_| micro()).collect();
        let micros = micros[..rng.random_range(1..=3)].to_vec();
        self.event(process, Kind::Invoke, &micros, (None, None));
        Running { process, micros, snapshot: None, ended: None }
    }

    fn tick(&mut self) -> i64 {
        self.clock += STEP;
        self.clock
    }

    fn open(&mut self, running: &mut Running) {
        if running.snapshot.is_none() {
            running.snapshot = Some((self.tick(), self.state.clone()));
        }
    }

    fn run(&mut self, rng: &mut ChaCha8Rng, running: &mut Running) {
        if running.ended.is_some() {
            return;
        }

        self.open(running);
        let (snapshot, old) = running.snapshot.clone().expect("it was just opened");
        let mut state = if self.knobs.snapshots { old } else { self.state.clone() };
        let mut writes: BTreeMap<u64, Vec<u64>> = BTreeMap::new();

        for micro in &mut running.micros {
            match micro.write {
                Some(value) => {
                    state.entry(micro.key).or_default().push(value);
                    writes.entry(micro.key).or_default().push(value);
                }
                None => micro.read = state.get(&micro.key).cloned().unwrap_or_default(),
            }
        }

        // Under snapshot isolation the first committer wins. Some transactions also abort for no reason.
        let is_late = |key: &u64| self.written.get(key).is_some_and(|written| *written > snapshot);
        if self.knobs.snapshots && writes.keys().any(is_late) || rng.random_ratio(1, 10) {
            running.ended = Some(None);
            return;
        }

        let commit = self.tick();
        for (key, values) in writes {
            self.written.insert(key, commit);
            self.state.entry(key).or_default().extend(values);
        }

        running.ended = Some(Some(commit));
        if !self.knobs.snapshots {
            running.snapshot = Some((commit, State::new()));
        }
    }

    /// Records the end of a transaction. Returns true if its process goes on.
    fn end(&mut self, rng: &mut ChaCha8Rng, ended: Running) -> bool {
        let Running { process, micros, snapshot, ended } = ended;
        if rng.random_ratio(1, self.knobs.lost) {
            if rng.random_ratio(1, 2) {
                self.event(process, Kind::Info, &micros, (None, None));
            }
            return false;
        }

        let Some(commit) = ended.flatten() else {
            self.event(process, Kind::Fail, &micros, (None, None));
            return true;
        };

        let forgets = self.knobs.careless && rng.random_ratio(1, 8);
        let snapshot = snapshot.filter(|_| self.knobs.snapshots).map(|(at, _)| at);
        let is_reader = micros.iter().all(|micro| micro.write.is_none());

        // A transaction that wrote nothing has no commit timestamp, but perhaps a snapshot.
        let commit = (!forgets && (!is_reader || snapshot.is_none())).then_some(commit);
        self.event(process, Kind::Ok, &micros, (commit, snapshot));
        true
    }

    fn event(&mut self, process: u64, kind: Kind, micros: &[Micro], (version, snapshot): (Option<i64>, Option<i64>)) {
        let objects = self.knobs.objects;
        let write = if objects == Objects::ListAppend { "append" } else { "w" };
        let shown = |Micro { key, write: value, read }: &Micro| match (value, kind, objects) {
            (Some(value), _, _) => json!([write, key, value]),
            (None, Kind::Ok, Objects::ListAppend) => json!(["r", key, read]),
            (None, Kind::Ok, Objects::RwRegister) => json!(["r", key, read.last()]),
            (None, _, _) => json!(["r", key, null]),
        };

        let value = micros.iter().map(shown).collect();
        let extra = snapshot.map(|at| ("snapshot".to_owned(), at.to_string())).into_iter().collect();
        let index = self.events.len() as u64;
        let f = "txn".to_owned();
        let process = Process::Client(process);
        self.events.push(Event { index, time: index, process, kind, f, value, version, extra, ..Event::empty() });
    }
}

/// Falsifies one answer: a read in it, or one of its timestamps.
fn lie(rng: &mut ChaCha8Rng, knobs: &Knobs, events: &mut [Event]) {
    let mut answers: Vec<&mut Event> = events.iter_mut().filter(|event| event.kind == Kind::Ok).collect();
    if answers.is_empty() {
        return;
    }

    let at = rng.random_range(0..answers.len());
    let answer = &mut answers[at];
    let shift = STEP * rng.random_range(-3..=3_i64) + i64::from(rng.random_ratio(1, 2));
    match (rng.random_range(0..6), answer.extra.first_mut()) {
        (0, _) => answer.version = answer.version.map(|version| version + shift),
        (1, Some((_, snapshot))) => *snapshot = (snapshot.parse::<i64>().expect("a timestamp") + shift).to_string(),
        _ => {
            let micros = answer.value.as_array_mut().expect("a list of micro-operations");
            let reads: Vec<&mut Value> = micros.iter_mut().filter(|micro| micro[0] == "r").collect();
            let Some(read) = reads.into_iter().next() else { return };
            let other = rng.random_range(1..=2 * knobs.transactions as u64);

            match read[2].as_array_mut() {
                Some(list) if rng.random_ratio(1, 2) || list.is_empty() => list.push(json!(other)),
                Some(list) if list.len() > 1 && rng.random_ratio(1, 4) => list.swap(0, 1),
                Some(list) => drop(list.pop()),
                None => read[2] = if rng.random_ratio(1, 4) { Value::Null } else { json!(other) },
            }
        }
    }
}
