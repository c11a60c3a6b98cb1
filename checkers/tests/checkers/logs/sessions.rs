//! Clients whose calls overlap or are timed by several clocks, in models that go by the order of each client.

use std::fmt::Write as _;

use grudge_checkers::transactions::Promise;
use grudge_testing::scaled;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{assert_says, said, verdict};
use crate::common::fuzz::{balanced, cases};
use crate::common::logs::{judge, quoted, request};

const KEYS: usize = 2;
const CLOCKS: usize = 3;

/// A read or a write of a register. A write's value is also its version, and 0 stands for `null`.
#[derive(Clone, Copy, Debug)]
struct Call {
    client: usize,
    clock: usize,
    key: usize,
    is_write: bool,
    is_answered: bool,
    value: u64,
    start: u64,
    end: u64,
}

impl Call {
    /// Returns true if it comes before another in the order of their client, as the manual defines that.
    fn precedes(&self, other: &Call, skew: u64) -> bool {
        let margin = if self.clock == other.clock { 0 } else { skew };
        self.client == other.client && self.is_answered && self.end + margin < other.start
    }
}

/// Returns a log for a model of registers, or of transactions with one step each.
fn csv(calls: &[Call], model: &str, has_versions: bool) -> String {
    let mut csv = "process,clock,type,f,key,value,version,start_ns,end_ns\n".to_owned();
    for Call { client, clock, key, is_write, is_answered, value, start, end } in calls {
        let outcome = if *is_answered { "ok" } else { "info" };
        let version = if has_versions && *is_answered && *value > 0 { value.to_string() } else { String::new() };
        let value = json!(Some(value).filter(|value| **value > 0));

        let operation = match (model.starts_with("rw-register"), is_write) {
            (true, _) => format!("txn,,{}", quoted(&json!([[if *is_write { "w" } else { "r" }, key, value]]))),
            (false, true) => format!("write,{key},{value}"),
            (false, false) => format!("read,{key},{value}"),
        };
        writeln!(csv, "c{client},h{clock},{outcome},{operation},{version},{start},{end}").expect("a string");
    }
    csv
}

/// Draws a few calls whose reads find any value of their key. Starts are even and ends odd, so that no calls touch.
fn arbitrary(rng: &mut ChaCha8Rng, roams: bool) -> Vec<Call> {
    let count = rng.random_range(4..=8);
    let clients = rng.random_range(1..=2);
    let mut calls = Vec::from_iter((0..count).map(|number| {
        let client = rng.random_range(0..clients);
        let clock = if roams { rng.random_range(0..CLOCKS) } else { client };
        let is_write = number > 0 && rng.random();
        let start = 2 * (2 * number + rng.random_range(0..5));
        let end = start + 1 + 2 * rng.random_range(0..4);

        let is_answered = !is_write || rng.random_ratio(5, 6);
        Call { client, clock, key: rng.random_range(0..KEYS), is_write, is_answered, value: number, start, end }
    }));

    let writes = Vec::from_iter(calls.iter().copied().filter(|call| call.is_write));
    for read in calls.iter_mut().filter(|call| !call.is_write) {
        let values = writes.iter().filter(|write| write.key == read.key).map(|write| write.value);
        read.value = *Vec::from_iter(values.chain([0])).choose(rng).expect("there is 0");
    }
    calls
}

/// Tries every order of the calls that are left.
fn is_sequential(left: &[Call], values: [u64; KEYS], skew: u64) -> bool {
    let can_be_next = |at: usize| {
        let next = &left[at];
        let mut after = values;
        after[next.key] = next.value;

        (next.is_write || after == values)
            && !left.iter().any(|other| other.precedes(next, skew))
            && is_sequential(&[&left[..at], &left[at + 1..]].concat(), after, skew)
    };
    left.is_empty() || (0..left.len()).any(can_be_next)
}

/// Compares the versions of every two calls.
fn keeps_guarantees(calls: &[Call], skew: u64) -> bool {
    let is_kept = |earlier: &Call, later: &Call| match later.is_write {
        true => earlier.value < later.value,
        false => earlier.value <= later.value || earlier.key != later.key,
    };

    let answered = || calls.iter().filter(|call| call.is_answered);
    answered().all(|later| answered().all(|earlier| !earlier.precedes(later, skew) || is_kept(earlier, later)))
}

