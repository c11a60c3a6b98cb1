//! All consistency levels of a log whose initial values are unknown.
//!
//! What a log proves about its [initial values](super::initial) depends on the level, so each level is checked by itself.

use std::time::Instant;

use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::OperationLog;

use super::{JudgedLog, LogRequest, judge};
use crate::checker::Checker;
use crate::gate::{Criterion, Refusal};
use crate::ladder::{Ladder, Level, Rung};

/// Returns the answer for the strongest level that is broken, or else for the strongest that is unknown, with a note
/// for each level.
pub(super) fn judge_each_level(log: &OperationLog, request: &LogRequest) -> Result<JudgedLog, Refusal> {
    let began = Instant::now();
    let judge_level = |level: Level| {
        let mut of_level = request.clone();
        of_level.request.criterion = Some(Criterion::Checker(Checker::Level(level)));
        of_level.request.limits.time = request.request.limits.time.saturating_sub(began.elapsed());
        judge(log.clone(), &of_level)
    };

    let mut answer = judge_level(Level::Linearizable)?;
    let mut ladder = Ladder::uniform(&answer.judged.judgement.verdict);

    // A linearizable history satisfies all other levels.
    if answer.judged.judgement.verdict != Verdict::Valid {
        for Rung { level, verdict } in ladder.rungs.iter_mut().skip(1) {
            let of_level = judge_level(*level)?;
            verdict.clone_from(&of_level.judged.judgement.verdict);

            if is_invalid(&of_level) && !is_invalid(&answer) {
                answer = of_level;
            }
        }
    }

    answer.judged.criterion = Criterion::Checker(Checker::Ladder);
    answer.judged.name = ladder.diagnosis().name();
    answer.judged.judgement.notes.splice(..0, ladder.lines());
    Ok(answer)
}

fn is_invalid(answer: &JudgedLog) -> bool {
    matches!(answer.judged.judgement.verdict, Verdict::Invalid { .. })
}
