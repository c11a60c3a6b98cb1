//! The layout of the help: commands stand in groups, and `-h` has only the usual options.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// Commands that serve one purpose.
pub struct CommandGroup {
    /// The purpose.
    pub title: &'static str,
    /// The names of the commands, in the order in which they are usually needed.
    pub commands: &'static [&'static str],
}

/// The groups of all commands that are not hidden.
pub const GROUPS: [CommandGroup; 6] = [
    CommandGroup { title: "Set up", commands: &["doctor", "init", "try", "up", "list", "show", "install"] },
    CommandGroup { title: "Find defects", commands: &["test", "sim", "explore", "suite", "maelstrom"] },
    CommandGroup {
        title: "Understand a failure",
        commands: &["report", "replay", "shrink", "explain", "debug", "bisect"],
    },
    CommandGroup { title: "Check a history", commands: &["check", "history", "plot"] },
    CommandGroup { title: "Look at runs", commands: &["serve", "export", "prune"] },
    CommandGroup { title: "Other", commands: &["node", "completions"] },
];

/// The width of the column with the names of commands.
const NAME_WIDTH: usize = 12;

/// Returns the options that `-h` shows, for a command that has too many to show them all.
fn usual_options(command: &str) -> Option<&'static [&'static str]> {
    Some(match command {
        "test" => &["workload", "faults", "nodes", "time", "rate", "concurrency", "seed", "seeds"],
        "sim" => &["workload", "faults", "nodes", "time", "rate", "seed", "seeds", "shrink"],
        "explore" => &["budget", "until-failure", "real", "workload", "faults", "nodes", "known", "seed"],
        "bisect" => &["releases", "finding", "tries", "jobs"],
        "check" => {
            &["model", "initial", "unknown-initial", "mapping", "preset", "clock-skew", "budget", "draw", "json"]
        }
        _ => return None,
    })
}

/// Gives the definition of the command line this layout.
pub(super) fn arrange(grudge: Command) -> Command {
    let heading = *grudge.get_styles().get_header();
    let literal = *grudge.get_styles().get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();

    for CommandGroup { title, commands } in GROUPS {
        let _ = writeln!(template, "\n{heading}{title}:{heading:#}");
        for name in commands {
            let about = grudge.find_subcommand(name).and_then(Command::get_about).expect("each command has a summary");
            let _ = writeln!(template, "  {literal}{name:NAME_WIDTH$}{literal:#} {about}");
        }
    }

    let _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    grudge.help_template(template).mut_subcommands(shorten)
}

fn shorten(command: Command) -> Command {
    let Some(usual) = usual_options(command.get_name()) else { return command };
    let hide_if_rare = |option: Arg| {
        let is_rare = option.get_long().is_some_and(|name| !usual.contains(&name));
        option.hide_short_help(is_rare)
    };

    let examples = command.get_after_help().cloned().unwrap_or_default();
    let short_end = format!("{examples}\n\nThese are the usual options; `--help` shows all of them.");
    let long_end = command.get_after_long_help().cloned().unwrap_or(examples);
    command.mut_args(hide_if_rare).after_help(short_end).after_long_help(long_end)
}
