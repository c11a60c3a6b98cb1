//! Registers with few values, which need a search, with lost answers and windows of every width.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::history::{History, Operation, Outcome};
use grudge_checkers::judgement::Judgement;
use grudge_checkers::linearizability::{Limits, anomaly_name, begin, judge};
use grudge_checkers::model::{CasRegister, FailedCas};
use grudge_checkers::verdict::Verdict;
use grudge_checkers::verify;
use grudge_testing::scaled;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde_json::Value;

use crate::common::contended::{Contended, Expects, alter_a_read, history};
use crate::common::fuzz::cases;

const LIMITS: Limits = Limits { time: Duration::from_secs(120), memory: 1 << 30 };
const DEFAULT: Contended = Contended { operations: 2_000, workers: 10, values: 5, lost: 0, expects: Expects::Seen };

fn judged(history: &History, limits: &Limits) -> Judgement {
    judge(history, &CasRegister::default(), limits)
}

#[test]
fn valid_histories_have_orders_that_replay() {
    let shapes = [
        DEFAULT,
        Contended { values: 2, ..DEFAULT },
        Contended { workers: 30, expects: Expects::Anything, ..DEFAULT },
        Contended { lost: 20, ..DEFAULT },
        Contended { operations: 1_000, lost: 60, ..DEFAULT },
        // More than 64, 128 and 256 calls are pending.
        Contended { operations: 3_000, workers: 20, lost: 35, expects: Expects::Anything, ..DEFAULT },
        Contended { operations: 3_000, workers: 20, lost: 70, expects: Expects::Anything, ..DEFAULT },
        Contended { operations: 4_000, workers: 5, lost: 120, expects: Expects::Anything, ..DEFAULT },
        // The same in histories that are so short that only the complete search gets them.
        Contended { operations: 990, lost: 130, expects: Expects::Anything, ..DEFAULT },
        Contended { operations: 990, lost: 260, expects: Expects::Anything, ..DEFAULT },
        Contended { operations: 990, lost: 500, expects: Expects::Anything, ..DEFAULT },
    ];

    for (seed, shape) in (0..scaled(1, 3)).flat_map(|seed| shapes.map(|shape| (seed, shape))) {
        let history = history(&mut ChaCha8Rng::seed_from_u64(seed), shape);
        let judgement = judged(&history, &LIMITS);
        assert_eq!(judgement.verdict, Verdict::Valid, "seed {seed}, {shape:?}");
        let replayed = verify::verify_orders(&CasRegister::default(), &history, &judgement.orders);
        replayed.unwrap_or_else(|error| panic!("seed {seed}, {shape:?}: {error}"));
    }
}

#[test]
fn the_verdicts_of_long_histories_are_verified() {
    cases(scaled(20, 2000), |rng| {
        let workers = rng.random_range(1..=6);
        let is_altered: bool = rng.random();

        // If a lost call is needed twice, the counterexample spans both places and takes long to minimize.
        let shape = Contended { workers, lost: if is_altered { 0 } else { rng.random_range(0..20) }, ..DEFAULT };
        let mut history = history(rng, shape);
        if is_altered {
            alter_a_read(rng, &mut history, shape.values, 0);
        }

        let mut model = CasRegister::default();
        if !is_altered && rng.random() {
            model.rules.failed_cas = FailedCas::FoundAnother;
        }

        let judgement = judge(&history, &model, &LIMITS);
        let verdict = judgement.verdict.name();
        assert!(verdict == "valid" || is_altered && verdict == "invalid", "{}", judgement.verdict);
        verify::verify(&model, &history, &judgement).unwrap_or_else(|error| panic!("{shape:?}: {error}"));
        verdict
    });
}

#[test]
fn an_excerpt_gives_an_anomaly_the_name_that_the_whole_history_does() {
    cases(scaled(200, 20_000), |rng| {
        let values = rng.random_range(2..60);
        let shape = Contended { operations: 100, workers: rng.random_range(1..=4), values, lost: 20, ..DEFAULT };
        let mut history = history(rng, shape);
        alter_a_read(rng, &mut history, values, 0);
        history.events.iter_mut().for_each(|event| event.node = Some(event.process.to_string()));

        let mut checking = begin(CasRegister::default(), &LIMITS);
        history.events.iter().for_each(|event| drop(checking.push(event)));
        let (judgement, name) = checking.finish_with_name(&history);
        let Verdict::Invalid { witness } = judgement.verdict else { return "valid" };

        let expected = anomaly_name("cas-register", &Value::Null, &witness, &history);
        assert_eq!(name.and_then(|name| name.detail).as_deref(), expected);
        expected.unwrap_or("unnamed")
    });
}

