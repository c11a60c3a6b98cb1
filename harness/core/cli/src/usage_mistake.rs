//! Mistakes on the command line, with the way to what was probably meant.

use std::error::Error as _;
use std::ffi::OsString;
use std::num::{IntErrorKind, ParseFloatError, ParseIntError};
use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};
use grudge_testbed::console::names::{listed, quoted};
use grudge_testbed::console::program;
use grudge_testbed::store::bundled::similar;
use grudge_testbed::system::System;

/// The names that other tools have for our commands, each before ours.
const COMMANDS_ELSEWHERE: &[(&str, &str)] = &[
    ("run", "test"),
    ("start", "up"),
    ("simulate", "sim"),
    ("search", "explore"),
    ("fuzz", "explore"),
    ("analyze", "check"),
    ("verify", "check"),
    ("minimize", "shrink"),
    ("test-all", "suite"),
    ("new", "init"),
    ("ls", "list"),
    ("clean", "prune"),
    ("version", "--version"),
];

/// The same for options, and for those that our own commands name differently since they are not quite the same. The first
/// that the command has counts.
const OPTIONS_ELSEWHERE: &[(&[&str], &[&str])] = &[
    (&["time-limit", "duration", "budget", "time", "limit"], &["time", "budget"]),
    (&["clients", "workers", "threads"], &["concurrency"]),
    (&["node-count", "node", "replicas"], &["nodes"]),
    (&["nemesis-interval", "interval"], &["fault-gap"]),
    (&["test-count", "runs", "count", "repeat"], &["runs", "seeds", "tries"]),
    (&["parallel", "j"], &["jobs"]),
    (&["output", "out", "dir", "o"], &["output", "store"]),
    (&["checker"], &["model"]),
    (&["port"], &["listen"]),
];

/// Returns the message for a command line that the parser has refused, or none if the parser's own says it best.
pub(super) fn message(error: &clap::Error, grudge: &Command, args: &[OsString]) -> Option<String> {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let command = args.iter().skip(1).find_map(|word| grudge.find_subcommand(word));

    match error.kind() {
        ErrorKind::InvalidSubcommand if command.is_none() => of_command(context(ContextKind::InvalidSubcommand)?),
        ErrorKind::UnknownArgument => match context(ContextKind::InvalidArg)? {
            word if word.starts_with('-') => of_option(word, command?, grudge),
            word => of_second_command(word, command?, grudge, args)
                .or_else(|| of_further_item(word, command?, args))
                .or_else(|| of_program(word, command?))
                .or_else(|| of_further_value(word, command?, args))
                .or_else(|| of_further_argument(word, command?)),
        },
        ErrorKind::InvalidSubcommand | ErrorKind::ArgumentConflict
            if context(ContextKind::InvalidSubcommand).is_some() =>
        {
            of_second_command(context(ContextKind::InvalidSubcommand)?, command?, grudge, args)
        }
        ErrorKind::MissingRequiredArgument => {
            let [_, system] = args.windows(2).find(|pair| pair[0] == "--system")? else { return None };
            let line = format!("{} {} {}", program::name(), command?.get_name(), quoted(system.to_str()?));
            options(command?)
                .any(|option| option == "workload")
                .then(|| format!("the system needs no option: `{line}`"))
        }
        ErrorKind::ValueValidation => {
            let expected = match error.source()? {
                cause if cause.downcast_ref().is_some_and(is_too_large) => "a smaller number",
                cause if cause.is::<ParseIntError>() => "a whole number that is not negative",
                cause if cause.is::<ParseFloatError>() => "a number",
                _ => return None,
            };
            let value = context(ContextKind::InvalidValue)?;
            let option = context(ContextKind::InvalidArg)?;
            let advice = plural_of(option, command)
                .map(|plural| format!("; several are given by --{plural}, as in --{plural} 1..10"));
            Some(format!("invalid value '{value}' for '{option}': expected {expected}{}", advice.unwrap_or_default()))
        }
        _ => None,
    }
}

fn is_too_large(error: &ParseIntError) -> bool {
    *error.kind() == IntErrorKind::PosOverflow
}

/// Explains a word that is one too many since a verb stands before it, as in `grudge suite run small`.
fn of_second_command(word: &str, command: &Command, grudge: &Command, args: &[OsString]) -> Option<String> {
    let [_, verb, _] = args.windows(3).find(|words| words[0] == command.get_name() && words[2] == word)? else {
        return None;
    };

    let is_verb = grudge.find_subcommand(verb).is_some() || COMMANDS_ELSEWHERE.iter().any(|(theirs, _)| verb == theirs);
    let line = format!("{} {} {}", program::name(), command.get_name(), quoted(word));
    is_verb.then(|| format!("unexpected argument '{word}'; did you mean `{line}`?"))
}

/// Explains a word that is one too many by the usual options whose value it could be.
fn of_further_argument(word: &str, command: &Command) -> Option<String> {
    let name = command.get_name();
    let takes = |option: &str, word: &str| {
        let line = [name, &format!("--{option}"), word];
        let refusal = command.clone().try_get_matches_from(line).err().map(|error| error.kind());
        refusal.is_none_or(|kind| kind == ErrorKind::MissingRequiredArgument)
    };

    let usual = command.get_arguments().filter(|option| !option.is_hide_short_help_set() && !option.is_hide_set());
    let with_value = usual.filter(|option| option.get_action().takes_values()).filter_map(Arg::get_long);
    let mut fitting: Vec<&str> = with_value.filter(|option| takes(option, word)).collect();

    // That an option takes the word says little if it takes any.
    fitting.sort_by_key(|option| takes(option, "?"));
    let lines: Vec<String> = fitting.iter().take(2).map(|option| format!("`--{option} {word}`")).collect();

    let advice = format!("a value needs its option before it, as in {}", lines.join(" or "));
    (!lines.is_empty()).then(|| format!("unexpected argument '{word}'; {advice}"))
}

