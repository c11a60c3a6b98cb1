//! What is shown of a search and of a suite that have ended.

use super::Store;
use super::serve::Server;

const SEARCH: &str = "explore raft --workload ids --misuse --faults pause --time 8s --rate 30 --seed 2 --runs 4";
const FOLDER: &str = "store/explore-sim-raft/latest";

/// Returns a store with a search that has found a defect, and has not shrunk it.
fn store_with_search() -> Store {
    let store = Store::new();
    store.run(&format!("{SEARCH} --shrink-budget 0s --summary summary.md"), 1);
    store
}

#[test]
fn the_screen_of_a_search_begins_with_its_defects_and_is_shown_again_by_report() {
    let store = Store::new();
    let live = store.run_on_terminal(&format!("{SEARCH} --shrink-budget 0s"), 1, 100);
    let again = store.run_on_terminal(&format!("report {FOLDER}"), 1, 100);

    for text in [live, again] {
        let places = ["\ndefect 1: ", "\ncovered: ", "/report.html\n"].map(|words| text.find(words));
        assert!(places[0].is_some() && places.is_sorted() && text.ends_with("verdict: invalid: 1 defect\n"), "{text}");
    }
}

#[test]
fn the_screen_of_a_search_says_that_an_earlier_failure_has_come_back() {
    let store = store_with_search();
    let text = store.run_on_terminal(&format!("{SEARCH} --shrink-budget 0s"), 1, 200);
    assert!(text.contains("of earlier searches, of which 1 failed again"), "{text}");
}

#[test]
fn a_search_with_other_options_says_that_it_does_not_repeat_an_earlier_failure() {
    let store = store_with_search();
    let search = "explore raft --workload register --faults pause --time 2s --seed 2 --runs 2";

    // The second search has a corpus of its own.
    for _ in 0..2 {
        let text = store.run_on_terminal(search, 0, 200);
        assert!(text.contains("warning: this search has not repeated 1 failing test"), "{text}");
    }
}

#[test]
fn the_page_of_a_search_leads_to_its_small_test_in_a_browser() {
    let store = Store::new();
    store.run(&format!("{SEARCH} --shrink-budget 5s"), 1);

    let server = Server::of(&store);
    store.browse("search", &format!("http://{}/", server.address));
}

#[test]
fn a_search_has_a_summary_for_a_ci_job() {
    let summary = store_with_search().read("summary.md");
    assert!(summary.starts_with("## Search of `raft`: invalid\n") && summary.contains("### Defect 1: "), "{summary}");
}

#[test]
fn a_search_that_was_moved_and_has_no_page_gets_one() {
    let store = store_with_search();
    let folder = store.path(FOLDER).canonicalize().expect("the search is kept");
    std::fs::rename(folder, store.path("moved")).expect("a temporary folder");
    std::fs::remove_file(store.path("moved/report.html")).expect("it had a page");

    store.run("report moved", 1);
    assert!(store.read("moved/report.html").contains("Observed: "));
}

#[test]
fn a_page_that_a_node_passes_off_as_that_of_a_search_is_plain_text() {
    let store = store_with_search();
    let data = format!("{}/nodes/n1/data", store.add_valid());
    store.write(&format!("{data}/explore.json"), &store.read(&format!("{FOLDER}/explore.json")));
    store.write(&format!("{data}/report.html"), "<h1>mine</h1>");

    let response = Server::of(&store).get("localhost", &format!("{}/report.html", data.replacen("store", "/files", 1)));
    assert!(response.contains("content-type: text/plain"), "{response}");
}

/// Returns a store with a suite whose only test fails, as it should.
fn store_with_suite() -> Store {
    let store = Store::new();
    let set = "{ nodes = 3, bugs = ['raft-stale-read'] }";
    let test = format!("system = 'raft'\nfaults = 'partition:leader'\nexpect = 'invalid'\nseeds = [3]\nset = {set}");
    store.write("night.toml", &format!("[[test]]\n{test}"));
    store.run("suite night.toml --sim", 0);
    store
}

#[test]
fn a_suite_is_shown_again_by_report() {
    assert!(store_with_suite().run("report store/suite-sim-night/latest", 0).ends_with("1 test: 1 as expected\n"));
}

#[test]
fn an_expected_finding_is_no_news() {
    let store = store_with_suite();
    let page = Server::of(&store).get("localhost", "/");
    assert!(page.contains("0 did not pass, and 1 failed as expected. No defect is new."), "{page}");
}
