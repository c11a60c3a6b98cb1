//! Clocks that differ, and the search for their offsets.

use std::time::Duration;

use grudge_checkers::log_check::JudgedLog;
use grudge_testing::scaled;
use rand::RngExt;
use serde_json::json;

use super::{HEADER, assert_says, mapped, said};
use crate::common::fuzz::cases;
use crate::common::logs::{judge, request};
use crate::common::service::{MODELS, ObjectKind, SKEW, Service};

fn under_skew(log: &str, model: &str) -> JudgedLog {
    let mut request = request(Some(model), SKEW * 1000);
    request.request.limits.time = Duration::from_secs(scaled(600, 60));
    judge(&[log], &request)
}

#[test]
fn correct_services_are_valid_under_a_skew() {
    let models: Vec<_> = MODELS.iter().flat_map(|(kind, models)| models.iter().map(|model| (*kind, *model))).collect();
    let count = scaled(2, 30);
    let mut undecided = Vec::new();

    cases(count, |rng| {
        for (kind, model) in &models {
            let rows = rng.random_range(20..=scaled(60, 200));
            let service = Service::random(rng, *kind, rows);
            let verdict = under_skew(&service.log(rng), model).judged.judgement.verdict;

            assert_ne!(verdict.name(), "invalid", "{model} of {service:?}: {verdict}");
            undecided.extend(verdict.reason().map(|reason| format!("{model} of {service:?}: {reason}")));
        }
        "not invalid"
    });
    assert!(100 * undecided.len() <= models.len() * count as usize, "{}", undecided.join("\n"));
}

#[test]
fn clocks_drift_where_one_offset_does_not_fit() {
    cases(1, |rng| {
        let service = Service {
            kind: ObjectKind::Counter,
            rows: 400,
            keys: 1,
            hosts: 4,
            clients: 8,
            pause: 10_000,
            drift: 20_000,
            is_coarse: false,
        };
        assert_says(&said(&under_skew(&service.log(rng), "counter")), "valid", "drifting to");
        "valid"
    });
}

#[test]
fn each_of_several_files_has_one_clock() {
    let files =
        [format!("{HEADER}ann,ok,write,1,0,10\nbob,ok,read,,20,30\n"), format!("{HEADER}eve,ok,read,1,20,30\n")];
    assert_says(&mapped(&[&files[0], &files[1]], json!({}), 50), "invalid", "each file was taken for one clock");
    assert_says(&mapped(&[&files[0], &files[1]], json!({ "clocks": "client" }), 50), "valid", "");
}

/// Judges a read of `b` that is 20 ms stale, a second after a read that shows its clock to be at most 4 ms ahead.
fn stale_within_skew(drift: Option<f64>) -> String {
    let file = "process,type,f,value,start_ms,end_ms\na,ok,write,1,0,1\nb,ok,read,1,2,3\n\
                a,ok,write,2,1000,1001\nb,ok,read,1,1021,1022\n";
    let mut request = request(None, SKEW * 1000);
    request.clock_drift = drift;
    said(&judge(&[file], &request))
}

#[test]
fn pinned_clocks_show_a_stale_read_within_the_skew() {
    assert_says(&stale_within_skew(Some(500e-6)), "invalid", "pins the offsets");
    assert_says(&stale_within_skew(Some(0.02)), "valid", "drifting to");
}

#[test]
fn without_a_bound_on_the_drift_such_a_read_is_a_warning() {
    assert_says(&stale_within_skew(None), "valid", "warning: only clocks that jump");
}

#[test]
fn clocks_that_keep_their_drift_are_never_accused() {
    cases(scaled(10, 500), |rng| {
        let kind = [ObjectKind::Register, ObjectKind::Queue, ObjectKind::Set][rng.random_range(0..3)];
        let service = Service {
            kind,
            rows: 100,
            keys: 1,
            hosts: 3,
            clients: 6,
            pause: 8000,
            drift: 5000,
            is_coarse: rng.random(),
        };

        // The log lasts 100 ms.
        let mut request = request(None, SKEW * 1000);
        request.clock_drift = Some(0.05);
        let verdict = judge(&[&service.log(rng)], &request).judged.judgement.verdict;
        assert_ne!(verdict.name(), "invalid", "{verdict}");
        verdict.name()
    });
}

#[test]
fn a_read_within_the_skew_of_the_last_write_shows_no_divergence() {
    let with = |time: u64| {
        let file =
            format!("{HEADER}a,ok,write,1,0,2\na,ok,write,2,500,502\nb,ok,read,1,{time},{time}\na,ok,read,2,900,902\n");
        judge(&[&file], &request(Some("convergent"), 50)).judged.judgement.verdict.name()
    };
    assert_eq!([520, 890].map(with), ["unknown", "invalid"]);
}