/// Returns the option and its value that a word follows.
fn option_before<'a>(word: &str, command: &'a Command, args: &'a [OsString]) -> Option<(&'a Arg, &'a str)> {
    let [name, value, _] = args.windows(3).find(|words| words[2] == word)? else { return None };
    let name = name.to_str()?.strip_prefix("--")?;

    let option = command.get_arguments().find(|option| option.get_long() == Some(name))?;
    option.get_action().takes_values().then_some((option, value.to_str()?))
}

/// Explains a word that follows a list, and was probably meant as a part of it.
fn of_further_item(word: &str, command: &Command, args: &[OsString]) -> Option<String> {
    let (option, value) = option_before(word, command, args)?;
    let is_list = option.get_value_names().unwrap_or_default().iter().any(|name| name.contains(','));

    let list = format!("--{} {},{word}", option.get_long()?, value.trim_end_matches(','));
    is_list.then(|| format!("unexpected argument '{word}'; a list has commas and no spaces: {list}"))
}

/// Explains a word that follows the value of any other option.
fn of_further_value(word: &str, command: &Command, args: &[OsString]) -> Option<String> {
    let (option, _) = option_before(word, command, args)?;
    let name = option.get_long()?;
    Some(format!("unexpected argument '{word}'; --{name} takes one value, which needs quotes if it has spaces"))
}

/// Explains a word that was probably meant as the beginning of a program's command line.
fn of_program(word: &str, command: &Command) -> Option<String> {
    command.get_positionals().find(|argument| argument.is_last_set())?;
    Some(format!("unexpected argument '{word}'; if it begins a command to run, write: -- {word} …"))
}

/// Returns the command's option that takes a range of what this one takes, such as `seeds` for `--seed <N>`.
fn plural_of<'c>(option: &str, command: Option<&'c Command>) -> Option<&'c str> {
    let name = option.strip_prefix("--")?.split(' ').next()?;
    let takes_range = |other: &&Arg| other.get_value_names().unwrap_or_default().iter().any(|name| name.contains(".."));

    let mut names = command?.get_arguments().filter(takes_range).filter_map(Arg::get_long);
    names.find(|other| other.strip_suffix('s') == Some(name))
}

fn of_command(word: &str) -> Option<String> {
    let meant = match COMMANDS_ELSEWHERE.iter().find(|(theirs, _)| *theirs == word) {
        Some((_, ours)) => (*ours).to_owned(),
        None if System::named(word).is_ok() || Path::new(word).is_file() => format!("test {}", quoted(word)),
        None => return None,
    };
    Some(format!("unrecognized subcommand '{word}'; did you mean `{} {meant}`?", program::name()))
}

fn of_option(word: &str, command: &Command, grudge: &Command) -> Option<String> {
    let name = word.strip_prefix('-')?.trim_start_matches('-').split('=').next()?.replace('_', "-");

    // The options of a command with commands of its own may be those of one of these.
    if name.is_empty() || command.has_subcommands() {
        return None;
    }

    let own_name = command.get_name();
    let others: Vec<String> = grudge
        .get_subcommands()
        .filter(|other| !other.is_hide_set() && options(other).any(|option| option == name))
        .map(|other| format!("`{}`", other.get_name()))
        .collect();

    let advice = match nearest_option(&name, command) {
        _ if own_name == "test" && name == "sim" => format!("`{} sim` runs a test in simulation", program::name()),
        _ if own_name == "sim" && name == "real" => format!("`{} test` runs a test on real processes", program::name()),
        _ if name == "profile" => "the variable COMPOSE_PROFILES chooses the profiles of a Compose file".to_owned(),
        Some(nearest) => format!("did you mean `--{nearest}`?"),
        None if others.is_empty() => format!("`{} {own_name} --help` lists its options", program::name()),
        None => format!("it is an option of {}, and not of `{own_name}`", listed(&others)),
    };
    Some(format!("unexpected argument '{word}'; {advice}"))
}

fn nearest_option<'c>(name: &str, command: &'c Command) -> Option<&'c str> {
    let translated = OPTIONS_ELSEWHERE.iter().filter(|(theirs, _)| theirs.contains(&name)).flat_map(|(_, ours)| *ours);
    if let Some(option) = translated.filter_map(|ours| options(command).find(|option| option == ours)).next() {
        return Some(option);
    }

    // A single letter stands for an option that begins with it, and the usual ones come first.
    if name.len() == 1 {
        let usual = command.get_arguments().filter(|option| !option.is_hide_short_help_set());
        return usual.filter_map(Arg::get_long).find(|option| option.starts_with(name));
    }
    similar(name, options(command)).into_iter().min_by_key(|option| option.len().abs_diff(name.len()))
}

fn options(command: &Command) -> impl Iterator<Item = &str> {
    command.get_arguments().filter(|option| !option.is_hide_set()).filter_map(Arg::get_long)
}
