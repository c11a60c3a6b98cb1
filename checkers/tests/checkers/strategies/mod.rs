//! Each strategy for logs alone, and all of them together, against brute force.

mod brute_force;
mod system;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use grudge_checkers::log_check::{JudgedLog, StrategyName};
use grudge_testing::scaled;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::json;

use self::brute_force::BruteForce;
use self::system::{BALANCE, Log, Model, Step};
use crate::common::fuzz::cases;
use crate::common::logs;

const SHORT: RangeInclusive<usize> = 5..=10;
const BY_REAL_TIME: &[Model] = &[Model::Register, Model::Set, Model::Counter, Model::Bank, Model::Lists];
const BOTH: &[&str] = &["invalid", "valid"];

fn judge(log: &Log, only: Option<StrategyName>, limit: Duration) -> JudgedLog {
    let mut request = logs::request(Some(log.model.name()), log.skew);
    request.request.assumptions.initial = (log.model == Model::Bank).then(|| json!([BALANCE, BALANCE]));
    request.request.limits.time = limit;
    request.only_strategy = only;
    logs::judge(&[&log.csv()], &request)
}

/// Asserts that a strategy never contradicts brute force, and that it proves exactly these verdicts.
fn assert_sound(strategy: StrategyName, models: &[Model], calls: RangeInclusive<usize>, verdicts: &[&str]) {
    // The search for offsets need not end by itself. It may decide fewer logs on a slow machine, but none wrongly.
    let is_open_ended = matches!(strategy, StrategyName::Offsets | StrategyName::Linearized);
    let mut proven = BTreeSet::new();

    cases(scaled(200, 5000), |rng| {
        let model = *models.choose(rng).expect("there are models");
        let count = rng.random_range(calls.clone());
        let log = Log::random(rng, model, count);

        let limit =
            if is_open_ended && !proven.is_empty() { Duration::from_millis(50) } else { Duration::from_secs(5) };
        let judged = judge(&log, Some(strategy), limit);
        let verdict = &judged.judged.judgement.verdict;
        let context = format!("{} with a skew of {}: {verdict}\n{}", model.name(), log.skew, log.csv());

        match verdict.name() {
            "valid" => assert!(!BruteForce::new(&log).is_forced(), "{context}"),
            "invalid" => assert!(!BruteForce::new(&log).is_innocent(), "{context}"),
            _ => return "unknown",
        }

        assert_eq!(judged.strategy, Some(strategy), "{context}");
        proven.insert(verdict.name());
        verdict.name()
    });

    assert!(verdicts.iter().all(|verdict| proven.contains(verdict)), "it has only proven {proven:?}");
}

#[test]
fn intervals_alone() {
    let models = [BY_REAL_TIME, &[Model::Sequential, Model::Holders]].concat();
    assert_sound(StrategyName::Intervals, &models, SHORT, BOTH);
}

#[test]
fn written_times_alone() {
    let models = [BY_REAL_TIME, &[Model::Sequential, Model::Holders]].concat();
    assert_sound(StrategyName::WrittenTimes, &models, SHORT, BOTH);
}

#[test]
fn widened_times_alone() {
    assert_sound(StrategyName::WidenedTimes, &[BY_REAL_TIME, &[Model::Sequential]].concat(), SHORT, &["invalid"]);
}

#[test]
fn own_clocks_alone() {
    assert_sound(StrategyName::OwnClocks, &[Model::Sequential], 10..=14, &["invalid"]);
}

#[test]
fn views_alone() {
    assert_sound(StrategyName::Views, &[Model::Set, Model::Counter, Model::Bank, Model::Lists], SHORT, &["invalid"]);
}

#[test]
fn cycles_alone() {
    assert_sound(StrategyName::Cycles, &[Model::Lists], SHORT, &["invalid"]);
}

#[test]
fn beliefs_alone() {
    assert_sound(StrategyName::Beliefs, &[Model::Holders], SHORT, &["invalid"]);
}

