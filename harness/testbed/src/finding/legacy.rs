//! Triage of the records of earlier releases, and of nothing else.
//!
//! Those records have neither a class nor an anomaly, so both are read from the words of their reason. The rules are
//! those of the releases that wrote these words, and must not follow later changes of a message.

use grudge_checkers::history::Kind;
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_workloads::check::{CheckRecord, FailureClass};

use super::first_words;

/// Returns the class of a record, which is inferred if it has none; none if it is valid.
pub fn class(record: &CheckRecord) -> Option<FailureClass> {
    record.class.or_else(|| inferred_class(record))
}

fn inferred_class(record: &CheckRecord) -> Option<FailureClass> {
    Some(match (&record.verdict, record.checker.as_str()) {
        (Verdict::Valid, _) => return None,
        (Verdict::Invalid { .. }, "liveness") => FailureClass::Liveness,
        (Verdict::Invalid { .. }, _) => FailureClass::Violation,
        // A node was killed from outside, as the kernel does when memory runs out.
        (Verdict::Unknown { .. }, "processes") => FailureClass::Overload,
        // Its other reasons are that the run was interrupted or ended early.
        (Verdict::Unknown { reason }, "completeness") if !reason.starts_with("the run ") => FailureClass::TooLittle,
        (Verdict::Unknown { .. }, _) => FailureClass::Inconclusive,
    })
}

/// Infers the name of the anomaly that a counterexample shows.
pub(super) fn anomaly(witness: &Witness) -> String {
    let Some(last) = witness.events.iter().rfind(|event| event.kind == Kind::Ok) else {
        return first_words(&witness.reason);
    };

    // Many checks began their sentence with the name of an anomaly.
    let label = witness.reason.split([':', ',']).next().filter(|label| label.split(' ').count() <= 2);
    label.map_or_else(|| format!("at `{}`", last.f), str::to_owned)
}
