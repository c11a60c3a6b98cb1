//! The strongest isolation level that a history satisfies.

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::judgement::judge_all;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::Tape;

use super::{Isolation, LastResort, Promise, analyse, begin_with};

/// The levels that are tried, in this order. Real time leaves the search the least choice, so a level with it is
/// decided faster than the same one without.
const LADDER: [Isolation; 8] = [
    Isolation::StrictSerializable,
    Isolation::StrongSessionSerializable,
    Isolation::Serializable,
    Isolation::StrictSnapshotIsolation,
    Isolation::SnapshotIsolation,
    Isolation::ReadAtomic,
    Isolation::ReadCommitted,
    Isolation::ReadUncommitted,
];

/// Checks a promise. The notes name the strongest level that holds, and the anomaly that breaks the next. Each other
/// level than the promised one gets an eighth of the time.
pub fn diagnose_with(tape: &dyn Tape, promise: Promise, limits: &Limits, last_resort: LastResort) -> Diagnosis {
    let check = |level| {
        let limits = if level == promise.level { *limits } else { Limits { time: limits.time / 8, ..*limits } };
        judge_all(begin_with(Promise { level, ..promise }, &limits, last_resort), tape).verdict
    };

    let analysis = analyse(tape, promise);
    let mut verdict = None;
    let mut notes = Vec::new();
    let mut next = None;

    for level in LADDER {
        // An anomaly refutes the level without a search.
        if let Some(finding) = analysis.against(level) {
            next = Some(format!("{level} is broken by {}, {}", finding.anomaly, finding.anomaly.class().title()));
            continue;
        }

        let found = check(level);

        // A stronger level that holds settles the promised one, too.
        if level == promise.level || (found == Verdict::Valid && level.implies(promise.level)) {
            verdict = Some(found.clone());
        }

        match found {
            Verdict::Valid => {
                notes.push(format!("strongest level that held: {level}"));
                break;
            }
            Verdict::Unknown { .. } => next = Some(format!("{level} is undecided")),
            Verdict::Invalid { .. } => {
                next = Some(format!("{level} is broken: no order of the writes explains the reads"))
            }
        }
    }

    notes.extend(next);
    notes.extend(analysis.counts());
    analysis.diagnosis(promise, verdict.unwrap_or_else(|| check(promise.level))).with_notes(notes)
}
