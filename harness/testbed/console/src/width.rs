//! Fits text to the width of the terminal. Text that goes only to files or pipes keeps its long lines, for `grep`.

use std::io;
use std::path::Path;

use terminal_size::{Width, terminal_size_of};
use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

/// A narrower terminal gets the lines of this one, since hardly a word would fit beside their indentation.
const MIN_COLUMNS: usize = 40;
/// The indentation that a continued line gets in addition.
const HANGING: &str = "  ";

/// Returns the width that `COLUMNS` names, or else that of the terminal, if there is one.
pub fn columns() -> Option<usize> {
    let named = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok()).filter(|columns| *columns > 0);

    // Output that goes through `tee` or `less` ends on the terminal of standard error.
    let size = terminal_size_of(io::stdout()).or_else(|| terminal_size_of(io::stderr()));
    let measured = size.map(|(Width(columns), _)| usize::from(columns));

    named.or(measured).map(|columns| columns.max(MIN_COLUMNS))
}

/// Breaks the lines of a text that are wider than the terminal.
pub fn fitted(text: &str) -> String {
    columns().map_or_else(|| text.to_owned(), |columns| wrapped(text, columns))
}

/// Breaks the lines of a text that are wider than so many columns. Colours take no room.
pub fn wrapped(text: &str, columns: usize) -> String {
    let lines: Vec<String> = text.split('\n').map(|line| wrapped_line(line.trim_end(), columns)).collect();
    lines.join("\n")
}

fn wrapped_line(line: &str, columns: usize) -> String {
    if display_width(line) <= columns {
        return line.to_owned();
    }

    let hanging = " ".repeat(hanging_indentation(line).min(columns / 2));

    // A path stays whole, so that it can be copied.
    let is_long_path = |word: &str| hanging.len() + display_width(word) > columns && Path::new(word).exists();
    let options = Options::new(columns)
        .subsequent_indent(&hanging)
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(!line.split(' ').any(is_long_path));

    // GitHub Actions would take a line that now begins with `::` for a command.
    textwrap::fill(line, options).replace(&format!("\n{hanging}::"), &format!("\n{hanging}\\::"))
}

/// Returns the column at which the rest of a line goes on: below its text if it is an item of a numbered list.
fn hanging_indentation(line: &str) -> usize {
    let text = line.trim_start_matches(' ');
    let after_number = text.trim_start_matches(|c: char| c.is_ascii_digit());

    match after_number.strip_prefix(". ") {
        Some(item) if after_number.len() < text.len() => line.len() - item.len(),
        _ => line.len() - text.len() + HANGING.len(),
    }
}

/// Formats a command after its label, as one line or as several that can still be pasted into a shell.
pub fn command(label: &str, command: &str) -> String {
    command_within(label, command, columns().unwrap_or(usize::MAX))
}

fn command_within(label: &str, command: &str, columns: usize) -> String {
    let whole = format!("{label}: {command}");
    if display_width(&whole) <= columns {
        return whole;
    }

    let indentation = " ".repeat(hanging_indentation(label));
    let room = columns.saturating_sub(indentation.len() + " \\".len());

    let mut lines: Vec<String> = Vec::new();
    for word in shell_words(command) {
        match lines.last_mut() {
            Some(line) if display_width(line) + 1 + display_width(word) <= room => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    format!("{label}:\n{indentation}{}", lines.join(&format!(" \\\n{indentation}")))
}

/// Splits a command at the spaces that are not between single quotes.
fn shell_words(command: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut is_escaped = false;

    command.split(move |c| {
        is_quoted ^= c == '\'' && !is_escaped;
        is_escaped = c == '\\' && !is_quoted && !is_escaped;
        c == ' ' && !is_quoted
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_goes_on_below_its_text() {
        assert_eq!(wrapped("  12. one two three four \nfive", 20), "  12. one two three\n      four\nfive");
    }

    #[test]
    fn a_long_value_is_broken_and_a_long_path_is_not() {
        assert_eq!(wrapped("[1/2,3,4,5,6]", 10), "[1/2,3,4\n  ,5,6]");
        assert_eq!(wrapped("report: /proc/self/status", 10), "report:\n  /proc/self/status");
    }

    #[test]
    fn no_break_makes_a_command_for_a_ci_server() {
        assert_eq!(wrapped("it has logged ::error::x", 16), "it has logged\n  \\::error::x");
    }

    #[test]
    fn a_long_command_is_continued_as_a_shell_expects() {
        let lines = command_within("Next", r"grudge shrink 'it'\''s a run' --real", 24);
        assert_eq!(lines, "Next:\n  grudge shrink \\\n  'it'\\''s a run' \\\n  --real");
    }
}
