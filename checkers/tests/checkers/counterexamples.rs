//! A counterexample has the operations that rule out an innocent explanation, and the verifier demands them.

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{History, csv};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::log_check::JudgedLog;
use grudge_checkers::model::{Lock, Mutex, Parameters, Queue};
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_checkers::verify::{Proof, Replay, verify_witness};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::common::fuzz::{balanced, cases};
use crate::common::linearizable::agree;
use crate::common::logs::{judge, request};

/// Reads calls that follow each other, each `process f value outcome`.
fn in_turn(calls: &[&str]) -> History {
    let mut file = "process,type,f,value\n".to_owned();
    for call in calls {
        let [process, f, value, outcome] = call.split(' ').collect::<Vec<_>>()[..] else { panic!("{call}") };
        let argument = if f == "enqueue" { value } else { "null" };
        file += &format!("{process},invoke,{f},{argument}\n{process},{outcome},{f},{value}\n");
    }
    csv::read(file.as_bytes()).0
}

/// Verifies a counterexample that shows the calls with these numbers.
fn verify(object: &impl Replay, history: &History, shown: &[usize]) -> Result<(), String> {
    let operations = history.operations().expect("it pairs");
    let witness = Witness::of(None, String::new(), shown.iter().map(|number| operations[*number]));
    verify_witness(object, history, &witness, u64::MAX)
}

#[test]
fn an_empty_dequeue_is_not_blamed_without_the_calls_that_rule_a_lost_one_out() {
    let history = in_turn(&[
        "0 dequeue null info",
        "1 enqueue 1 ok",
        "3 dequeue null ok",
        "3 enqueue 1 ok",
        "4 dequeue 1 ok",
        "4 dequeue 1 ok",
    ]);

    assert!(verify(&Queue, &history, &[1, 2]).is_err());
    assert_eq!(verify(&Queue, &history, &[1, 2, 3, 4, 5]), Ok(()));
    assert_eq!(agree(&Queue, &history), "invalid");
}

#[test]
fn a_release_by_another_process_is_not_left_out() {
    let history = in_turn(&["1 acquire null ok", "2 release null ok", "3 acquire null ok", "4 acquire null ok"]);

    for shown in [&[0, 2][..], &[1], &[0, 2, 3]] {
        assert!(verify(&Mutex, &history, shown).is_err_and(|why| why.contains("does not show")), "{shown:?}");
    }
    assert_eq!(verify(&Mutex, &history, &[2, 3]), Ok(()));
    assert_eq!(agree(&Mutex, &history), "invalid");
}

#[test]
fn a_release_by_another_process_does_not_stop_the_proof_in_a_long_history() {
    let round =
        |at: u64| format!("a,ok,acquire,,{},{}\nb,ok,release,,{},{}\n", 4 * at, 4 * at + 1, 4 * at + 2, 4 * at + 3);
    let rows = String::from_iter((0..4000).map(round)) + "a,ok,acquire,,20000,20001\nc,ok,acquire,,20002,20003\n";

    let proof = verified(&rows, "mutex", 0).proof;
    assert!(matches!(proof, Some(Ok(Proof::Contradiction { .. }))), "{proof:?}");
}

#[test]
fn a_release_that_is_repeated_after_a_timeout_is_not_blamed() {
    let history = in_turn(&[
        "1 acquire null ok",
        "1 release null info",
        "1 release null ok",
        "2 acquire null ok",
        "3 acquire null ok",
    ]);

    assert!(verify(&Lock::Owned, &history, &[2]).is_err());
    assert_eq!(agree(&Lock::Owned, &history), "invalid");
}

fn verified(rows: &str, model: &str, skew: u64) -> JudgedLog {
    let mut request = request(Some(model), skew);
    request.verifies = true;
    judge(&[&format!("process,type,f,value,start,end\n{rows}")], &request)
}

fn lines(judged: &JudgedLog) -> Vec<u64> {
    let mut lines = Vec::from_iter(judged.rows.iter().map(|row| row.line));
    lines.sort_unstable();
    lines
}

#[test]
fn a_tie_does_not_part_an_acquisition_from_its_release() {
    let rows = "a,fail,acquire,,5,5\na,ok,acquire,,5,5\na,ok,release,,7,7\nb,ok,acquire,,7,9\na,ok,acquire,,9,9\n";
    let judged = verified(rows, "mutex", 0);

    assert_eq!(lines(&judged), [5, 6]);
    assert!(matches!(judged.proof, Some(Ok(Proof::Contradiction { .. }))), "{:?}", judged.proof);
}

