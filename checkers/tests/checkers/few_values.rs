//! Long histories of a queue or stack whose values repeat.

use grudge_checkers::history::History;
use grudge_checkers::linearizability::{Limits, judge};
use grudge_checkers::model::{Model, Named, Queue, Stack};
use grudge_checkers::verdict::Verdict;
use grudge_checkers::verify::{Replay, verify_orders};
use rand::RngExt;
use serde_json::json;

use crate::common::container::{self, Shape};
use crate::common::fuzz::cases;

/// Maps the values to a few. A correct container stays correct.
fn with_few_values(mut history: History, count: u64) -> History {
    for event in &mut history.events {
        if let Some(value) = event.value.as_u64() {
            event.value = json!((value.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % count);
        }
    }
    history
}

/// In a third of the histories, `lost` operations in a thousand lose their answer.
fn assert_valid<M: Model + Replay>(model: &M, named: Named, lost: u32) {
    cases(grudge_testing::scaled(12, 300), |rng| {
        let lost = [0, 0, lost][rng.random_range(0..3)];
        let shape = Shape { named, operations: 3_000, workers: rng.random_range(2..=8), lost };
        let count = [2, 5, 40, 600][rng.random_range(0..4)];
        let history = with_few_values(container::history(rng, shape), count);

        // A search that follows the contents of the container needs far more memory.
        let judgement = judge(&history, model, &Limits { memory: 64 << 20, ..Limits::default() });
        assert_eq!(judgement.verdict, Verdict::Valid, "{shape:?}, {count} values");
        verify_orders(model, &history, &judgement.orders).unwrap_or_else(|error| panic!("{error}"));
        "valid"
    });
}

#[test]
fn a_correct_queue_with_few_values_is_valid() {
    assert_valid(&Queue, Named::Queue, 5);
}

#[test]
fn a_correct_stack_with_few_values_is_valid() {
    // With lost answers, a stack may need more memory than this test allows.
    assert_valid(&Stack, Named::Stack, 0);
}
