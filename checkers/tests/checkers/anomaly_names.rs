//! Each violation has the name by which programs tell it from others.

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::{Diagnosis, ReadAnomaly};
use grudge_checkers::history::csv;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;

/// Checks operations that one process makes in turn, each given as `f`, argument and result.
fn diagnose(checker: &str, operations: &[[&str; 3]]) -> Diagnosis {
    let mut file = "process,type,f,value\n".to_owned();
    for [f, argument, result] in operations {
        let argument = argument.replace('"', "\"\"");
        let result = result.replace('"', "\"\"");
        file.push_str(&format!("0,invoke,{f},\"{argument}\"\n0,ok,{f},\"{result}\"\n"));
    }

    let (history, damage) = csv::read(file.as_bytes());
    assert!(damage.is_none(), "{damage:?}");

    let checker: Checker = checker.parse().expect("there is such a checker");
    checker.diagnose(&PairedHistory::new(&history).expect("it pairs"), &Limits::default())
}

#[test]
fn checks_name_their_anomalies() {
    let table: [(&str, &[[&str; 3]], &str); 7] = [
        ("register", &[["write", "1", "1"], ["read", "null", "2"]], "at `read`"),
        ("set", &[["add", "1", "1"], ["read", "null", "[]"]], "lost"),
        ("set", &[["add", "1", "1"], ["read", "null", "[1,2]"]], "phantom"),
        ("set", &[["add", "1", "1"], ["read", "null", "[]"], ["read", "null", "[1]"]], "stale"),
        ("pairs", &[["write", "1", "1"], ["read", "null", "[[1],[]]"]], "fractured read"),
        ("monotonic", &[["increment", "3", r#"{"3":1}"#], ["increment", "3", r#"{"3":1}"#]], "lost update"),
        ("list-append", &[["txn", r#"[["r",1,null]]"#, r#"[["r",1,[7]]]"#]], "garbage-read"),
    ];

    for (checker, operations, anomaly) in table {
        let diagnosis = diagnose(checker, operations);
        assert_eq!(diagnosis.anomaly.as_deref(), Some(anomaly), "{checker}: {}", diagnosis.verdict);
    }
}

#[test]
fn a_detail_tells_anomalies_without_a_name_apart() {
    let detail = |found| diagnose("counter", &[["add", "1", "1"], ["read", "null", found]]).detail;
    assert_eq!(detail("0").as_deref(), Some("missing update"));
    assert_eq!(detail("2").as_deref(), Some("extra update"));
}

#[test]
fn an_element_that_was_read_but_never_acknowledged_is_no_lost_write() {
    let detail = |additions: &str| {
        let reads = "1,invoke,read,\n1,ok,read,\"[1,2]\"\n1,invoke,read,\n1,ok,read,[]\n";
        let (history, _) = csv::read(format!("process,type,f,value\n{additions}{reads}").as_bytes());
        let checker: Checker = "set".parse().expect("there is such a checker");
        checker.diagnose(&PairedHistory::new(&history).expect("it pairs"), &Limits::default()).detail
    };

    assert_eq!(detail("2,invoke,add,1\n3,invoke,add,2\n").as_deref(), Some(ReadAnomaly::Undone.name()));
    assert_eq!(detail("2,invoke,add,1\n3,invoke,add,2\n3,ok,add,2\n"), None);
}

#[test]
fn only_a_violation_has_an_anomaly() {
    assert_eq!(diagnose("set", &[["add", "1", "1"], ["read", "null", "[1]"]]).anomaly, None);
    assert_eq!(diagnose("set", &[["add", "1", "1"]]).anomaly, None);

    let without_events = Witness::of(None, "lost: everything".to_owned(), []);
    assert_eq!(Diagnosis::invalid(None, without_events).anomaly.as_deref(), Some("contradiction"));
}
