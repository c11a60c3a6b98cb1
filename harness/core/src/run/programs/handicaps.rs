//! The results of a run in which the world has treated a program worse than Linux would have.
//!
//! Most programs cope with that. If one fails instead, the failure may be the world's.

use grudge_checkers::verdict::Verdict;
use grudge_reports::{CheckRecord, Results, first_line, overall};
use grudge_testbed::finding::CheckId;

use super::failure_of_world;
use crate::run::runner::caveats::Caveat;

/// Makes the signs that a node has given up `unknown`. A wrong answer stays a violation, with a warning: a failed call is
/// no reason for one.
pub(super) fn after_refusal(results: Results, refusal: &str) -> Results {
    let mut results = excuse(results, refusal, |record| CheckId::named(&record.checker).means_giving_up());

    if matches!(results.verdict, Verdict::Invalid { .. }) {
        let sentence = format!("{refusal}, so the program has not worked as on Linux; try `grudge replay --real`");
        Caveat::warning("refused call", sentence).add_to(&mut results.judgements);
    }
    results
}

/// Makes a failure to recover `unknown`. The world cannot tell a loop that never ends from work that it has drawn out.
pub(super) fn after_slowdown(results: Results, slowdown: &str) -> Results {
    excuse(results, slowdown, |record| CheckId::Liveness.made(record) && !record.finding)
}

/// Replaces the violations of some checks by a failure of the world.
fn excuse(mut results: Results, handicap: &str, is_affected: fn(&CheckRecord) -> bool) -> Results {
    let is_sign = |record: &mut CheckRecord| is_affected(record) && matches!(record.verdict, Verdict::Invalid { .. });
    let signs: Vec<CheckRecord> = results.judgements.extract_if(.., is_sign).collect();
    let Some(reason) = signs.first().and_then(|record| record.verdict.reason()) else { return results };

    let sign = first_line(reason);
    results.judgements.insert(0, failure_of_world(&format!("{handicap}, which may be the reason for this: {sign}")));
    results.verdict = overall(&results.judgements);

    let environment = results.environment.clone();
    results.in_environment(environment)
}
