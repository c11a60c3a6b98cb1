//! The help, and the page of the manual that is generated from it.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use clap::{Arg, Command};
use grudge::cli::help::GROUPS;

use crate::binary::{command, printed};

const REWRITE: &str = "GRUDGE_REWRITE_DOCS";

const INTRODUCTION: &str = "\
# Commands

This page is generated from the help of `grudge`. `grudge COMMAND --help` also has examples and exit codes. Every command
takes `-v` to log more, and `-q` to print only results and errors.
";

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
    for options in ["", "--bug raft-stale-read"] {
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
fn the_page_of_commands_is_current() {
    let mut grudge = grudge::cli::command();
    grudge.build();
    let find = |name| grudge.find_subcommand(name).expect("the groups name commands");

    let mut page = INTRODUCTION.to_owned();
    for group in GROUPS {
        let _ = write!(page, "\n## {}\n", group.title);
        for name in group.commands {
            write_section(&mut page, find(*name), find("test"));
        }
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/commands.md");
    if env::var_os(REWRITE).is_some() {
        fs::write(&file, &page).expect("the page can be written");
    }
    assert!(fs::read_to_string(file).is_ok_and(|found| found == page), "run this test with {REWRITE}=1");
}

/// Describes a command and those below it. The many options of a test are listed only for `test`.
fn write_section(page: &mut String, command: &Command, test: &Command) {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let _ = write!(page, "\n### {}\n\n{about}.\n", command.get_bin_name().expect("it was built"));

    let mut own = entries(command);
    let of_test = BTreeSet::from_iter(entries(test));
    let shared = own.iter().filter(|entry| of_test.contains(*entry)).count();

    if 2 * shared > of_test.len() && command.get_bin_name() != test.get_bin_name() {
        own.retain(|entry| !of_test.contains(entry));

        let is_lacking = |name: &&str| shown(command).all(|option| option.get_long() != Some(name));
        let lacking = shown(test).filter_map(Arg::get_long).filter(is_lacking).map(|name| format!("`--{name}`"));
        let lacking = Vec::from_iter(lacking).join(", ");
        let _ = writeln!(page, "It also takes the arguments of [`grudge test`](#grudge-test), except {lacking}.");
    }

    if !own.is_empty() {
        let _ = write!(page, "\n{}", own.concat());
    }
    for below in command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help") {
        write_section(page, below, test);
    }
}

fn shown(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_everywhere = |option: &Arg| option.is_global_set() || matches!(option.get_long(), Some("help" | "version"));
    command.get_arguments().filter(move |option| !option.is_hide_set() && !is_everywhere(option))
}

fn entries(command: &Command) -> Vec<String> {
    shown(command).map(entry).collect()
}

fn entry(option: &Arg) -> String {
    let mut text = option.get_help().map(ToString::to_string).unwrap_or_default();

    let values = option.get_possible_values();
    let names = Vec::from_iter(values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name()));
    if !names.is_empty() && !option.is_hide_possible_values_set() {
        let _ = write!(text, " [one of: {}]", names.join(", "));
    }

    if let [default] = option.get_default_values()
        && option.get_action().takes_values()
        && !option.is_hide_default_value_set()
    {
        let _ = write!(text, " [default: {}]", default.display());
    }
    format!("- `{option}`: {text}\n")
}
