//! A linearizable history satisfies every consistency level. For a long one, that is far cheaper to find out than any of
//! the levels by itself, since the check of linearizability does not keep the events.

use std::time::Duration;

use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::Tape;
use grudge_checkers_linearizability::model::Named;

use super::{Assumptions, Criterion, Pass};
use crate::checker::Checker;
use crate::ladder::Ladder;

/// The number of events from which a history is long.
const LONG: usize = 100_000;
/// The most time that is spent on the attempt.
const MAX_TIME: Duration = Duration::from_secs(2);

/// Returns a valid pass of a consistency level, if the history is long and linearizable.
pub(super) fn by_linearizability(
    criterion: &Criterion,
    tape: &dyn Tape,
    assumptions: &Assumptions,
    limits: &Limits,
) -> Option<Pass> {
    let checker = criterion.checker().filter(|checker| matches!(checker, Checker::Ladder | Checker::Level(_)))?;
    tape.pick(&[LONG]).ok()?.first()?;

    // Versions are a part of the results for the levels, and not for registers.
    let registers = Criterion::Checker(Checker::Linearizable(Named::CasRegister));
    let limits = Limits { time: (limits.time / 2).min(MAX_TIME), ..*limits };
    let pass = Pass::run(registers, tape, assumptions, &limits, &mut |event| event.version.is_none());

    let mut pass = pass.filter(|pass| pass.judgement.verdict == Verdict::Valid)?;
    if checker == Checker::Ladder {
        pass.judgement.notes.splice(0..0, Ladder::uniform(&Verdict::Valid).lines());
    }
    Some(Pass { criterion: criterion.clone(), ..pass })
}
