//! Markdown in which foreign text stays text.
//!
//! Such text goes into code spans and blocks. Backslashes would not do: a tracker makes mentions of `@name` and links of
//! `#7` after it has read them.

use grudge_testbed::console::text::plain;

/// Characters that have no meaning inside a line of Markdown, beside letters and digits.
const HARMLESS: &str = ".,;:()'\"-/%+=?→…";

/// Formats text as a code span.
pub fn code(text: &str) -> String {
    let text = plain(&text.replace('\n', " "));
    let ticks = "`".repeat(longest_ticks(&text) + 1);
    let space = if text.is_empty() || text.starts_with('`') || text.ends_with('`') { " " } else { "" };
    format!("{ticks}{space}{text}{space}{ticks}")
}

/// Formats lines as a code block that none of them can end.
pub fn fenced(language: &str, text: &str) -> String {
    let fence = "`".repeat(longest_ticks(text).max(2) + 1);
    format!("{fence}{language}\n{}\n{fence}", text.trim_end_matches('\n'))
}

/// Puts blocks below a title of our own, at which a reader can open them.
pub(super) fn folded(title: &str, blocks: &str) -> String {
    format!("<details><summary>{title}</summary>\n\n{blocks}\n\n</details>")
}

/// Formats a sentence that quotes foreign text, as a part of one line. What stands between backticks stays code, and each
/// other word that could be markup becomes code.
pub fn prose(text: &str) -> String {
    let text = plain(&text.replace('\n', " "));
    words(&text).into_iter().map(word).collect::<Vec<_>>().join(" ")
}

/// Splits text at the spaces that are not between two backticks or in brackets.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    let mut depth = 0_usize;

    for (at, c) in text.char_indices() {
        match c {
            '`' => is_quoted = !is_quoted && text[at + 1..].contains('`'),
            '[' | '{' if !is_quoted && text[at..].contains([']', '}']) => depth += 1,
            ']' | '}' if !is_quoted => depth = depth.saturating_sub(1),
            ' ' if !is_quoted && depth == 0 => {
                words.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }

    words.push(&text[start..]);
    words.retain(|word| !word.is_empty());
    words
}

fn word(word: &str) -> String {
    let is_harmless = |text: &str| {
        let is_address = text.contains("://") || text.to_lowercase().contains("www.");
        !is_address && text.chars().all(|c| c.is_alphanumeric() || HARMLESS.contains(c))
    };

    match word.split('`').collect::<Vec<_>>()[..] {
        [text] if is_harmless(text) => word.to_owned(),
        [before, quoted, after] if is_harmless(before) && is_harmless(after) => {
            format!("{before}{}{after}", code(quoted))
        }
        _ => {
            let text = word.trim_end_matches([',', ';', ':', '.']);
            format!("{}{}", code(text), &word[text.len()..])
        }
    }
}

fn longest_ticks(text: &str) -> usize {
    text.split(|c| c != '`').map(str::len).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

    use super::*;

    #[test]
    fn only_words_that_could_be_markup_become_code() {
        assert_eq!(prose("n1 read [1 2] of `a b`, said @all: <b>"), "n1 read `[1 2]` of `a b`, said `@all`: `<b>`");
    }

    proptest! {
        #[test]
        fn any_sentence_stays_one_paragraph_of_text_and_code(text in "[a `*_<>&#|~!$@()\\[\\]\\\\\n\r:./-]{0,30}") {
            let line = format!("Said {}", prose(&text));
            for event in Parser::new_ext(&line, Options::all() - Options::ENABLE_SMART_PUNCTUATION) {
                let is_text = match &event {
                    Event::Text(text) => !text.contains(['@', '#', '`']),
                    other => matches!(other, Event::Code(_) | Event::Start(Tag::Paragraph) | Event::End(TagEnd::Paragraph)),
                };
                prop_assert!(is_text, "{event:?} in {line}");
            }
        }
    }
}
