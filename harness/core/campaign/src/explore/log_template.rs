//! The template of a line in a log: the part that stays the same whenever the program writes that line.

/// The fewest letters of a template. Fewer would match lines of any kind.
const MIN_LETTERS: usize = 5;
/// The most bytes of a template. It stands in scripts and in the summary, which people read.
const MAX_LENGTH: usize = 80;
/// The beginnings of the message in a line of JSON or logfmt.
const MESSAGE_KEYS: [&str; 3] = ["\"msg\":\"", "\"message\":\"", "msg=\""];

/// Returns the longest run of words without a digit. It is a part of the line, so the trigger `log` can wait for it.
pub(crate) fn of(line: &str) -> Option<&str> {
    let message = MESSAGE_KEYS.iter().find_map(|key| line.split_once(key));
    let text = message.map_or(line, |(_, rest)| rest.split('"').next().unwrap_or(rest));

    let mut runs = Vec::new();
    let mut start = 0;
    let mut end = 0;
    for word in text.split_inclusive(char::is_whitespace) {
        if word.contains(|c: char| c.is_ascii_digit() || c == '\u{1b}') || is_name_of_logger(word) {
            runs.push(&text[start..end]);
            start = end + word.len();
        }
        end += word.len();
    }
    runs.push(&text[start..]);

    let letters = |run: &&str| run.chars().filter(|c| c.is_alphabetic()).count();
    let longest = runs.into_iter().max_by_key(letters).filter(|run| letters(run) >= MIN_LETTERS)?;

    let longest = longest.trim_start_matches(|c: char| !c.is_alphabetic());
    let cut = (0..=longest.len().min(MAX_LENGTH)).rfind(|end| longest.is_char_boundary(*end))?;
    Some(longest[..cut].trim_end_matches(|c: char| !c.is_alphabetic()))
}

/// Returns true for a word such as `org.example.Server:`. It would fill the template, and make all its messages one.
fn is_name_of_logger(word: &str) -> bool {
    word.trim_end().ends_with(':') && word.matches('.').count() >= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_numbers_are_no_part_of_a_template() {
        assert_eq!(of("2026-01-02T03:04:05Z n1 term 7 asks for votes"), Some("asks for votes"));
        assert_eq!(of("03:04:05,678 [myid:1] - INFO [main:Learner@77] - Got a snapshot, 0x1a"), Some("Got a snapshot"));
    }

    #[test]
    fn the_template_of_a_structured_line_is_in_its_message() {
        assert_eq!(
            of(r#"{"level":"info","ts":"2026","msg":"8e9e became leader at term 2"}"#),
            Some("became leader at term")
        );
    }

    #[test]
    fn a_line_without_words_has_no_template() {
        assert_eq!(of("1 2 ok 3"), None);
        assert_eq!(of(""), None);
    }

    #[test]
    fn a_long_template_is_cut_between_characters() {
        let line = format!("x{}", "é".repeat(100));
        assert!(of(&line).is_some_and(|template| template.len() <= MAX_LENGTH && line.contains(template)));
    }

    #[test]
    fn the_name_of_a_logger_is_no_part_of_a_template() {
        assert_eq!(of("03:04:05 INFO org.example.quorum.Learner: Getting a diff"), Some("Getting a diff"));
    }
}