#[test]
fn an_element_that_is_lost_under_a_skew_is_shown_without_the_others() {
    let enqueues = (0..30).map(|value| format!("a,ok,enqueue,{value},{},{}\n", 10 * value, 10 * value + 5));
    let taken = (0..30).filter(|value| *value != 20);
    let dequeues = taken.map(|value| format!("b,ok,dequeue,{value},{},{}\n", 100 + 10 * value, 105 + 10 * value));
    let judged = verified(&String::from_iter(enqueues.chain(dequeues)), "queue", 200);

    assert_eq!(judged.judged.judgement.verdict.name(), "invalid");
    assert!(lines(&judged).contains(&22) && judged.rows.len() <= 4, "{}", judged.judged.judgement.verdict);
}

#[test]
fn a_get_that_tells_equal_appends_apart_is_shown() {
    // Without the first get, the lost append of `y` could be the second `y`, and the acknowledged `x` the only one.
    let file = "process,type,f,value\n0,invoke,append,y\n1,invoke,get,\n1,ok,get,y\n0,info,append,y\n3,invoke,append,x\n\
                5,invoke,get,\n4,invoke,append,y\n3,info,append,x\n4,ok,append,y\n6,invoke,append,x\n5,ok,get,yxy\n\
                6,ok,append,x\n7,invoke,append,z\n7,ok,append,z\n9,invoke,get,\n9,ok,get,yxyz\n";
    let history = csv::read(file.as_bytes()).0;

    let checker: Checker = "kv".parse().expect("a model");
    let judgement = checker.judge(&history, &Limits::default());
    let proof = checker.verify(&Parameters::default(), &history, &judgement);
    assert!(matches!(proof, Ok(Proof::Contradiction { .. })), "{proof:?}\n{}", judgement.verdict);
}

/// Any of the objects, which performs one call after the other.
#[derive(Default)]
struct Object {
    values: Vec<u64>,
    text: String,
    /// The client of each hold, and its operation.
    holds: Vec<(usize, &'static str)>,
    token: u64,
}

/// A call with its value as a log has it; the outcome is false for a refusal.
struct Row {
    f: &'static str,
    value: String,
    is_ok: bool,
}

impl Object {
    /// Performs a call that the model has. A wrong one does something else than the model allows, or may do so.
    fn perform(&mut self, rng: &mut ChaCha8Rng, model: &str, client: usize, is_wrong: bool) -> Row {
        let value = rng.random_range(1..=3);
        let changes = rng.random_ratio(1, 2);
        let ok = |f, value: String| Row { f, value, is_ok: true };
        let shown = |value: Option<u64>| value.map(|value| value.to_string()).unwrap_or_default();

        let [put, take] = match model {
            "register" | "cas-register" => {
                let found = if is_wrong { Some(rng.random_range(1..=3)) } else { self.values.last().copied() };
                self.values.extend(changes.then_some(value));
                return match found {
                    _ if !changes => ok("read", shown(found)),
                    Some(old) if model == "cas-register" && old != value => ok("cas", format!("\"[{old},{value}]\"")),
                    _ => ok("write", value.to_string()),
                };
            }
            "kv" if changes => {
                let piece = ["x", "y", "z"][value as usize - 1];
                self.text += if is_wrong { "" } else { piece };
                return ok("append", piece.to_owned());
            }
            "kv" => return ok("get", format!("\"\"\"{}\"\"\"", self.text)),
            "fenced-mutex" if changes || self.token == 0 => {
                self.token += u64::from(!is_wrong || self.token == 0);
                return ok("acquire", self.token.to_string());
            }
            "fenced-mutex" => return ok("prove", (self.token - u64::from(is_wrong)).to_string()),
            "queue" => ["enqueue", "dequeue"],
            "stack" => ["push", "pop"],
            "priority-queue" => ["insert", "poll"],
            _ => return self.lock(model, client, changes, is_wrong),
        };

        if changes {
            self.values.push(value);
            return ok(put, value.to_string());
        }

        let places = 0..self.values.len();
        let due = match model {
            _ if is_wrong => places.into_iter().nth(value as usize - 1),
            "queue" => places.min(),
            "stack" => places.max(),
            _ => places.min_by_key(|at| self.values[*at]),
        };
        ok(take, shown(due.map(|at| self.values.remove(at))))
    }

