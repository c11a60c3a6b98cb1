//! The help, and the page of the manual that is generated from it.

use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use clap::{Arg, Command};
use grudge::cli::help::GROUPS;

use crate::binary::{command, printed};

const REWRITE: &str = "GRUDGE_REWRITE_DOCS";

/// So many shared arguments are not listed a second time.
const MANY: usize = 15;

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
fn the_page_of_commands_is_current() {
    let mut grudge = grudge::cli::command();
    grudge.build();
    let find = |name| grudge.find_subcommand(name).expect("the groups name commands");

    let mut page = INTRODUCTION.to_owned();
    let mut described = Vec::new();
    for group in GROUPS {
        let _ = write!(page, "\n## {}\n", group.title);
        for command in group.commands.iter().flat_map(|name| with_subcommands(find(*name))) {
            page += &section(command, &described);
            described.push(command);
        }
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/commands.md");
    if env::var_os(REWRITE).is_some() {
        fs::write(&file, &page).expect("the page can be written");
    }
    assert!(fs::read_to_string(file).is_ok_and(|found| found == page), "run this test with {REWRITE}=1");
}

fn with_subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    let below = command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help");
    std::iter::once(command).chain(below)
}

/// Describes a command. If it shares many arguments with an earlier one, it refers to that.
fn section(command: &Command, earlier: &[&Command]) -> String {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let mut text = format!("\n### {}\n\n{about}.\n", command.get_bin_name().expect("it was built"));

    let mut own = entries(command);
    let shares_many = |other: &&&Command| entries(other).iter().filter(|entry| own.contains(entry)).count() >= MANY;
    if let Some(base) = earlier.iter().find(shares_many) {
        let of_base = entries(base);
        own.retain(|entry| !of_base.contains(entry));
        text += &reference(command, base);
    }

    if own.is_empty() { text } else { format!("{text}\n{}", own.concat()) }
}

fn reference(command: &Command, base: &Command) -> String {
    let is_lacking = |name: &&str| shown(command).all(|option| option.get_long() != Some(name));
    let lacking = Vec::from_iter(shown(base).filter_map(Arg::get_long).filter(is_lacking));
    let except = if lacking.is_empty() { String::new() } else { format!(", except `--{}`", lacking.join("`, `--")) };

    let name = base.get_bin_name().expect("it was built");
    format!("It also takes the arguments of [`{name}`](#{}){except}.\n", name.replace(' ', "-"))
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
