//! A broker with timeouts, refusals and aborted transactions: the correct one is never invalid, and planted bugs are.

use std::collections::BTreeMap;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::verdict::Verdict;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use crate::common::fuzz::cases;

const KEYS: [&str; 2] = ["a", "b"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// A poll returns the last message of its consumer again.
    Repeats,
    /// No poll returns an acknowledged message.
    Hides,
    /// An abort does not take the consumer back.
    StaysAfterAbort,
    /// A send of unknown outcome stores its messages in reverse.
    Reverses,
    /// An aborted transaction polls a message at a second offset.
    DuplicatesInAbort,
}

/// The place of the next message for each key.
type Places = [usize; KEYS.len()];

struct Consumer {
    process: u64,
    places: Places,
    /// True if its last poll that showed or may have consumed anything has returned messages of the first key.
    is_in_step: bool,
    has_lost_answer: bool,
}

struct Broker<'r> {
    rng: &'r mut ChaCha8Rng,
    /// The messages of each key. The offset of each is twice its place.
    logs: [Vec<u64>; KEYS.len()],
    /// Where a new consumer begins.
    committed: Places,
    hidden: Option<u64>,
    events: Vec<Event>,
    sent: u64,
    processes: u64,
    /// The bug that has yet to strike.
    bug: Option<Bug>,
}

impl Broker<'_> {
    fn record(&mut self, process: u64, f: &str, argument: &Value, kind: Kind, result: Value) {
        for (kind, value) in [(Kind::Invoke, argument.clone()), (kind, result)] {
            let index = self.events.len() as u64;
            let process = Process::Client(process);
            let time = (index + 1) * 300_000_000;
            self.events.push(Event { index, time, process, kind, f: f.to_owned(), value, ..Event::empty() });
        }
    }

    fn outcome(&mut self) -> Kind {
        [Kind::Info, Kind::Fail, Kind::Ok, Kind::Ok, Kind::Ok, Kind::Ok][self.rng.random_range(0..6)]
    }

    fn strikes(&mut self, bug: Bug, is_possible: bool) -> bool {
        self.bug.take_if(|planted| *planted == bug && is_possible).is_some()
    }

    fn join(&mut self, places: Places) -> Consumer {
        self.processes += 1;
        self.record(self.processes, "assign", &json!(KEYS), Kind::Ok, json!(KEYS));
        Consumer { process: self.processes, places, is_in_step: false, has_lost_answer: false }
    }

    fn send(&mut self, key: usize, kind: Kind) {
        let messages = [self.sent + 1, self.sent + 2];
        self.sent += 2;
        let argument = Value::from_iter(messages.map(|message| json!(["send", KEYS[key], message])));
        let first = self.logs[key].len();

        if self.strikes(Bug::Reverses, kind == Kind::Info) {
            self.logs[key].extend(messages.iter().rev());
        } else if kind == Kind::Ok || (kind == Kind::Info && self.rng.random_ratio(1, 2)) {
            self.logs[key].extend(messages);
        }
        if self.strikes(Bug::Hides, kind == Kind::Ok && first > 0) {
            self.hidden = Some(messages[self.rng.random_range(0..2)]);
        }

        let steps = (first..).zip(messages).map(|(place, message)| json!(["send", KEYS[key], [2 * place, message]]));
        let result = if kind == Kind::Ok { steps.collect() } else { argument.clone() };
        self.record(0, "send", &argument, kind, result);
    }

    fn poll(&mut self, consumer: &mut Consumer, kind: Kind) {
        let is_exposed = consumer.is_in_step && !consumer.has_lost_answer;
        if self.strikes(Bug::Repeats, is_exposed && kind == Kind::Ok) {
            consumer.places[0] -= 1;
        }

        let mut places = consumer.places;
        let mut found = Map::new();
        for (key, log) in self.logs.iter().enumerate() {
            let visible = log.iter().enumerate().skip(places[key]).filter(|(_, it)| Some(**it) != self.hidden);
            let polled: Vec<_> = visible.take(self.rng.random_range(1..=2)).collect();
            if let Some((last, _)) = polled.last() {
                places[key] = last + 1;
                found.insert(KEYS[key].to_owned(), polled.iter().map(|(place, it)| json!([2 * place, it])).collect());
            }
        }

        let has_first_key = found.contains_key(KEYS[0]);
        let is_abort = kind == Kind::Fail && has_first_key;
        if self.strikes(Bug::DuplicatesInAbort, is_abort && consumer.places[0] > 0) {
            found[KEYS[0]] = json!([[2 * consumer.places[0] - 1, self.logs[0][0]]]);
            return self.record(consumer.process, "txn", &json!([["poll"]]), kind, json!([["poll", found]]));
        }

        let stays = self.strikes(Bug::StaysAfterAbort, is_abort && is_exposed && places[0] < self.logs[0].len());
        if kind == Kind::Ok || stays || (kind == Kind::Info && self.rng.random_ratio(1, 2)) {
            consumer.places = places;
            self.committed = places;
        }

        // Clients record a poll without success in different ways.
        let result = match self.rng.random_range(0..4) {
            _ if kind == Kind::Ok || stays => json!([["poll", found]]),
            0 => json!([["poll", found]]),
            1 => json!([["poll", {}]]),
            2 => json!([]),
            _ => json!([["poll"]]),
        };
        self.record(consumer.process, "txn", &json!([["poll"]]), kind, result);

        consumer.has_lost_answer |= kind == Kind::Info;
        consumer.is_in_step |= kind == Kind::Ok && has_first_key;
        if stays {
            self.poll(consumer, Kind::Ok);
        }
    }
}

