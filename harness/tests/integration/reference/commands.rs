//! The page of commands, which is generated from the help.

use std::fmt::Write as _;

use clap::{Arg, Command};
use grudge::cli::help::GROUPS;
use grudge_testing::generated::assert_current;

use super::path;

const INTRODUCTION: &str = "\
# Commands

This page is generated from the help of `grudge`, and describes each option at the first command that has it.
`grudge COMMAND --help` also has all defaults, examples and exit codes. Every command takes `-v` for full summaries and more
logging, and `-q` to print only results and errors.
";

/// So many shared options are not listed a second time.
const MANY: usize = 15;
/// More values of an option are left to the help.
const MAX_VALUES: usize = 8;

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
    assert_current(&path("commands.md"), &page);
}

fn with_subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    let below = command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help");
    std::iter::once(command).chain(below)
}

/// Describes a command, and only names the options that earlier ones have with the same meaning.
fn section(command: &Command, earlier: &[&Command]) -> String {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let mut text = format!("\n### {}\n\n{about}.\n", command.get_bin_name().expect("it was built"));

    let mut own = Vec::from_iter(shown(command));
    let shares_many = |other: &&&Command| own.iter().filter(|option| has(other, option)).count() >= MANY;
    if let Some(base) = earlier.iter().find(shares_many) {
        own.retain(|option| !has(base, option));
        text += &reference(command, base);
    }

    let is_known = |option: &&Arg| !option.is_positional() && earlier.iter().any(|other| has(other, option));
    let (known, new): (Vec<&Arg>, Vec<&Arg>) = own.into_iter().partition(is_known);

    let mut entries: String = new.into_iter().map(|option| format!("- `{option}`: {}\n", meaning(option))).collect();
    if !known.is_empty() {
        let _ = writeln!(entries, "- As above: {}", names(known.into_iter()));
    }
    if entries.is_empty() { text } else { format!("{text}\n{entries}") }
}

fn reference(command: &Command, base: &Command) -> String {
    let is_lacking = |wanted: &&Arg| shown(command).all(|option| option.get_long() != wanted.get_long());
    let lacking = names(shown(base).filter(is_lacking));
    let except = if lacking.is_empty() { String::new() } else { format!(", except {lacking}") };

    let name = base.get_bin_name().expect("it was built");
    format!("It also takes the arguments of [`{name}`](#{}){except}.\n", name.replace(' ', "-"))
}

fn shown(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_everywhere = |option: &Arg| option.is_global_set() || matches!(option.get_long(), Some("help" | "version"));
    command.get_arguments().filter(move |option| !option.is_hide_set() && !is_everywhere(option))
}

fn has(command: &Command, wanted: &Arg) -> bool {
    shown(command).any(|option| option.get_long() == wanted.get_long() && meaning(option) == meaning(wanted))
}

fn names<'c>(options: impl Iterator<Item = &'c Arg>) -> String {
    Vec::from_iter(options.filter_map(Arg::get_long).map(|name| format!("`--{name}`"))).join(", ")
}

/// Returns the help of an option with its values, and with its default unless that takes a sentence.
fn meaning(option: &Arg) -> String {
    let help = option.get_help().map(ToString::to_string).unwrap_or_default();
    let mut text = match help.split_once(" [default: ") {
        Some((before, default)) if default.contains(' ') => before.to_owned(),
        _ => help,
    };

    let values = option.get_possible_values();
    let names = Vec::from_iter(values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name()));
    if (1..=MAX_VALUES).contains(&names.len()) && !option.is_hide_possible_values_set() {
        let _ = write!(text, " [one of: {}]", names.join(", "));
    }

    if let [default] = option.get_default_values()
        && option.get_action().takes_values()
        && !option.is_hide_default_value_set()
    {
        let _ = write!(text, " [default: {}]", default.display());
    }
    text
}
