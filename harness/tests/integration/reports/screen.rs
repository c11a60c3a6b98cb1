//! The summary that fits a screen, and the page that begins at the same counterexample.

use std::fs;
use std::path::Path;

use super::Store;

fn planted(name: &str) -> String {
    format!("{}/planted/{name}/test.toml", env!("CARGO_MANIFEST_DIR"))
}

fn assert_fits(text: &str, columns: usize) {
    // A path stays whole, so that it can be copied.
    let is_too_wide = |line: &&str| line.chars().count() > columns && line.trim().trim_end_matches(" \\").contains(' ');
    assert_eq!(text.lines().find(|line| is_too_wide(line) || line.ends_with(' ')), None, "{text}");
}

#[test]
fn every_planted_bug_fits_one_screen_that_ends_with_the_verdict() {
    let store = Store::new();

    for row in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("planted")).expect("the rows exist") {
        let name = row.expect("it can be read").file_name();
        let text = store.run_on_terminal(&format!("sim {}", planted(&name.to_string_lossy())), 1, 100);

        assert!(text.lines().count() <= 35 && text.ends_with("\nverdict: invalid\n"), "{text}");
        assert_fits(&text, 100);
    }
}

#[test]
fn nothing_is_wider_than_a_narrow_terminal() {
    let store = Store::new();
    store.run(&format!("sim {}", planted("raft-no-fsync")), 1);

    for options in ["", " -v"] {
        assert_fits(&store.run_on_terminal(&format!("report store/sim-raft-set/latest{options}"), 1, 80), 80);
    }
}

#[test]
fn a_valid_run_is_shorter_still_and_names_its_checks() {
    let text = Store::new().run_on_terminal("sim raft --nodes 3 --time 10s --seed 3", 0, 100);
    assert!(text.lines().count() <= 12 && text.contains("\nvalid: linearizable cas-register, "), "{text}");
}

#[test]
fn the_full_summary_has_the_checks_that_the_screen_only_names() {
    let store = Store::new();
    let screen = store.run_on_terminal(&format!("sim {}", planted("raft-no-fsync")), 1, 100);
    let full = store.run_on_terminal("report store/sim-raft-set/latest -v", 1, 100);

    assert!(screen.contains("\nother checks: invalid: set-full, versions"), "{screen}");
    assert!(full.contains("\nset-full: invalid\n") && full.contains("\nversions: invalid\n"), "{full}");
}

#[test]
fn the_earliest_counterexample_leads_and_the_fingerprint_stays() {
    let text = Store::new().run_on_terminal(&format!("sim {}", planted("raft-no-fsync")), 1, 200);
    assert!(text.contains("\ndurability: invalid\n") && text.contains("\ntriage: violation 66957545 "), "{text}");
}

#[test]
fn a_node_that_answers_is_not_said_to_be_down() {
    let store = Store::new();
    let run = "store/sim-raft-set/latest";
    store.run(&format!("sim {}", planted("raft-no-fsync")), 1);

    // On real processes, a restart may be recorded after the first answer of its node.
    store.edit_results(run, |results| {
        let faults = results["faults"].as_array_mut().expect("the run has faults");
        faults.iter_mut().find(|fault| fault["kind"] == "kill").expect("one is a kill")["end"] = 9.0.into();
    });

    let text = store.run_on_terminal(&format!("report {run}"), 1, 300);
    assert!(text.contains("n1 had been killed") && !text.contains("while n1 was down"), "{text}");
}

#[test]
fn the_page_of_a_lost_write_begins_between_its_acknowledgement_and_the_fault() {
    let store = Store::new();
    store.run(&format!("sim {}", planted("raft-no-fsync")), 1);
    let page = store.read("store/sim-raft-set/latest/report.html");

    let first = page.split("<section").nth(1).expect("the page has sections");
    let places = ["The write is acknowledged", " was down from ", " lacks it"].map(|words| first.find(words));
    assert!(places[0].is_some() && places.is_sorted(), "{first}");

    store.browse("lost", &format!("file://{}", store.path("store/sim-raft-set/latest/report.html").display()));
}

#[test]
fn a_run_whose_page_cannot_be_written_still_has_a_summary() {
    let store = Store::new();
    let run = store.add_invalid(30);

    // Permissions would not stop root.
    fs::remove_file(store.path(&run).join("report.html")).expect("the run has a page");
    fs::create_dir(store.path(&run).join("report.html")).expect("a temporary folder");

    let text = store.run_on_terminal(&format!("report {run}"), 1, 200);
    assert!(text.contains("is not written again") && text.contains("Stale read"), "{text}");
}

#[test]
fn an_output_that_cannot_be_written_is_noticed_before_the_work() {
    let store = Store::new();
    let run = store.add_invalid(30);

    let commands = [
        format!("shrink {run} --output no/small.toml"),
        format!("report {run} --markdown --output no/bug.md"),
        "explore raft --summary no/summary.md".to_owned(),
        "suite small --summary no/summary.md".to_owned(),
    ];
    for line in commands {
        let text = store.run_on_terminal(&line, 255, 200);
        assert!(text.starts_with("grudge: cannot write no/") && text.lines().count() == 1, "{line}: {text}");
    }
}
