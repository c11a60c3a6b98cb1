//! The clients and events that a sentence of a checker mentions, for readers who know them by other names.
//!
//! A checker names a client as a history does, by its `process`. Programs that use this library rely on that word.

/// A phrase in a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mention {
    /// `process 3`, or `client 3` once the sentence is [reworded](as_clients).
    Process(u64),
    /// `event 7`
    Event(u64),
    /// `events 7 and 9`, the two of one operation.
    Events(u64, u64),
}

/// Replaces each phrase for which `name` has another. Keys and values in quotes stay as they are.
pub fn replace(sentence: &str, mut name: impl FnMut(Mention) -> Option<String>) -> String {
    let mut replaced = String::new();
    let mut rest = sentence;

    while let Some(first) = rest.chars().next() {
        // The name of an anomaly, such as `G-single-process`, is one word.
        let begins_word = !replaced.ends_with(|last: char| last.is_alphanumeric() || last == '-');
        let phrase = mention(rest).filter(|_| begins_word).and_then(|(mention, after)| Some((name(mention)?, after)));
        if let Some((phrase, after)) = phrase {
            replaced += &phrase;
            rest = after;
        } else {
            let (kept, after) = rest.split_at(quoted_length(rest).unwrap_or(first.len_utf8()));
            replaced += kept;
            rest = after;
        }
    }
    replaced
}

/// Turns `process 3` into `client 3`, for reports in which the nodes are processes, too.
#[must_use]
pub fn as_clients(sentence: &str) -> String {
    replace(sentence, |mention| match mention {
        Mention::Process(number) => Some(format!("client {number}")),
        Mention::Event(_) | Mention::Events(..) => None,
    })
}

/// Reads a phrase at the beginning of a text, and returns it with the rest.
fn mention(text: &str) -> Option<(Mention, &str)> {
    if let Some((first, rest)) = number_after("events ", text) {
        return number_after(" and ", rest).map(|(second, rest)| (Mention::Events(first, second), rest));
    }

    let event = number_after("event ", text).map(|(index, rest)| (Mention::Event(index), rest));
    let client = || number_after("client ", text).or_else(|| number_after("process ", text));
    event.or_else(|| client().map(|(number, rest)| (Mention::Process(number), rest)))
}

fn number_after<'t>(word: &str, text: &'t str) -> Option<(u64, &'t str)> {
    let text = text.strip_prefix(word)?;
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    Some((digits.parse().ok()?, rest))
}

/// Returns the length of the string of JSON, or of the text in backticks, with which a text begins.
fn quoted_length(text: &str) -> Option<usize> {
    let quote = text.bytes().next().filter(|first| b"\"`".contains(first))?;
    let mut is_escaped = false;
    let inside = text.bytes().skip(1).position(|byte| {
        let is_end = byte == quote && !is_escaped;
        is_escaped = byte == b'\\' && quote == b'"' && !is_escaped;
        is_end
    })?;
    Some(inside + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_look_like_mentions_stay() {
        let sentence = r#"client 12 read "a \" process 1" of `event 2` (events 3 and 4), then event 5"#;
        let replaced = replace(sentence, |mention| Some(format!("{mention:?}")));
        assert_eq!(replaced, r#"Process(12) read "a \" process 1" of `event 2` (Events(3, 4)), then Event(5)"#);
    }

    #[test]
    fn only_the_processes_of_a_history_become_clients() {
        let reworded = as_clients(r#"process 12 read "process 1" in one process (event 3)"#);
        assert_eq!(reworded, r#"client 12 read "process 1" in one process (event 3)"#);
    }

    #[test]
    fn the_count_of_an_anomaly_is_no_client() {
        assert_eq!(as_clients("anomalies: G-single-process 1"), "anomalies: G-single-process 1");
    }
}
