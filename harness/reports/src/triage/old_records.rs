//! Tests of the triage of runs that earlier releases have recorded.

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::verdict::{Verdict, Witness};
use serde_json::{Value, json};

use crate::{CheckRecord, FailureClass, Triage};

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
