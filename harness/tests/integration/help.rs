//! The help, and the last line of a command, which says what to do next.

use std::path::Path;

use crate::binary::{command, printed};

fn help(line: &str) -> String {
    printed(&command(Path::new("."), line).output().expect("it runs"))
}

#[test]
fn every_command_stands_in_a_group() {
    let text = help("--help");
    for command in grudge::cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
        assert!(text.contains(&format!("\n  {} ", command.get_name())), "{} is missing:\n{text}", command.get_name());
    }
}

#[test]
fn only_the_long_help_has_the_rare_options() {
    let short = help("test -h");
    assert!(short.contains("--faults <") && !short.contains("--lull <"), "{short}");
    assert!(help("test --help").contains("--lull <"));
}

#[test]
fn the_command_that_a_run_suggests_is_accepted() {
    for options in ["--time 10s", "--bug raft-stale-read"] {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let run = |line: &str| command(folder.path(), line).output().expect("it runs");

        let first = printed(&run(&format!("sim raft --nodes 3 --faults partition:leader --seed 3 {options}")));
        let last = first.lines().find(|line| line.starts_with("Next, ")).expect(&first);
        let (_, arguments) = last.split_once(": grudge ").expect(last);

        let next = run(&format!("{arguments} --budget 1s"));
        assert!(matches!(next.status.code(), Some(0 | 2)), "{last}\n{}", printed(&next));
    }
}

#[test]
fn a_search_of_the_system_itself_is_suggested_unless_options_have_changed_it() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for (options, ending) in [("--time 10s", "grudge explore raft\n"), ("--time 10s --nodes 3", "/test.toml\n")] {
        let said = printed(&command(folder.path(), &format!("sim raft --seed 3 {options}")).output().expect("it runs"));
        assert!(said.ends_with(ending), "{said}");
    }
}

#[test]
fn the_suggestions_lead_from_a_failed_seed_to_a_bug_report() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let suggestion = |line: &str| {
        let said = printed(&command(folder.path(), line).output().expect("it runs"));
        let last = said.lines().last().and_then(|last| last.strip_prefix("Next, ")?.split_once(": grudge "));
        last.unwrap_or_else(|| panic!("grudge {line} suggests nothing:\n{said}")).1.to_owned()
    };

    let shrink = suggestion("sim raft --nodes 3 --faults partition:leader --bug raft-stale-read --seeds 3..4");
    let run = shrink.strip_prefix("shrink ").expect(&shrink);
    assert_eq!(suggestion(&format!("report {run}")), shrink);

    assert!(suggestion(&format!("{shrink} --budget 1s")).starts_with("sim "));
    assert_eq!(suggestion(&format!("report {run}")), format!("report {run} --markdown"));
}
