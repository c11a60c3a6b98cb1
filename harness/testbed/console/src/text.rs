//! Text from a system under test or a file, made safe for a terminal, a page or the log of a CI server.

/// Escapes control characters, which could command a terminal, those that change the direction of writing, which could
/// hide text, and the commands that GitHub Actions takes from the output of a step.
pub fn escaped(text: &str) -> String {
    let changes_direction =
        |c| matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');

    let mut safe = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let begins_line = || text[..at].chars().rev().find(|c| *c == '\n' || !c.is_whitespace()) == Some('\n');
        let is_first = || text[..at].trim_start().is_empty();
        if text[at..].starts_with("::") && (begins_line() || is_first()) || c == '[' && text[..at].ends_with("##") {
            safe.push('\\');
        }

        if (c.is_control() && c != '\n') || changes_direction(c) || matches!(c, '\u{fffe}' | '\u{ffff}') {
            safe.extend(c.escape_default());
        } else {
            safe.push(c);
        }
    }

    safe
}

/// Removes the colours of a log line, and escapes the rest like [`escaped`].
pub fn plain(text: &str) -> String {
    let mut pieces = text.split("\u{1b}[");
    let mut uncoloured = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match piece.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').strip_prefix('m') {
            Some(rest) => uncoloured.push_str(rest),
            None => uncoloured.extend(["\u{1b}[", piece]),
        }
    }
    escaped(&uncoloured.replace('\t', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(escaped("key \u{1b}[31m\nred"), "key \\u{1b}[31m\nred");
        assert_eq!(escaped("a\u{202e}b"), "a\\u{202e}b", "it would show what follows from right to left");
    }

    #[test]
    fn a_log_line_is_no_command_for_a_ci_server() {
        assert_eq!(escaped("a::b\n  ::error::x ##[error]"), "a::b\n  \\::error::x ##\\[error]");
    }

    #[test]
    fn colours_are_removed_and_other_codes_shown() {
        assert_eq!(plain("\u{1b}[1;31mred\u{1b}[0m \u{1b}[2J"), "red \\u{1b}[2J");
    }
}