/// Returns the verdict on some arbitrary calls, having asserted that it is the one by the definition, or `unknown`.
fn compared_with_definition(rng: &mut ChaCha8Rng, roams: bool) -> &'static str {
    let mut calls = arbitrary(rng, roams);
    calls.shuffle(rng);

    let skew = [0, 4, 10, 100][rng.random_range(0..4)];
    let model = ["sequential", "rw-register:strong-session-serializable", "session"][rng.random_range(0..3)];
    let has_versions = model == "session";
    if has_versions && !calls.iter().any(|call| call.is_answered && call.value > 0) {
        return "without versions";
    }

    let holds = if has_versions { keeps_guarantees(&calls, skew) } else { is_sequential(&calls, [0; KEYS], skew) };
    let log = csv(&calls, model, has_versions);
    let verdict = verdict(&log, model, skew);

    let is_open = verdict == "unknown" && roams && skew > 0;
    assert!(is_open || verdict == if holds { "valid" } else { "invalid" }, "{verdict}: {model}, skew {skew}\n{log}");
    verdict
}

#[test]
fn overlapping_calls_are_judged_as_by_brute_force() {
    balanced(20_000, &["valid", "invalid"], |rng| compared_with_definition(rng, false));
}

#[test]
fn calls_on_several_clocks_are_never_judged_against_brute_force() {
    balanced(5000, &["valid", "invalid"], |rng| compared_with_definition(rng, true));
}

/// Draws a log of one client whose transactions overlap, and read any values of their keys.
fn transactions_of_one_client(rng: &mut ChaCha8Rng) -> String {
    let mut csv = "process,type,f,value,start_ns,end_ns\n".to_owned();
    let mut values = [(); KEYS].map(|()| vec![Value::Null]);

    for number in 0..rng.random_range(3..=7_u64) {
        let mut steps = Vec::new();
        let mut written = Vec::new();
        for (key, values) in values.iter().enumerate() {
            if number == 0 || rng.random() {
                let recent = &values[values.len().saturating_sub(2)..];
                steps.push(json!(["r", key, recent.choose(rng)]));
            }
            if rng.random() {
                steps.push(json!(["w", key, number + 1]));
                written.push(key);
            }
        }
        written.into_iter().for_each(|key| values[key].push(json!(number + 1)));

        let start = 2 * (2 * number + rng.random_range(0..3));
        let end = start + 1 + 2 * rng.random_range(0..4);
        let outcome = if number == 0 || rng.random_ratio(7, 8) { "ok" } else { "info" };
        writeln!(csv, "a,{outcome},txn,{},{start},{end}", quoted(&json!(steps))).expect("a string");
    }
    csv
}

#[test]
fn the_order_of_a_single_client_is_that_of_real_time() {
    let names = Vec::from_iter(Promise::all().map(Promise::name).filter(|name| name.starts_with("rw-register")));
    let of_sessions = names.iter().filter(|name| name.contains("strong-session") || name.contains("sequential-keys"));
    let pairs = Vec::from_iter(
        of_sessions
            .filter(|name| !name.contains("timestamps"))
            .map(|name| (*name, name.replace("strong-session", "strict").replace("sequential", "linearizable"))),
    );

    balanced(20_000, &["valid", "invalid"], |rng| {
        let log = transactions_of_one_client(rng);
        let (of_session, in_real_time) = pairs.choose(rng).expect("there are such levels");

        let found = verdict(&log, of_session, 0);
        assert_eq!(found, verdict(&log, in_real_time, 0), "{of_session}\n{log}");
        found
    });
}

/// Runs a store whose replicas lag, for clients that never go back. So it is sequentially consistent, and mostly not
/// linearizable. Each client has up to `width` calls pending, and its clocks differ by at most `skew`.
fn of_lagging_store(rng: &mut ChaCha8Rng, count: u64, width: usize, skew: u64) -> Vec<Call> {
    let offsets = [(); CLOCKS].map(|()| rng.random_range(0..=skew));
    let mut states = vec![[0; KEYS]];
    let mut seen = [0; 4];
    let mut last_ends = vec![vec![0; width]; seen.len()];
    let mut now = 0;

    let mut calls = Vec::new();
    for _ in 0..count {
        let client = rng.random_range(0..seen.len());
        let last_end = &mut last_ends[client][rng.random_range(0..width)];
        now = (now + rng.random_range(1..100)).max(*last_end + 1);
        let start = (now - rng.random_range(0..200).min(now)).max(*last_end + 1);
        *last_end = now + rng.random_range(1..200);

        let key = rng.random_range(0..KEYS);
        let is_write = rng.random();
        let mut state = states[states.len() - 1];
        if is_write {
            state[key] = states.len() as u64;
            states.push(state);
        }
        let lag = if is_write { 0 } else { rng.random_range(0..8) };
        seen[client] = seen[client].max((states.len() - 1).saturating_sub(lag));

        let clock = rng.random_range(0..CLOCKS);
        let [start, end] = [start, *last_end].map(|time| time + offsets[clock]);
        let value = states[seen[client]][key];
        calls.push(Call { client, clock, key, is_write, is_answered: true, value, start, end });
    }
    calls
}

