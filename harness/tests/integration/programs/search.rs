//! Searches of programs, most of them of the server in `replacing.py`.

use serde_json::Value;

use super::{Checkout, SYSTEM, assert_has};
use crate::binary::{command, is_installed, printed};

const REPLACING: &str = include_str!("replacing.py");
const JOURNAL: &str = include_str!("journal.py");

const SEARCH: &str = "explore mine.toml --workload register --faults kill --rate 10 --concurrency 2 --seed 1";

/// The options of a search that only has to take place.
const BRIEF: &str = "--runs 1 --time 4s";

const CRASH_POINTS: &str = "--sources crash-points";

impl Checkout {
    pub(super) fn with_server(source: &str, mode: &str) -> Option<Checkout> {
        let checkout = Checkout::new(mode)?;
        checkout.write("server.py", source);
        Some(checkout)
    }

    /// Searches with these further options, expects one of these exit codes, and returns the report.
    fn search(&self, options: &str, codes: &[i32]) -> Value {
        let output = command(self.folder.path(), &format!("{SEARCH} {options} --json")).output().expect("it was built");
        assert!(output.status.code().is_some_and(|code| codes.contains(&code)), "{options}\n{}", printed(&output));
        serde_json::from_slice(&output.stdout).expect("it prints JSON")
    }
}

fn crash_points<'a>(report: &'a Value, state: &str) -> &'a [Value] {
    report["crash-points"][state].as_array().unwrap_or_else(|| panic!("no crash points in {report}"))
}

#[test]
fn a_crash_between_two_calls_is_found_and_its_small_test_fails() {
    let Some(checkout) = Checkout::with_server(REPLACING, "removes first") else { return };
    let report = checkout.search(&format!("{CRASH_POINTS} --runs 4 --until-failure --shrink 3s"), &[1]);

    let small = report["defects"][0]["small"]["file"].as_str().expect("the drawn test serves at least");
    assert!(small.starts_with("store/explore-mine/") && report["simulated"] == true, "{report}");
    checkout.run(&format!("sim {small}"), 1);
}

