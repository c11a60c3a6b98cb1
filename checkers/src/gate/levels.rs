//! The ladder of consistency levels, with each level checked by itself.
//!
//! What a history proves can depend on the level: if its initial values are unknown, or if its versions may not be
//! comparable. The line for a level then has to be the answer that a check of only this level would give.

use std::time::Instant;

use grudge_checkers_core::verdict::Verdict;

use super::{Criterion, Judged, Refusal, Request};
use crate::checker::Checker;
use crate::ladder::{Ladder, Level, Rung};

/// Returns the answer for the strongest level that is broken, or else for the strongest that is unknown, with a note
/// for each level.
pub(crate) fn judge_each_level<Answer>(
    request: &Request,
    judge: impl Fn(Request) -> Result<Answer, Refusal>,
    judged: fn(&mut Answer) -> &mut Judged,
) -> Result<Answer, Refusal> {
    let began = Instant::now();
    let judge_level = |level: Level| {
        let mut of_level = request.clone();
        of_level.criterion = Some(Criterion::Checker(Checker::Level(level)));
        of_level.limits = request.limits.remaining(began);

        // Each level has to leave time for those below it. Not only `sequential` searches: any level does if its own
        // rule leaves it undecided, since a stronger one may imply it.
        if level != Level::Linearizable {
            of_level.limits.time /= 2;
        }
        judge(of_level)
    };

    let mut answer = judge_level(Level::Linearizable)?;
    let mut ladder = Ladder::uniform(&judged(&mut answer).judgement.verdict);

    // A linearizable history satisfies all other levels.
    if judged(&mut answer).judgement.verdict != Verdict::Valid {
        for Rung { level, verdict } in ladder.rungs.iter_mut().skip(1) {
            // Each level reads the history again. After the deadline, that is worth it only while no level is broken.
            if began.elapsed() >= request.limits.time && is_invalid(&judged(&mut answer).judgement.verdict) {
                *verdict = Verdict::Unknown { reason: "no time was left for this level".to_owned() };
                continue;
            }

            let mut of_level = judge_level(*level)?;
            verdict.clone_from(&judged(&mut of_level).judgement.verdict);

            if is_invalid(verdict) && !is_invalid(&judged(&mut answer).judgement.verdict) {
                answer = of_level;
            }
        }
    }

    let overall = judged(&mut answer);
    overall.criterion = Criterion::Checker(Checker::Ladder);
    overall.name = ladder.diagnosis().name();
    overall.judgement.notes.splice(..0, ladder.lines());
    Ok(answer)
}

fn is_invalid(verdict: &Verdict) -> bool {
    matches!(verdict, Verdict::Invalid { .. })
}
