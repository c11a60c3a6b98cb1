//! The results of a run in which the world has refused a call that Linux would have made.
//!
//! Most programs then take another way. One that has none fails, and that failure is the world's.

use grudge_checkers::verdict::Verdict;
use grudge_reports::{CheckRecord, Results, first_line, overall};
use grudge_testbed::finding::CheckId;

use super::failure_of_world;
use crate::run::runner::caveats::Caveat;

/// Makes the signs that a node has given up `unknown`. A wrong answer stays a violation, with a warning: a failed call is
/// no reason for one.
pub(super) fn qualify(mut results: Results, refusal: &str) -> Results {
    let has_given_up = |record: &mut CheckRecord| {
        CheckId::named(&record.checker).means_giving_up() && matches!(record.verdict, Verdict::Invalid { .. })
    };
    let signs: Vec<CheckRecord> = results.judgements.extract_if(.., has_given_up).collect();

    if let Some(reason) = signs.first().and_then(|record| record.verdict.reason()) {
        let sign = first_line(reason);
        results.judgements.insert(0, failure_of_world(&format!("{refusal}, which may be the reason for this: {sign}")));
    }

    results.verdict = overall(&results.judgements);
    if matches!(results.verdict, Verdict::Invalid { .. }) {
        let sentence = format!("{refusal}, so the program has not worked as on Linux; try `grudge replay --real`");
        Caveat::warning("refused call", sentence).add_to(&mut results.judgements);
    }

    let environment = results.environment.clone();
    results.in_environment(environment)
}