#[test]
fn a_kept_run_is_known_to_repeat_and_lists_its_last_calls() {
    let Some(checkout) = Checkout::with_server(REPLACING, "removes first") else { return };
    let report = checkout.search(&format!("{CRASH_POINTS} --runs 4 --until-failure --shrink 0s"), &[1]);

    let run = report["defects"][0]["signs"][0]["run"].as_str().expect("the failing run is kept");
    assert_has(&checkout.read(&format!("{run}/results.json")), r#""has-repeated": true"#);
    assert_has(&checkout.read(&format!("{run}/world/calls.txt")), " n1 ");
}

#[test]
fn a_parameter_with_which_the_server_does_not_start_is_given_up() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let picky = r#"["sh", "-c", "[ {set:log} = old ] && exec python3 {here}/server.py {ip} {data}"]"#;
    let system = SYSTEM.replace(r#"["python3", "{here}/server.py", "{ip}", "{data}"]"#, picky);
    checkout.write("mine.toml", &format!("{system}parameters.log = {{ default = 'old', values = ['old', 'new'] }}"));

    let report = checkout.search("--sources episodes --runs 8 --time 1s --jobs 1", &[0, 2]);
    assert_has(&report["outlook"]["left-out"].to_string(), r#"["log=new"]"#);
}

#[test]
fn a_correct_server_is_valid_at_all_its_crash_points() {
    let Some(checkout) = Checkout::with_server(REPLACING, "") else { return };
    let summary = checkout.run(&format!("{SEARCH} {CRASH_POINTS} --runs 1 --time 15s"), 0);
    assert_has(&summary, "crash points: 6 of 6 tried, at 3 file operations");
}

#[test]
fn only_a_server_that_refuses_what_its_first_start_has_left_fails_there() {
    for (mode, code) in [("marks in place", 1), ("marks by a rename", 0)] {
        let Some(checkout) = Checkout::with_server(REPLACING, mode) else { return };
        let report = checkout.search("--sources first-starts --runs 3 --until-failure --shrink 0s", &[code]);

        assert_eq!(report["sources"]["first-starts"]["findings"], code, "{report}");
        assert_has(&report["first-starts"]["tried"].to_string(), "kill when a node has created");
    }
}

#[test]
fn the_matrix_shows_from_which_length_on_an_outage_is_fatal() {
    let Some(checkout) = Checkout::with_server(REPLACING, "has a lease") else { return };
    let line = format!("{} --sources outages --shrink 0s", SEARCH.replace("kill", "pause"));

    let summary = checkout.run(&line, 1);
    let row =
        summary.lines().map(|line| Vec::from_iter(line.split_whitespace())).find(|row| row.starts_with(&["pause"]));
    assert_eq!(row, Some(vec!["pause", "ok", "BAD", "BAD"]), "{summary}");
}

#[test]
fn a_crash_at_a_call_that_only_an_orderly_stop_makes_is_found() {
    let Some(checkout) = Checkout::with_server(JOURNAL, "compacts in place") else { return };
    let line = SEARCH.replace("kill", "kill,stop");
    assert_has(
        &checkout
            .run(&format!("{line} --sources drills,crash-points --keys 20 --runs 12 --until-failure --shrink 0s"), 1),
        "lost",
    );
}

#[test]
#[ignore = "runs in `make test-long`"]
fn only_a_server_that_ignores_a_failed_fsync_fails_at_the_errors_of_its_calls() {
    let line = SEARCH.replace("kill", "power,disk");
    let line = format!("{line} --sources drills,crash-points --runs 30 --until-failure --shrink 0s --json");

    // A record whose fsync has failed becomes zeros. The last one is then lost, and an earlier one cannot be parsed.
    let Some(careless) = Checkout::with_server(JOURNAL, "ignores a failed fsync") else { return };
    let report = careless.run(&line, 1);
    assert!(report.contains("lost write") || report.contains("JSONDecodeError"), "{report}");
    drop(careless);

    let Some(correct) = Checkout::with_server(JOURNAL, "") else { return };
    assert_has(&correct.run(&line, 0), "disk error when a node is about to fsync");
}

#[test]
fn only_a_server_that_ignores_a_failed_read_fails_when_it_starts_on_a_bad_disk() {
    for (mode, code) in [("ignores a failed read", 1), ("", 0)] {
        let Some(checkout) = Checkout::with_server(JOURNAL, mode) else { return };
        let line = SEARCH.replace("kill", "kill,disk");
        checkout.run(&format!("{line} --sources drills --runs 6 --until-failure --shrink 0s"), code);
    }
}

fn assert_is_found_by_the_first_test_on_real_processes(mode: &str) {
    let Some(checkout) = Checkout::with_server(REPLACING, mode) else { return };
    let options = format!("{CRASH_POINTS} --runs 2 --recovery 5s --overtime 5s --until-failure --shrink 0s");
    let report = checkout.search(&options, &[1]);

    let count = |key: &str| report["coverage"][key].as_u64().expect(key);
    assert!(report["simulated"] == false && count("runs") <= count("measuring-runs") + 1, "{report}");
}

/// The simulation excuses the run, or gives it up on a slow machine.
#[test]
fn a_spin_is_found_on_real_processes() {
    assert_is_found_by_the_first_test_on_real_processes("spins after a crash in a write");
}

#[test]
fn a_defect_in_a_rare_run_that_the_simulation_cannot_finish_is_found_on_real_processes() {
    assert_is_found_by_the_first_test_on_real_processes("asks for a queue and hangs after a crash in a write");
}

#[test]
fn a_rare_run_that_the_simulation_cannot_finish_does_not_move_the_search_of_a_correct_server() {
    let Some(checkout) = Checkout::with_server(REPLACING, "asks for a queue after a crash in a write") else { return };
    let report = checkout.search(&format!("{CRASH_POINTS} --runs 1"), &[2]);

    assert_eq!(report["simulated"], true);
    assert_has(&report["real-tries"].to_string(), "`msgget`");
}

#[test]
fn a_loss_in_an_idle_cluster_is_not_hidden_by_one_under_load() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    let line = format!("{} --sources drills --runs 4 --shrink 0s", SEARCH.replace("kill", "kill,partition"));
    assert_has(&checkout.run(&line, 1), "also after a crash under load");
}

#[test]
fn an_action_that_never_works_is_left_out_with_its_error() {
    let Some(checkout) = Checkout::with_server(JOURNAL, "") else { return };
    let action = "patience = '2s'\ntolerates = ['pause', 'action']\nactions.tidy.run = ['sh', '-c', 'echo no such command >&2; false']";
    checkout.write("mine.toml", &(checkout.read("mine.toml") + action));

    let summary = checkout.run(&format!("{} --sources outages --runs 4", SEARCH.replace(" --faults kill", "")), 0);
    let line = summary.lines().find(|line| line.contains("left out: the action `tidy`"));
    assert!(line.is_some_and(|line| line.contains("no such command")), "{summary}");
}

#[test]
fn a_search_of_programs_is_the_same_with_any_number_of_jobs() {
    let Some(checkout) = Checkout::with_server(REPLACING, "") else { return };
    let [one, three] =
        [1, 3].map(|jobs| checkout.search(&format!("--runs 5 --time 2s --fresh --jobs {jobs}"), &[0, 2]));

    for part in ["coverage", "outlook", "crash-points", "measurements"] {
        assert_eq!(one[part], three[part]);
    }
}

#[test]
fn a_server_that_the_simulation_cannot_run_is_searched_on_real_processes() {
    let Some(checkout) = Checkout::with_server(REPLACING, "asks for a queue at request 1") else { return };
    let report = checkout.search(BRIEF, &[0, 2]);

    assert_eq!(report["simulated"], false);
    assert_has(report["not-simulated"].as_str().expect("a reason"), "`msgget`");
}

#[test]
fn a_search_that_insists_on_the_simulation_is_unknown_for_such_a_server() {
    let Some(checkout) = Checkout::with_server(REPLACING, "asks for a queue at request 1") else { return };
    let report = checkout.search(&format!("{BRIEF} --programs"), &[2]);
    assert_has(&report["coverage"]["inconclusive"].to_string(), "`msgget`");

    let first = report["coverage"]["inconclusive"].as_object().and_then(|kinds| kinds.values().next()?["run"].as_str());
    assert_has(&checkout.read(&format!("{}/results.json", first.expect("it is kept"))), "`msgget`");
}

#[test]
fn a_search_goes_on_with_the_crash_points_that_the_shards_have_left() {
    let Some(checkout) = Checkout::with_server(REPLACING, "") else { return };
    let searches = ["--shard 1/2 --store one", "--shard 2/2 --store two", "--merge one two"];
    let reports =
        searches.map(|options| checkout.search(&format!("{CRASH_POINTS} --runs 1 --time 3s {options}"), &[0]));

    let mut tried = std::collections::BTreeSet::new();
    for report in &reports {
        let points = crash_points(report, "tried");
        assert!(
            !points.is_empty() && points.iter().all(|point| tried.insert(point.to_string())),
            "{points:?} {tried:?}"
        );
    }
}

#[test]
fn a_later_search_keeps_the_election_time_of_the_last() {
    let Some(checkout) = Checkout::new("") else { return };
    let line = "explore raft --programs --workload register --nodes 3 --fault-hold 2s --fault-gap 1s --rate 10 --runs 1 \
                --time 4s --seed 1 --without feedback --faults";

    // The faults of the second search bring about no election.
    for faults in ["partition:leader", "clock:followers"] {
        let summary = checkout.run(&format!("{line} {faults}"), 0);
        assert!(summary.contains("measured: election 0."), "{summary}");
    }
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_loss_that_other_nodes_would_repair_is_found_where_it_decides_the_quorum() {
    let Some(checkout) = is_installed("pysyncobj").then(|| Checkout::new("")).flatten() else { return };
    let line = "explore pysyncobj --faults kill --seed 1 --runs 40 --until-failure --shrink 0s";
    assert_has(&checkout.run(line, 1), "lost");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_small_test_is_confirmed_on_real_processes() {
    let Some(checkout) = Checkout::with_server(REPLACING, "removes first") else { return };
    assert_has(&checkout.run(&format!("{SEARCH} --until-failure --shrink 5m"), 1), "\n  confirmed on real processes");
}

#[test]
fn a_finding_is_tried_on_real_processes_although_the_time_is_up() {
    let Some(checkout) = Checkout::with_server(REPLACING, "removes first") else { return };
    let printed = checkout.run(&format!("{SEARCH} {CRASH_POINTS} --until-failure --shrink 1ms"), 1);

    assert_has(&printed, "confirmed on real processes");
}

#[test]
fn a_search_lists_the_functions_that_a_stripped_program_has_never_entered() {
    let Some(checkout) = Checkout::new("").filter(|_| is_installed("etcd")) else { return };
    let line = "explore etcd --programs --nodes 1 --workload register --faults pause --rate 10 --seed 1";
    assert_has(&checkout.run(&format!("{line} --runs 1 --time 8s"), 0), "functions entered: ");

    let never = checkout.read("store/explore-etcd/latest/never-entered.txt");
    let is_listed = |method: &str| never.contains(&format!("etcdserver.(*EtcdServer).{method}\n"));
    assert_eq!(["Range", "UserAdd"].map(is_listed), [false, true]);
}
