//! `report.html` and `junit.xml`.

use std::fmt::Write;

use serde_json::{Value, json};

use super::Store;

/// Returns a run in which `calls` calls fail within one second, each with a different error.
fn add_outage(store: &Store, calls: u64, error: &str) -> String {
    let run = store.add_valid();
    let mut history = "index,time,process,type,f,key,value,node,error,version\n".to_owned();
    for call in 0..calls {
        let index = 2 * call;
        let time = call * 1_000_000_000 / calls;
        writeln!(history, "{index},{time},0,invoke,read,1,,n1,,").expect("a string");
        writeln!(history, "{},{},0,fail,read,1,,n1,{error}{call},", index + 1, time + 900).expect("a string");
    }

    store.write(&format!("{run}/history.csv"), &history);
    store.write(&format!("{run}/nodes.csv"), &format!("time,node,kind,text\n5,n1,log,{error}\n"));
    store.run(&format!("report {run}"), 0);
    run
}

/// Returns the page of such a run.
fn report_of_outage(calls: u64, error: &str) -> String {
    let store = Store::new();
    store.read(&format!("{}/report.html", add_outage(&store, calls, error)))
}

/// Returns the part of a page from one text to the next.
fn part<'p>(page: &'p str, from: &str, to: &str) -> &'p str {
    let (_, rest) = page.split_once(from).unwrap_or_else(|| panic!("the page lacks {from}"));
    rest.split(to).next().unwrap_or(rest)
}

fn kill(node: &str, start: f64) -> Value {
    let receipt = json!({ "nodes": [node] });
    json!({ "kind": "kill", "drawn": "kill one", "start": start, "end": start + 1e-6, "receipt": receipt })
}

#[test]
fn plots_and_tables_do_not_grow_with_the_number_of_failures() {
    let without_history = |page: String| page.len() - part(&page, "application/json", "</script>").len();
    let [small, large] = [3_000, 30_000].map(|calls| without_history(report_of_outage(calls, "error-")));
    assert!(large < small + small / 10, "{small} and {large} bytes");
}

#[test]
fn a_long_history_is_cut_and_can_be_zoomed_in_a_browser() {
    let store = Store::new();
    let run = add_outage(&store, 101_000, "error-");
    store.browse("long", &format!("file://{}/report.html", store.path(&run).display()));
}

#[test]
fn markup_from_a_system_stays_text() {
    let page = report_of_outage(1, "</script><marquee>");
    assert!(page.contains("&lt;marquee&gt;") && !page.contains("<marquee>"));
}

#[test]
fn every_fault_of_a_counterexample_is_shown_and_one_just_before_it() {
    let store = Store::new();
    let run = store.add_invalid(30);
    store.edit_results(&run, |results| {
        let first = results["witness"]["events"][0]["time"].as_f64().expect("the run has a counterexample") / 1e9;
        let during = (0..10).map(|nth| kill(&format!("x{nth}"), first + f64::from(nth + 1) * 1e-5));
        results["faults"] =
            [kill("long-ago", first - 6.0), kill("just-before", first - 1.0)].into_iter().chain(during).collect();
    });

    store.run(&format!("report {run}"), 1);
    let page = store.read(&format!("{run}/report.html"));
    for shown in [part(&page, "<svg", "</svg>"), part(&page, "What led up to it", "</section>")] {
        let has = |node: &str| shown.contains(&format!("{node} was down"));
        assert!((0..10).all(|nth| has(&format!("x{nth}"))) && has("just-before") && !has("long-ago"), "{shown}");
    }
}

#[test]
fn nothing_after_a_crash_has_led_up_to_it() {
    let store = Store::new();
    let run = store.add_valid();
    store.edit_results(&run, |results| {
        let witness = json!({ "key": null, "reason": "n1 crashed: exit code 2; no; it logged: panic: gap", "events": [] });
        let crash = json!({ "checker": "processes", "verdict": "invalid", "witness": witness, "finding": false, "moment": 0.9 });
        results["judgements"] = json!([crash]);
    });

    let lines = r#"100000000,n1,log,"{""level"":""info"",""msg"":""compacting""}"
200000000,n1,log,panic: gap
300000000,n2,log,lost the peer"#;
    store.write(&format!("{run}/nodes.csv"), &format!("time,node,kind,text\n{lines}\n"));
    store.run(&format!("report {run}"), 0);

    let page = store.read(&format!("{run}/report.html"));
    let shown = part(&page, "What led up to it", "</section>");
    assert!(shown.contains("INFO compacting") && !shown.contains("lost the peer"), "{shown}");
}

#[test]
fn faults_that_were_refused_for_one_reason_share_a_line() {
    let store = Store::new();
    let run = store.add_valid();
    let refused = |nth: u32| {
        let kind = ["kill", "pause"][nth as usize % 2];
        json!({ "kind": kind, "drawn": kind, "start": nth, "error": format!("trigger not reached: step {nth}") })
    };
    store.edit_results(&run, |results| results["faults"] = (0..45).map(refused).collect());

    for text in [store.run(&format!("report {run}"), 0), store.read(&format!("{run}/report.html"))] {
        assert!(text.matches("not injected").count() == 1 && text.contains("45 not injected"), "{text}");
    }
}

#[test]
fn a_counterexample_can_be_read_in_a_browser() {
    let store = Store::new();
    let run = store.add_invalid(30);
    store.browse("report", &format!("file://{}/report.html", store.path(&run).display()));
}

#[test]
fn strict_junit_lacks_only_the_attribute_that_jenkins_forbids() {
    let store = Store::new();
    let run = store.add_valid();
    let default = store.read(&format!("{run}/junit.xml"));
    crate::binary::command(&store.path(&run), "report .")
        .env("GRUDGE_JUNIT", "strict")
        .output()
        .expect("the binary was built");
    let strict = store.read(&format!("{run}/junit.xml"));
    assert!(strict != default && strict == default.replacen(" skipped=\"0\"", "", 1), "{strict}");
}