    fn lock(&mut self, model: &str, client: usize, reads: bool, is_wrong: bool) -> Row {
        let own = self.holds.iter().rposition(|(holder, _)| *holder == client);
        let nests = model == "reentrant-mutex" && reads;
        if let Some(own) = own.filter(|_| !nests) {
            return Row { f: self.holds.remove(own).1, value: String::new(), is_ok: true };
        }

        let [f, release] = match model {
            "read-write-lock" if reads => ["acquire-read", "release-read"],
            "read-write-lock" => ["acquire-write", "release-write"],
            _ => ["acquire", "release"],
        };
        let shares = |(holder, held): &(usize, &str)| *holder == client || (*held == release && f == "acquire-read");
        let is_ok = is_wrong || self.holds.iter().all(shares);

        self.holds.extend(is_ok.then_some((client, release)));
        Row { f, value: String::new(), is_ok }
    }
}

/// A call with the times of its client.
struct TimedRow {
    client: usize,
    outcome: &'static str,
    f: &'static str,
    value: String,
    start: u64,
    end: u64,
}

const MODELS: [&str; 8] =
    ["register", "cas-register", "kv", "queue", "stack", "priority-queue", "mutex", "fenced-mutex"];
/// These go by the order of each client, too.
const MODELS_WITH_OWNERS: [&str; 4] = ["owned-mutex", "reentrant-mutex", "read-write-lock", "semaphore"];

fn is_result(f: &str) -> bool {
    matches!(f, "read" | "get" | "dequeue" | "pop" | "poll" | "acquire")
}

/// Makes calls with few values, of clients that go on after timeouts. Times are counted in ticks.
fn calls(rng: &mut ChaCha8Rng, model: &str, tick: u64) -> Vec<TimedRow> {
    let mut object = Object::default();
    let mut rows = Vec::new();
    let mut ends = [0_u64; 3];
    let timeouts = [0, 10, 25][rng.random_range(0..3)];

    for moment in (1..rng.random_range(6..22)).map(|number| 10 * number) {
        let client = rng.random_range(0..ends.len());
        if ends[client] >= moment {
            continue;
        }

        let start = (moment - rng.random_range(0..10)).max(ends[client] + 1);
        ends[client] = moment + rng.random_range(0..14);
        let is_wrong = rng.random_ratio(1, 4);
        let Row { f, value, is_ok } = object.perform(rng, model, client, is_wrong);

        let is_lost = rng.random_ratio(timeouts, 100);
        let outcome = if is_lost { "info" } else { ["fail", "ok"][usize::from(is_ok)] };
        let value = if is_lost && is_result(f) { String::new() } else { value };
        rows.push(TimedRow { client, outcome, f, value, start: start / tick, end: ends[client] / tick });
    }
    rows
}

/// Orders the events of calls as a log is ordered: calls overlap unless more than the skew lies between them.
fn events(rows: &[TimedRow], skew: u64) -> History {
    let mut lines = Vec::new();
    for (process, TimedRow { client, outcome, f, value, start, end }) in rows.iter().enumerate() {
        let argument = if is_result(f) { "" } else { value.as_str() };
        lines.push((2 * start, *client, format!("{process},invoke,{f},{argument}\n")));
        lines.push((2 * (end + skew) + 1, *client, format!("{process},{outcome},{f},{value}\n")));
    }
    lines.sort();

    let file = String::from_iter(lines.iter().map(|(.., line)| line.as_str()));
    let (mut history, damage) = csv::read(format!("process,type,f,value\n{file}").as_bytes());
    assert!(damage.is_none(), "{damage:?}");

    for (event, (_, client, _)) in history.events.iter_mut().zip(&lines) {
        event.extra.push(("process-session".into(), client.to_string()));
    }
    history
}

#[test]
fn each_counterexample_is_a_proof_despite_ties_timeouts_and_skew() {
    let models = [&MODELS[..], &MODELS_WITH_OWNERS].concat();

    balanced(20_000, &["valid", "invalid"], |rng| {
        let model = models[rng.random_range(0..models.len())];
        let blurs = if MODELS_WITH_OWNERS.contains(&model) { 1 } else { 4 };
        let (tick, skew) = [(1, 0), (1, 6), (8, 0), (20, 0)][rng.random_range(0..blurs)];
        let history = events(&calls(rng, model, tick), skew);

        let checker: Checker = model.parse().expect("a model");
        let judgement = checker.judge(&history, &Limits::default());
        let proof = checker.verify(&Parameters::default(), &history, &judgement);

        let verdict = &judgement.verdict;
        let is_invalid = matches!(verdict, Verdict::Invalid { .. });
        assert!(proof.is_ok(), "{model}: {proof:?}\n{verdict}");
        assert_eq!(matches!(proof, Ok(Proof::Contradiction { .. })), is_invalid, "{model}: {verdict}");
        verdict.name()
    });
}

#[test]
fn the_verifier_rejects_no_counterexample_of_a_log() {
    let models = [&MODELS[..], &MODELS_WITH_OWNERS].concat();

    cases(grudge_testing::scaled(40, 1_000), |rng| {
        let model = models[rng.random_range(0..models.len())];
        let tick = [1, 8, 20][rng.random_range(0..3)];
        let line = |TimedRow { client, outcome, f, value, start, end }: TimedRow| {
            format!("c{client},{outcome},{f},{value},{start},{end}\n")
        };
        let rows = String::from_iter(calls(rng, model, tick).into_iter().map(line));

        let judged = verified(&rows, model, [0, 0, 3][rng.random_range(0..3)]);
        let verdict = &judged.judged.judgement.verdict;
        assert!(!matches!(judged.proof, Some(Err(_))), "{model}: {:?}\n{verdict}\n{rows}", judged.proof);
        verdict.name()
    });
}