/// Returns a history, and whether the bug has struck in it.
fn history(rng: &mut ChaCha8Rng, bug: Option<Bug>) -> (History, bool) {
    let mut broker = Broker {
        rng,
        logs: Default::default(),
        committed: Places::default(),
        hidden: None,
        events: Vec::new(),
        sent: 0,
        processes: 0,
        bug,
    };
    let count = broker.rng.random_range(1..=2);
    let mut consumers = Vec::from_iter((0..count).map(|_| broker.join(Places::default())));

    for _ in 0..broker.rng.random_range(10..40) {
        let kind = broker.outcome();
        let consumer = &mut consumers[broker.rng.random_range(0..count)];
        match broker.rng.random_range(0..6) {
            key @ 0..2 => broker.send(key, kind),
            2 if consumer.has_lost_answer => *consumer = broker.join(broker.committed),
            _ => broker.poll(consumer, kind),
        }
    }

    // Only a consumer that reads everything can tell a hidden message from one that a lost answer has consumed.
    let has_struck = broker.bug.take().is_none();
    if bug.is_some() || broker.rng.random_ratio(1, 2) {
        consumers.push(broker.join(Places::default()));
    }
    for consumer in &mut consumers {
        for _ in 0..broker.logs.iter().map(Vec::len).sum::<usize>() + 12 {
            broker.poll(consumer, Kind::Ok);
        }
    }
    (History { events: broker.events }, has_struck)
}

fn check(history: &History) -> Verdict {
    "kafka".parse::<Checker>().expect("a model").check(history, &Limits::default())
}

#[test]
fn a_correct_broker_is_never_invalid() {
    cases(grudge_testing::scaled(400, 20_000), |rng| {
        let verdict = check(&history(rng, None).0);
        assert_ne!(verdict.name(), "invalid", "{verdict}");
        verdict.name()
    });
}

#[test]
fn each_planted_bug_of_a_broker_is_found() {
    let mut struck: BTreeMap<String, usize> = BTreeMap::new();
    let bugs: [(Bug, &[&str]); 5] = [
        (Bug::Repeats, &["nonmonotonic-poll"]),
        (Bug::Hides, &["lost-write", "unseen"]),
        (Bug::StaysAfterAbort, &["poll-skip"]),
        (Bug::Reverses, &["nonmonotonic-send"]),
        (Bug::DuplicatesInAbort, &["duplicate"]),
    ];

    cases(grudge_testing::scaled(400, 20_000), |rng| {
        let (bug, names) = bugs[rng.random_range(0..bugs.len())];
        let (history, has_struck) = history(rng, Some(bug));
        let verdict = check(&history);

        let is_named = |name: &&str| verdict.reason().is_some_and(|reason| reason.starts_with(name));
        assert_eq!(verdict.name() == "invalid" && names.iter().any(is_named), has_struck, "{bug:?}: {verdict}");
        *struck.entry(format!("{bug:?}")).or_default() += usize::from(has_struck);
        verdict.name()
    });
    assert!(struck.values().all(|count| *count > 0), "{struck:?}");
}
