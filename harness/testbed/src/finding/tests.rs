use std::path::Path;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::verdict::Witness;
use grudge_workloads::check::Check;
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry::{self, Protocol};

use super::vocabulary::{FAMILIES, built_in_checks};
use super::*;

fn record(check: &str, anomaly: &str, detail: Option<&str>) -> CheckRecord {
    let diagnosis = Diagnosis::invalid(Some(anomaly), Witness::of(None, String::new(), []));
    let class =
        if CheckId::named(check) == CheckId::Liveness { FailureClass::Liveness } else { FailureClass::Violation };
    CheckRecord { detail: detail.map(str::to_owned), class: Some(class), ..CheckRecord::new(check, diagnosis) }
}

fn name(text: &str) -> Finding {
    text.parse().expect(text)
}

#[test]
fn every_printed_name_is_accepted_and_matches_its_record() {
    let mut records = vec![
        record("processes", "crashed: exit code", Some("panic: this or that")),
        record("processes", "crashed: killed by SIGSEGV", None),
        record("logs", "fatal log line", Some("disk: full ")),
        record("liveness", NO_RECOVERY, Some("http-500 Timeout")),
        record("liveness", NO_RECOVERY, None),
        record("replicas", "agreement", None),
        record("serializable transactions", "G-single-realtime", None),
        record("serializable predicates", "G2", None),
        record("ladder", "not sequential", None),
    ];
    for family in FAMILIES {
        for (check, anomaly) in
            family.checks.iter().flat_map(|check| family.anomalies.iter().map(move |it| (check, it)))
        {
            records.extend([record(check, anomaly, None), record(check, "at `read`", Some(anomaly))]);
        }
    }
    records.extend(built_in_checks().iter().map(|check| record(check, "at `txn`", None)));

    for record in records {
        let printed = Finding::of(&record).to_string();
        assert_eq!(name(&printed).check_name(&[]), Ok(()));
        assert!(name(&printed).is_in(&record), "{printed}");
        assert!(name(&printed).is_same_defect(&Finding::of(&record)), "{printed}");
    }
}

#[test]
fn a_name_matches_only_what_it_says() {
    let stale = record("linearizable cas-register", "at `read`", Some("stale read"));
    let crash = record("processes", "crashed: exit code", Some("bad checksum"));
    let stuck = record("liveness", NO_RECOVERY, Some("timeout"));

    for (text, record, matches) in [
        ("linearizable cas-register", &stale, true),
        ("linearizable cas-register: at `read`", &stale, true),
        ("linearizable register: stale read", &stale, true),
        ("linearizable cas-register: lost write", &stale, false),
        ("linearizable", &stale, false),
        ("processes: crashed: exit code", &crash, true),
        ("processes: crashed: exit code: bad", &crash, false),
        ("liveness: no recovery", &stuck, true),
        ("liveness: refused", &stuck, false),
    ] {
        assert_eq!(name(text).is_in(record), matches, "{text}");
    }
}

#[test]
fn an_unknown_name_is_refused_with_advice() {
    for (text, advice) in [
        ("set-ful: lost", "did you mean `set-full`"),
        ("linearizable cas-register: stale raed", "did you mean `stale read`"),
        ("set-full: two holders", "it has: lost, stale, phantom"),
        ("serializable transactions: G9", "no anomaly `G9`"),
        ("processes: out of memory", "it has: crashed"),
    ] {
        let refusal = name(text).check_name(&[]).expect_err(text);
        assert!(refusal.contains(advice), "{refusal}");
    }
}

#[test]
fn the_check_of_a_user_may_have_any_name() {
    let own = [Check::custom("seats: sold once", |_| Ok(()))];
    let known = name("seats: sold once: at `book`");
    assert_eq!(known.check_name(&own), Ok(()));
    assert!(known.is_in(&record("seats: sold once", "at `book`", None)));
}

#[test]
fn one_defect_may_show_as_a_loss_or_as_a_stale_read() {
    for (one, other, is_same) in [
        ("set-full: lost", "set-full: stale", true),
        ("set-full: lost", "set-full: phantom", false),
        ("set-full", "set-full: phantom", true),
        ("set-full: lost", "set-full: lost: read of a write that was undone", false),
        ("linearizable register: lost write", "linearizable register: stale read", true),
        ("linearizable register: lost write", "linearizable register: read of a write that was undone", false),
        ("set-full: lost", "durability: lost", false),
        ("processes: crashed: exit code: tx closed", "processes: crashed: exit code: out of range", false),
        ("processes: crashed: exit code", "processes: crashed: exit code: out of range", true),
    ] {
        assert_eq!(name(one).is_same_defect(&name(other)), is_same, "{one}, {other}");
    }
}

#[test]
fn the_vocabulary_has_the_checks_of_every_workload() {
    let options = crate::spec::tests::example().options();
    let names = registry::all().map(|info| info.name.to_owned()).collect();
    let connect = registry::find("register", Protocol::Etcd, &options).expect("etcd has registers").connect;
    let clients = ClientBinding::External(names, connect);

    let known = built_in_checks();
    for info in registry::all() {
        for check in registry::find(info.name, clients.clone(), &options).expect(info.name).checks {
            assert!(known.iter().any(|name| name == check.name()), "add `{}` of `{}`", check.name(), info.name);
        }
    }
}

#[test]
fn the_vocabulary_has_the_anomalies_that_the_sources_spell_out() {
    const BEGINNINGS: [&str; 5] = ["invalid(Some(\"", "detailed(\"", "::Anomaly(\"", "::Detail(\"", " anomaly: \""];
    // An open check takes every name, so it has no family.
    const OF_OPEN_CHECKS: [&str; 2] = ["failed assertion", "agreement"];

    let listed: Vec<&str> = FAMILIES.iter().flat_map(|family| family.anomalies).copied().collect();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");

    for folder in ["checkers/src", "checkers/*/src", "workloads/src", "harness/core/run/src"] {
        for file in glob::glob(&format!("{}/**/*.rs", root.join(folder).display())).expect("a pattern").flatten() {
            let source = std::fs::read_to_string(&file).expect("a source file");
            let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();

            for anomaly in BEGINNINGS.iter().flat_map(|beginning| code.split(beginning).skip(1)) {
                let anomaly = anomaly.split('"').next().unwrap_or_default();
                let is_known = listed.contains(&anomaly) || OF_OPEN_CHECKS.contains(&anomaly);
                assert!(is_known, "add `{anomaly}` of {}", file.display());
            }
        }
    }
}