#[test]
fn offsets_alone() {
    let models = [Model::Set, Model::Counter, Model::Bank, Model::Lists, Model::Sequential, Model::Holders];
    assert_sound(StrategyName::Offsets, &models, SHORT, &["valid"]);
}

#[test]
fn offsets_of_registers_alone() {
    assert_sound(StrategyName::Offsets, &[Model::Register], 17..=18, &["valid"]);
}

#[test]
fn linearized_alone() {
    assert_sound(StrategyName::Linearized, &[Model::Sequential], 17..=18, &["valid"]);
}

#[test]
fn guided_search_alone() {
    assert_sound(StrategyName::GuidedSearch, &[Model::Register], SHORT, BOTH);
}

#[test]
fn exhaustive_search_alone() {
    assert_sound(StrategyName::ExhaustiveSearch, &[Model::Register], SHORT, BOTH);
}

/// The clocks of these logs are steady, so a violation has to stand under all constant offsets within the skew.
#[test]
fn pinned_clocks_alone() {
    let mut is_proven = false;

    cases(scaled(200, 5000), |rng| {
        let model = *[Model::Register, Model::Set, Model::Lists].choose(rng).expect("there are models");
        let count = rng.random_range(10..=14);
        let log = Log::random(rng, model, count);

        let mut request = logs::request(Some(model.name()), log.skew);
        request.only_strategy = Some(StrategyName::PinnedClocks);
        request.clock_drift = Some(1e-6);

        let judged = logs::judge(&[&log.csv()], &request);
        let verdict = &judged.judged.judgement.verdict;
        if verdict.name() != "invalid" {
            return "undecided";
        }

        let is_explained = log.corrections().any(|corrected| BruteForce::new(&corrected).is_innocent());
        assert!(!is_explained, "{} with a skew of {}: {verdict}\n{}", model.name(), log.skew, log.csv());
        assert_eq!(judged.strategy, Some(StrategyName::PinnedClocks));

        is_proven = true;
        "invalid"
    });

    assert!(is_proven, "it has proven no violation");
}

#[test]
fn a_violation_that_the_known_order_forces_is_found_by_one_strategy() {
    let finders = [
        (Model::Set, StrategyName::Views),
        (Model::Counter, StrategyName::Views),
        (Model::Bank, StrategyName::Views),
        (Model::Lists, StrategyName::Cycles),
        (Model::Holders, StrategyName::Beliefs),
    ];

    cases(scaled(500, 20_000), |rng| {
        let (model, strategy) = *finders.choose(rng).expect("there are models");
        let count = rng.random_range(SHORT);
        let log = Log::random(rng, model, count);
        if !BruteForce::new(&log).is_forced() {
            return "not forced";
        }

        let verdict = judge(&log, Some(strategy), Duration::from_secs(600)).judged.judgement.verdict;
        assert_eq!(verdict.name(), "invalid", "{} with a skew of {}: {verdict}\n{}", model.name(), log.skew, log.csv());
        "invalid"
    });
}

/// The system of these logs serves old states, but has never lost an element if a last read shows them all.
#[test]
fn stale_reads_are_no_loss_in_any_order_of_the_calls() {
    cases(scaled(300, 10_000), |rng| {
        let count = rng.random_range(SHORT);
        let log = Log::random(rng, Model::Set, count);

        // It begins after all others, and its clock is the furthest behind.
        let end = log.calls.iter().map(|call| call.end).max().expect("there are calls");
        let start = (end + 1).saturating_sub(log.skew);
        let added = log.calls.iter().filter_map(|call| if let Step::Update(it) = call.step { Some(it) } else { None });
        let all = logs::quoted(&json!(Vec::from_iter(added)));

        let csv = format!("{}last,last,ok,read,,{all},{start},{}\n", log.csv(), end + 1);
        let judged = logs::judge(&[&csv], &logs::request(Some("set-full"), log.skew));
        let verdict = judged.judged.judgement.verdict;

        assert_ne!(verdict.name(), "invalid", "a skew of {}: {verdict}\n{csv}", log.skew);
        verdict.name()
    });
}
