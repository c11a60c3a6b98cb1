//! Writes the output that a page shows anew.

use crate::support::shown_output::{Numbers, matches, without_digits};

/// The least similarity, from 0 to 1, of a printed line that replaces a shown one.
const MIN_SIMILARITY: f64 = 0.4;

/// Returns the shown lines as they are printed now. Numbers, the details below a result and the rows of a
/// counterexample may change. Any other change, such as another verdict, is an error with that line.
pub fn rewritten<'a>(shown: &'a str, output: &str) -> Result<String, &'a str> {
    let printed: Vec<&str> = output.lines().collect();
    let mut rest = &printed[..];
    let mut text = String::new();

    for line in shown.lines().filter(|line| !line.trim().is_empty() && !is_event(line)) {
        let same = rest.iter().position(|printed| matches(line, printed, Numbers::Exact));
        let at = same.or_else(|| successor(line, rest)).ok_or(line)?;
        text += &if same.is_some() { line.to_owned() } else { shortened_like(line, rest[at]) };
        text += "\n";
        rest = &rest[at + 1..];

        if line.trim_start().starts_with("index ") {
            text.extend(rest.iter().take_while(|row| is_event(row)).map(|row| format!("{}\n", row.trim_end())));
        }
    }
    Ok(text)
}

/// Returns the index of the printed line that has taken the place of a shown one.
fn successor(shown: &str, printed: &[&str]) -> Option<usize> {
    let with_other_numbers = printed.iter().position(|printed| matches(shown, printed, Numbers::Any));
    if with_other_numbers.is_some() || !shown.starts_with(' ') {
        return with_other_numbers;
    }

    let similarity = |printed: &str| {
        strsim::normalized_levenshtein(&without_digits(shown), &without_digits(&shortened_like(shown, printed)))
    };
    let details = printed.iter().enumerate().filter(|(_, line)| line.starts_with(' '));
    let similar = details.map(|(at, line)| (at, similarity(line))).filter(|(_, score)| *score >= MIN_SIMILARITY);

    // Of equally similar lines, the first is taken.
    similar.min_by(|one, other| other.1.total_cmp(&one.1)).map(|(at, _)| at)
}

/// Cuts a printed line after as many words as the shown one has before its last `…`.
fn shortened_like(shown: &str, printed: &str) -> String {
    let Some(kept) = shown.strip_suffix(" …") else { return printed.trim_end().to_owned() };
    let count = kept.split(' ').count();
    let words: Vec<&str> = printed.trim_end().split(' ').collect();
    if words.len() > count { words[..count].join(" ") + " …" } else { words.join(" ") }
}

/// Returns true for a row of the table of a counterexample.
fn is_event(line: &str) -> bool {
    line.strip_prefix("   ").is_some_and(|row| row.starts_with(|first: char| first.is_ascii_digit()))
}
