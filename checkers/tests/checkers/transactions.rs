//! Transactions: which anomalies the golden histories show, what they rule out, and how a cycle is drawn.

use std::path::Path;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{Event, History, Kind, Process, ReadError, Tape, csv};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::transactions::{Analysis, Inference, Isolation, Kind as Objects, Promise, analyse};
use grudge_checkers::verdict::Verdict;
use grudge_testing::scaled;
use serde_json::{Value, json};

fn golden(name: &str) -> History {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/histories/{name}.csv"));
    let (history, damage) = csv::read(std::fs::File::open(path).expect("it opens"));
    assert!(damage.is_none(), "{name}: {damage:?}");
    history
}

fn counts(analysis: &Analysis) -> String {
    let counts = analysis.findings.iter().map(|finding| format!("{} {}", finding.anomaly, finding.count));
    counts.collect::<Vec<_>>().join(", ")
}

/// A golden history, all that is found in it with counts, and the levels that are left.
const ANOMALIES: &[(&str, &str, &str)] = &[
    ("list-append.aborted-read.invalid", "G1a 1", "read-uncommitted"),
    ("list-append.dirty-update.invalid", "G1a 1, dirty-update 1", "read-uncommitted"),
    ("list-append.duplicate-elements.invalid", "duplicate-elements 1", ""),
    (
        "list-append.g-nonadjacent-process.invalid",
        "G-nonadjacent-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "list-append.g-nonadjacent-realtime.invalid",
        "G-nonadjacent-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("list-append.g-nonadjacent.invalid", "G-nonadjacent 1", "read-uncommitted read-committed"),
    ("list-append.g-single-by-an-append-nobody-read.invalid", "G-single 1", "read-uncommitted read-committed"),
    (
        "list-append.g-single-process.invalid",
        "G-single-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "list-append.g-single-realtime.invalid",
        "G-single-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("list-append.g-single.invalid", "G-single 1", "read-uncommitted read-committed"),
    (
        "list-append.g0-process.invalid",
        "G0-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "list-append.g0-realtime.invalid",
        "G0-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("list-append.g0.invalid", "G0 1", ""),
    (
        "list-append.g1c-process.invalid",
        "G1c-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "list-append.g1c-realtime.invalid",
        "G1c-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("list-append.g1c.invalid", "G1c 1", "read-uncommitted"),
    ("list-append.g2-item-of-three.invalid", "G2-item 1", "read-uncommitted read-committed snapshot-isolation"),
    (
        "list-append.g2-item-process.invalid",
        "G2-item-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "list-append.g2-item-realtime.invalid",
        "G2-item-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("list-append.g2-item-unread.invalid", "G2-item 1", "read-uncommitted read-committed snapshot-isolation"),
    ("list-append.g2-item.invalid", "G2-item 1", "read-uncommitted read-committed snapshot-isolation"),
    ("list-append.garbage-read.invalid", "garbage-read 1", ""),
    ("list-append.incompatible-order.invalid", "incompatible-order 1", "read-uncommitted"),
    (
        "list-append.info-append-happened-whole.invalid",
        "G-single-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("list-append.intermediate-read.invalid", "G1b 1, G-single 1", "read-uncommitted"),
    ("list-append.internal-own-append.invalid", "internal 1", "read-uncommitted"),
    ("list-append.internal-reads.invalid", "internal 1, G-single 1", "read-uncommitted read-committed"),
    (
        "list-append.long-fork.invalid",
        "G-nonadjacent-process 1, G-single-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    ("list-append.lost-update-unread.invalid", "lost-update 1, G-single 1", "read-uncommitted read-committed"),
    ("list-append.lost-update.invalid", "lost-update 1, G-single 1", "read-uncommitted read-committed"),
    ("list-append.read-before-append.invalid", "future-read 1", "read-uncommitted"),
    ("list-append.text-keys.invalid", "G1b 1, G-single 1", "read-uncommitted"),
    ("rw-register.aborted-read.invalid", "G1a 1", "read-uncommitted"),
    ("rw-register.cyclic-versions.invalid", "cyclic-versions 1, G1c 1", ""),
    (
        "rw-register.g-nonadjacent-process.invalid",
        "G-nonadjacent-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "rw-register.g-nonadjacent-realtime.invalid",
        "G-nonadjacent-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("rw-register.g-nonadjacent.invalid", "G-nonadjacent 1", "read-uncommitted read-committed"),
    (
        "rw-register.g-single-process.invalid",
        "G-single-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "rw-register.g-single-realtime.invalid",
        "G-single-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("rw-register.g-single.invalid", "G-single 1", "read-uncommitted read-committed"),
    (
        "rw-register.g0-process.invalid",
        "G0-process 1, G1c-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "rw-register.g0-realtime.invalid",
        "G0-realtime 1, G1c-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("rw-register.g0.invalid", "G0 1, G1c 1", ""),
    (
        "rw-register.g1c-process.invalid",
        "G1c-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "rw-register.g1c-realtime.invalid",
        "G1c-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("rw-register.g1c.invalid", "G1c 1", "read-uncommitted"),
    (
        "rw-register.g2-item-process.invalid",
        "G2-item-process 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable",
    ),
    (
        "rw-register.g2-item-realtime.invalid",
        "G2-item-realtime 1",
        "read-uncommitted read-committed repeatable-read snapshot-isolation serializable strong-session-serializable",
    ),
    ("rw-register.g2-item.invalid", "G2-item 1", "read-uncommitted read-committed snapshot-isolation"),
    ("rw-register.garbage-read.invalid", "garbage-read 1", ""),
    ("rw-register.intermediate-read.invalid", "G1b 1", "read-uncommitted"),
    ("rw-register.internal.invalid", "internal 1, G1c-realtime 1", "read-uncommitted"),
    ("rw-register.lost-update.invalid", "lost-update 1, G-single 1", "read-uncommitted read-committed"),
    ("rw-register.read-before-write.invalid", "future-read 1", "read-uncommitted"),
];

#[test]
fn golden_histories_show_their_anomalies() {
    for (name, anomalies, left) in ANOMALIES {
        let promise = name.split('.').next().and_then(|kind| kind.parse::<Promise>().ok()).expect("a kind");
        let history = golden(name);
        let analysis = analyse(&history, promise);
        assert_eq!(counts(&analysis), *anomalies, "{name}");

        let out = analysis.ruled_out();
        let levels = Isolation::ALL.into_iter().filter(|level| !out.contains(level)).map(Isolation::name);
        assert_eq!(levels.collect::<Vec<_>>().join(" "), *left, "{name}");

        for level in Isolation::ALL {
            let promise = Promise { level, ..promise };
            let checker: Checker = promise.name().parse().expect("its name is that of a checker");
            assert_eq!(checker, Checker::Transactions(promise));

            let verdict = checker.check(&history, &Limits::default());
            // With registers, a level can be broken without any named anomaly.
            let is_broken = matches!(verdict, Verdict::Invalid { .. });
            let is_open = promise.kind == Objects::RwRegister && !out.contains(&level);
            assert!(is_broken == out.contains(&level) || is_open, "{name}, {level}: {verdict}");
        }
    }
}

#[test]
fn per_key_inference_finds_what_transactions_alone_do_not_show() {
    let history = golden("rw-register.stale-read-of-one-key.invalid");
    for (inference, anomalies) in
        [(Inference::Certain, ""), (Inference::Sequential, ""), (Inference::Linearizable, "cyclic-versions 1")]
    {
        assert_eq!(
            counts(&analyse(&history, Promise { inference, ..Promise::RW_REGISTER })),
            anomalies,
            "{inference:?}"
        );
    }

    let transactions = [(0, json!([["w", "x", 1]])), (0, json!([["w", "x", 2], ["w", "y", 1]]))];
    let stale = [(1, json!([["r", "y", 1], ["r", "x", 1]]))];
    let history = sequence(transactions.into_iter().chain(stale));
    for (inference, anomalies) in [
        (Inference::Certain, ""),
        (Inference::Sequential, "G-single 1"),
        (Inference::Linearizable, "cyclic-versions 1"),
    ] {
        assert_eq!(
            counts(&analyse(&history, Promise { inference, ..Promise::RW_REGISTER })),
            anomalies,
            "{inference:?}"
        );
    }
}

fn verdict(history: &History, promise: &str) -> Verdict {
    promise.parse::<Checker>().expect("a promise").check(history, &Limits::default())
}

/// Asserts that the levels in `kept` hold and those in `broken` do not.
fn assert_levels(history: &History, kind: &str, kept: &[&str], broken: &[&str]) {
    for (levels, expected) in [(kept, "valid"), (broken, "invalid")] {
        for level in levels {
            let verdict = verdict(history, &format!("{kind}:{level}"));
            assert_eq!(verdict.name(), expected, "{level}: {verdict}");
        }
    }
}

#[test]
fn a_stale_read_breaks_the_session_and_strict_levels() {
    let history =
        sequence([1, 2].map(|value| (0, json!([["w", "x", value]]))).into_iter().chain([(0, json!([["r", "x", 1]]))]));
    let kept = ["serializable", "snapshot-isolation", "read-committed", "strong-session-read-committed"];
    let broken = ["strict-serializable", "strong-session-serializable", "causal", "strict-snapshot-isolation"];
    assert_levels(&history, "rw-register", &kept, &broken);

    let Verdict::Invalid { witness } = verdict(&history, "rw-register") else { panic!("it is stale") };
    assert_eq!(
        witness.reason,
        "T3 read x = 1, which T1 wrote, and T2 wrote it, too; process 0 ran T1 before T2; process 0 ran T2 before T3: no \
         order explains this. T1 is [w x 1] of process 0 (events 0 and 1); T2 is [w x 2] of process 0 (events 2 and 3); T3 \
         is [r x 1] of process 0 (events 4 and 5)"
    );
    assert_eq!(witness.events.len(), 6);
}

/// Builds a history of transactions that are called together and return together.
fn together(transactions: &[Value]) -> History {
    let kinds = [Kind::Invoke, Kind::Ok];
    let events =
        kinds.into_iter().flat_map(|kind| (0..).zip(transactions).map(move |(process, value)| (process, kind, value)));
    let events = (0..).zip(events).map(|(index, (process, kind, value))| event(index, process, kind, value.clone()));
    History { events: events.collect() }
}

#[test]
fn a_fractured_read_breaks_read_atomic() {
    let write = |value: u64| json!([["w", "x", value], ["w", "y", value]]);
    let history = together(&[write(1), write(2), json!([["r", "x", 1], ["r", "y", 2]])]);

    // Seen in this order, the second may have come in between.
    let broken = ["read-atomic", "parallel-snapshot-isolation", "snapshot-isolation", "serializable", "causal"];
    assert_levels(&history, "rw-register", &["read-committed", "cursor-stability", "monotonic-atomic-view"], &broken);

    let history = together(&[write(1), json!([["r", "x", 1], ["r", "y", null]])]);
    assert_levels(&history, "rw-register", &["read-committed"], &["monotonic-atomic-view", "read-atomic"]);
}

#[test]
fn a_long_fork_breaks_snapshot_isolation() {
    let first = (0, json!([["w", "x", 0], ["w", "y", 0]]));
    let mut history = sequence([first]);
    let writes = [json!([["w", "x", 1]]), json!([["w", "y", 1]])];
    let reads = [json!([["r", "x", 1], ["r", "y", 0]]), json!([["r", "y", 1], ["r", "x", 0]])];

    for transactions in [writes, reads] {
        for kind in [Kind::Invoke, Kind::Ok] {
            for (process, value) in (1..).zip(&transactions) {
                history.events.push(event(history.events.len(), process, kind, value.clone()));
            }
        }
    }

    let broken = ["snapshot-isolation", "serializable", "strict-serializable"];
    assert_levels(&history, "rw-register", &["causal", "parallel-snapshot-isolation"], &broken);
}

#[test]
fn an_update_between_a_read_and_its_write_is_lost() {
    let history = together(&[json!([["r", "x", null], ["w", "x", 1]]), json!([["r", "x", null], ["w", "x", 2]])]);
    let broken = ["cursor-stability", "parallel-snapshot-isolation", "snapshot-isolation", "repeatable-read"];
    assert_levels(&history, "rw-register", &["read-atomic", "causal"], &broken);
}

/// Of many transactions, one in the middle reads what was written over long before.
#[test]
fn one_stale_read_among_thousands_is_found() {
    let transactions = (0..3_000_u64).map(|number| {
        let key = number % 7;
        let value = number / 14 + 1;
        let read = if number == 2_000 { value - 5 } else { value };
        (number % 10, if number % 14 < 7 { json!([["w", key, value]]) } else { json!([["r", key, read]]) })
    });

    let history = sequence(transactions);
    assert_levels(&history, "rw-register", &["read-committed"], &["strict-serializable", "strict-snapshot-isolation"]);
    let Verdict::Invalid { witness } = verdict(&history, "rw-register") else { panic!("it is stale") };
    assert_eq!(witness.events.len(), 6, "{}", witness.reason);
}

#[test]
fn an_ambiguous_value_is_reported_with_its_events() {
    let mut history = sequence([(0, json!([["append", 1, 1]])), (1, json!([["append", 1, 1]]))]);
    history.events.iter_mut().for_each(|event| event.index = 100 + 5 * event.index);
    let verdict = verdict(&history, "list-append");
    assert!(
        verdict.reason().is_some_and(|reason| reason.contains("event 100 ") && reason.contains("event 110;")),
        "{verdict}"
    );
}

#[test]
fn writes_may_appear_only_in_the_completion() {
    let mut history = sequence([(0, json!([["append", "x", 1]])), (1, json!([["r", "x", [1]]]))]);
    history.events[0].value = Value::Null;
    assert_eq!(verdict(&history, "list-append"), Verdict::Valid);
    history.events[1].kind = Kind::Info;
    assert_eq!(verdict(&history, "list-append"), Verdict::Valid);
}

/// Builds a history of transactions that succeed one after another.
fn sequence(transactions: impl IntoIterator<Item = (u64, Value)>) -> History {
    let mut events: Vec<Event> = Vec::new();
    for (process, value) in transactions {
        for kind in [Kind::Invoke, Kind::Ok] {
            events.push(event(events.len(), process, kind, value.clone()));
        }
    }

    History { events }
}

fn event(index: usize, process: u64, kind: Kind, value: Value) -> Event {
    let index = index as u64;
    let process = Process::Client(process);
    let f = "txn".to_owned();
    Event { index, time: index, process, kind, f, value, ..Event::empty() }
}

/// Each transaction appends to a list of its own and reads that of the one before; all overlap. The first one may read
/// the last one's. Events are made when they are asked for.
struct Chain {
    closed: bool,
    length: u64,
}

impl Chain {
    /// Creates a chain that is too long for recursion: a thread's stack has less than 11 bytes for each transaction.
    fn new(closed: bool) -> Chain {
        Chain { closed, length: scaled(200_000, 1_000_000) }
    }

    fn event(&self, position: u64) -> Event {
        let number = position % self.length;
        let before = (number + self.length - 1) % self.length;
        let read = if number == 0 && !self.closed { json!([]) } else { json!([1]) };
        let kind = if position < self.length { Kind::Invoke } else { Kind::Ok };
        let micros = json!([["append", number, 1], ["r", before, read]]);
        event(position as usize, number, kind, micros)
    }
}

impl Tape for Chain {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        (0..2 * self.length).for_each(|position| each(&self.event(position)));
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        Ok(positions.iter().map(|&position| self.event(position as u64)).collect())
    }
}

#[test]
fn a_long_path_does_not_overflow_the_stack() {
    let chain = Chain::new(false);
    let judgement = Checker::Transactions(Promise::LIST_APPEND).judge(&chain, &Limits::default());
    assert_eq!(judgement.verdict, Verdict::Valid);
    assert!(judgement.orders[0].order.iter().copied().eq(0..chain.length as usize));
}

#[test]
fn a_long_cycle_is_found_and_abridged() {
    let chain = Chain::new(true);
    let analysis = analyse(&chain, Promise::LIST_APPEND);
    assert_eq!(counts(&analysis), "G1c 1");
    let finding = &analysis.findings[0];
    let left_out = format!("({} more transactions are left out)", chain.length - 32);
    assert!(finding.reason.contains(&left_out), "{}", finding.reason);
    assert_eq!(finding.events.len(), 64);
}

#[test]
fn a_cycle_is_drawn() {
    let analysis = analyse(&golden("list-append.g-single.invalid"), Promise::LIST_APPEND);
    let cycle = analysis.findings[0].cycle.as_ref().expect("a cycle");
    insta::assert_snapshot!(cycle.dot(), @r#"
    digraph cycle {
      node [shape=box]
      T1 [label="T1: client 1\nr x [1], r y []"]
      T2 [label="T2: client 0\nappend x 1, append y 1"]
      T1 -> T2 [label="rw" tooltip="T1 read y = [] and did not see 1, which T2 appended, so T1 is before T2"]
      T2 -> T1 [label="wr" tooltip="T1 read x = [1], where T2 appended 1, so T2 is before T1"]
    }
    "#);

    let svg = cycle.svg();
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
    let count = |part: &str| svg.matches(part).count();
    assert_eq!((count("<path"), count(">rw, key y</text>"), count(">wr, key x</text>")), (2, 1, 1), "{svg}");

    // Each edge marks the two steps that conflict.
    assert_eq!(count("fill-opacity"), 4, "{svg}");
}

#[test]
fn text_is_escaped_in_svg() {
    let history = sequence([(0, json!([["append", "<&>", "<b>"]])), (1, json!([["r", "<&>", []]]))]);
    let analysis = analyse(&history, Promise::LIST_APPEND);
    let svg = analysis.findings[0].cycle.as_ref().expect("a cycle").svg();
    assert!(svg.contains("append &lt;&amp;&gt; \"&lt;b&gt;\"") && !svg.contains("<b>"), "{svg}");
}

#[test]
fn a_valid_history_of_lists_comes_with_its_order() {
    let judgement = Checker::Transactions(Promise::LIST_APPEND)
        .judge(&golden("list-append.concurrent-and-info.valid"), &Limits::default());
    assert_eq!(judgement.verdict, Verdict::Valid);
    assert_eq!(judgement.orders.len(), 1);
    assert_eq!(judgement.orders[0].order, [0, 1, 2, 8]);
}

#[test]
fn a_wrong_checker_name_is_explained() {
    for (name, expected) in [
        ("list-append:chaos", "unknown isolation level `chaos`"),
        ("list-append+linearizable-keys", "list-append takes no assumption"),
        ("rw-register+magic", "expected timestamps, sequential-keys or linearizable-keys, found `magic`"),
    ] {
        let error = name.parse::<Checker>().expect_err(name);
        assert!(error.contains(expected), "{name}: {error}");
    }
}