const MODELS: [&str; 8] = [
    "sequential",
    "read-your-writes",
    "monotonic-reads",
    "monotonic-writes",
    "writes-follow-reads",
    "session",
    "rw-register:strong-session-serializable",
    "rw-register:causal",
];

#[test]
fn long_logs_of_clients_that_do_not_wait_are_valid() {
    cases(scaled(1, 100), |rng| {
        let calls = of_lagging_store(rng, 300, 3, 0);
        for model in MODELS {
            assert_eq!(verdict(&csv(&calls, model, model == "session"), model, 0), "valid", "{model}");
        }
        "valid"
    });
}

#[test]
fn long_logs_of_clients_on_several_clocks_are_valid() {
    let count = scaled(1, 100);
    let mut undecided = Vec::new();

    cases(count, |rng| {
        let skew = [100, 1000][rng.random_range(0..2)];
        let width = rng.random_range(1..=2);
        let calls = of_lagging_store(rng, scaled(40, 200), width, skew);

        for model in MODELS {
            let verdict = verdict(&csv(&calls, model, model == "session"), model, skew);
            assert_ne!(verdict, "invalid", "{model}");
            undecided.extend((verdict != "valid").then_some(model));
        }
        "not invalid"
    });
    assert!(100 * undecided.len() <= MODELS.len() * count as usize, "{undecided:?}");
}

/// Judges a client that writes 1 and 2 on the clock `x`, and then makes further calls.
fn after_two_writes(rows: &str, model: &str, skew: u64) -> String {
    let file = format!("process,clock,type,f,value,start,end\na,x,ok,write,1,0,5\na,x,ok,write,2,15,20\n{rows}");
    said(&judge(&[&file], &request(Some(model), skew)))
}

#[test]
fn a_call_that_overlaps_another_keeps_its_order_with_the_rest() {
    for clocks in [["x", "x"], ["y", "x"], ["y", "z"]] {
        let rows = format!("a,{},ok,read,2,150,155\na,{},ok,read,1,152,157\n", clocks[0], clocks[1]);
        for skew in [0, 30] {
            assert_says(&after_two_writes(&rows, "sequential", skew), "invalid", "(line 5)");
        }
    }
}

#[test]
fn a_call_without_an_answer_does_not_end_the_order_of_its_client() {
    let rows = "a,x,info,write,3,30,900\na,x,ok,read,1,50,55\n";
    assert_says(&after_two_writes(rows, "sequential", 0), "invalid", "");
}

#[test]
fn no_skew_explains_a_violation_that_one_clock_has_timed() {
    for skew in [30, 500] {
        assert_says(&after_two_writes("a,y,ok,read,2,40,45\na,x,ok,read,1,60,70\n", "sequential", skew), "invalid", "");
    }
}

#[test]
fn a_read_on_another_clock_may_have_come_before_a_write_of_its_client() {
    // Without versions, it takes both reads to contradict every order of the writes.
    let with_skew = |skew| after_two_writes("a,y,ok,read,2,40,45\na,x,ok,read,1,60,70\n", "read-your-writes", skew);
    assert_says(&with_skew(30), "invalid", "");
    assert_says(&with_skew(40), "unknown", "an order that the times do not prove");
}

#[test]
fn timestamps_keep_the_order_of_a_client_whose_transactions_overlap() {
    let with_read_at = |start: u64| {
        let call = |is_write, value, start, end| Call {
            client: 0,
            clock: 0,
            key: 0,
            is_write,
            is_answered: true,
            value,
            start,
            end,
        };
        let calls = [call(true, 1, 0, 5), call(true, 2, 10, 15), call(false, 2, 11, 90), call(false, 1, start, 95)];

        let model = "rw-register:strong-session-serializable+timestamps";
        verdict(&csv(&calls, model, true), model, 0)
    };
    assert_eq!([14, 16].map(with_read_at), ["valid", "invalid"]);
}

#[test]
fn a_violation_between_versions_asks_for_no_missing_file() {
    let file = "process,type,f,value,version,start,end\n\
                a,ok,write,1,1,0,1\na,ok,write,2,2,2,3\nb,ok,read,2,2,4,5\nb,ok,read,1,1,6,7\n";
    let said = said(&judge(&[file], &request(Some("monotonic-reads"), 0)));
    assert!(said.starts_with("invalid") && !said.contains("is missing"), "{said}");
}