#[test]
fn lost_answers_and_an_altered_read_are_decided() {
    let has_both = |verdicts: &BTreeMap<&str, usize>| {
        ["valid", "invalid"].into_iter().all(|name| verdicts.get(name).is_some_and(|count| *count >= 3))
    };

    let mut verdicts: BTreeMap<&str, usize> = BTreeMap::new();
    for seed in 0..60 {
        // A short run ends as soon as both verdicts have occurred often enough.
        if seed >= scaled(15, 60) && has_both(&verdicts) {
            break;
        }

        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let operations = rng.random_range(100..=1_000);
        let workers = rng.random_range(5..=20);
        let shape = Contended { operations, workers, lost: rng.random_range(20..=100), ..DEFAULT };
        let mut history = history(rng, shape);

        alter_a_read(rng, &mut history, shape.values, 0);
        let judgement = judged(&history, &LIMITS);
        *verdicts.entry(judgement.verdict.name()).or_default() += 1;

        match &judgement.verdict {
            Verdict::Valid => verify::verify_orders(&CasRegister::default(), &history, &judgement.orders)
                .unwrap_or_else(|error| panic!("seed {seed}: {error}")),
            Verdict::Invalid { witness } => {
                assert!(witness.events.len() <= 60, "seed {seed}: {} events", witness.events.len());
            }
            Verdict::Unknown { reason } => panic!("seed {seed}: {reason}"),
        }
    }

    assert!(has_both(&verdicts), "{verdicts:?}");
}

/// A search that runs out of memory returns an order that is legal as far as it goes.
#[test]
fn an_abandoned_search_returns_a_legal_prefix() {
    let mut longest = 0;
    for (seed, memory) in (0..8).flat_map(|seed| [200_000, 260_000, 320_000].map(|memory| (seed, memory))) {
        // A short run ends as soon as it has replayed a long prefix.
        if seed >= scaled(2, 8) && longest > 300 {
            break;
        }

        let shape = Contended { operations: 4_000, workers: 20, lost: 10, ..DEFAULT };
        let history = history(&mut ChaCha8Rng::seed_from_u64(seed), shape);
        let judgement = judged(&history, &Limits { memory, ..LIMITS });
        let Verdict::Unknown { reason } = &judgement.verdict else { continue };
        let prefix = judgement.prefix.expect("a search that was given up says how far it came");

        assert!(reason.contains(&format!("after {} of ", prefix.order.len())), "{reason}");
        replays(&history, &prefix.order).unwrap_or_else(|error| panic!("seed {seed}, {memory} bytes: {error}"));
        longest = longest.max(prefix.order.len());
    }

    assert!(longest > 300, "a search that ends at once shows nothing: {longest}");
}

/// Replays calls in this order, and checks that it is legal and respects real time.
fn replays(history: &History, order: &[usize]) -> Result<(), String> {
    let operations = history.operations().map_err(|error| error.to_string())?;
    let by_call: BTreeMap<usize, &Operation<'_>> = operations.iter().map(|one| (one.call, one)).collect();
    let mut value = Value::Null;
    let mut latest = 0;

    for call in order {
        let operation = by_call[call];
        let argument = &operation.invoke.value;
        if operation.outcome() == Outcome::Ok && operation.ret.is_some_and(|ret| ret < latest) {
            return Err(format!("{} is too late", operation.events()));
        }

        latest = latest.max(*call);
        match operation.f() {
            "read" if operation.completion.is_some_and(|completion| completion.value == value) => {}
            "write" => value = argument.clone(),
            "cas" if argument[0] == value => value = argument[1].clone(),
            _ => return Err(format!("{} finds {value}", operation.events())),
        }
    }

    Ok(())
}
