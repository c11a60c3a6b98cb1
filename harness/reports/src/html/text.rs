//! Sentences and quoted lines as markup.

use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use maud::{Markup, html};

use crate::lead_up::shown_line;

/// A longer reason is cut.
const MAX_REASON_CHARS: usize = 10_000;
/// The beginning of a line that a reason quotes from a log.
const QUOTED: &str = "    ";

/// Renders a sentence, in which what stands between two backticks is code.
pub fn sentence(text: &str) -> Markup {
    let text = plain(text);
    let pieces: Vec<&str> = text.split('`').collect();
    html! {
        @for (at, piece) in pieces.iter().enumerate() {
            @if at % 2 == 0 { (piece) } @else if at + 1 < pieces.len() { code { (piece) } } @else { "`" (piece) }
        }
    }
}

/// Renders the reason of a verdict. The lines that it quotes from a log, such as a stack trace, get a fixed font.
pub(super) fn reason(text: &str) -> Markup {
    let text = shortened(text, MAX_REASON_CHARS);
    let lines: Vec<&str> = text.lines().collect();
    html! {
        @for part in lines.chunk_by(|one, other| one.starts_with(QUOTED) == other.starts_with(QUOTED)) {
            @if part[0].starts_with(QUOTED) {
                pre.quoted { @for line in part { (shown_line(&line[QUOTED.len()..])) "\n" } }
            } @else {
                p.reason { (sentence(&part.join("\n"))) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pair_of_backticks_is_code_and_a_single_one_is_text() {
        assert_eq!(sentence("at `<b>`, it`s").into_string(), "at <code>&lt;b&gt;</code>, it`s");
    }
}
