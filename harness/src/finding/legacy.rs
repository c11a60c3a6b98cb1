//! Triage of the records of earlier releases, and of nothing else.
//!
//! Those records have neither a class nor an anomaly, so both are read from the words of their reason. The rules are
//! those of the releases that wrote these words, and must not follow later changes of a message.

use grudge_checkers::history::Kind;
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_workloads::check::{CheckRecord, FailureClass};

use super::first_words;

/// Returns the class of a record, which is inferred if it has none; none if it is valid.
pub(crate) fn class(record: &CheckRecord) -> Option<FailureClass> {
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

#[cfg(test)]
mod tests {
    use grudge_checkers::history::Event;
    use serde_json::{Value, json};

    use super::*;
    use crate::report::Triage;

    fn invalid(check: &str, reason: &str, events: &[Event]) -> Value {
        let witness = json!({ "key": null, "reason": reason, "events": events });
        json!({ "checker": check, "verdict": "invalid", "witness": witness, "finding": false })
    }

    fn unknown(check: &str, reason: &str) -> Value {
        json!({ "checker": check, "verdict": "unknown", "reason": reason, "finding": false })
    }

    fn triage(record: Value) -> Triage {
        let record = serde_json::from_value(record).expect("an old record can be read");
        Triage::of("raft-register", &[record], 0.0).expect("it is not valid")
    }

    fn read() -> [Event; 1] {
        [Event { kind: Kind::Ok, f: "read".to_owned(), ..Event::empty() }]
    }

    #[test]
    fn old_records_keep_their_class_and_shape() {
        let table = [
            (invalid("set-full", "lost: 7 was added", &read()), FailureClass::Violation, "set-full: lost"),
            (invalid("bank", "the read of events 1 and 2", &read()), FailureClass::Violation, "bank: at `read`"),
            (
                invalid("processes", "n1 crashed: exit code 1; no", &[]),
                FailureClass::Violation,
                "processes: crashed: exit code",
            ),
            (invalid("liveness", "30 s after", &[]), FailureClass::Liveness, "liveness"),
            (unknown("processes", "n1 was killed"), FailureClass::Overload, "processes"),
            (unknown("completeness", "no operation succeeded"), FailureClass::TooLittle, "completeness"),
            (unknown("completeness", "the run was interrupted"), FailureClass::Inconclusive, "completeness"),
        ];

        for (record, class, shape) in table {
            let triage = triage(record);
            assert_eq!((triage.class, triage.shape.as_str()), (class, shape));
        }
    }

    #[test]
    fn a_defect_has_one_fingerprint_in_old_and_new_records() {
        let check = "linearizable cas-register";
        let old = triage(invalid(check, "process 3 read 1 at n2, although", &read()));
        assert_eq!(old.fingerprint, "f1998a6d");

        let witness = Witness { key: None, reason: "stale: other words".to_owned(), events: read().to_vec() };
        let new = CheckRecord::required(check, Verdict::Invalid { witness });
        assert_eq!(Triage::of("raft-register", &[new], 0.0), Some(old));
    }

    #[test]
    fn an_old_fingerprint_ignores_nodes_and_numbers() {
        let of = |reason| triage(invalid("replicas", reason, &[]));
        assert_eq!(of("n1 and n2 both lead term 3"), of("n4 and n2 both lead term 17 (2 more)"));
        assert_ne!(of("n1 and n2 both lead term 3"), of("n1 and n2 applied different entries"));
    }
}
