//! Patterns for the paths of a node's files.

use std::fmt;
use std::path::Path;

use glob::{MatchOptions, Pattern};
use serde::{Deserialize, Serialize};

/// The part of a name in which a file differs from its successors.
const NUMBER: &str = "{number}";
/// The beginning of the random names that libraries give to temporary files.
const TEMPORARY: &str = "tmp";
/// The fewest characters of a random id, and of a later group of a UUID.
const MIN_ID: usize = 6;
const UUID_GROUP: usize = 4;
/// A longer word with a digit in it counts as an id.
const MAX_NAME: usize = 15;

/// A pattern of the shell, in which `**` stands for any folders. It matches the end of a path, or a whole path if it
/// begins with `/`, `{data}/` or `{home}/`. In a name without other wildcards, [`NUMBER`] stands for a counter or an id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct FilePattern {
    text: String,
    compiled: Pattern,
}

impl FilePattern {
    /// Returns the pattern for all files.
    #[must_use]
    pub fn any() -> FilePattern {
        FilePattern::known("*")
    }

    /// Compiles a pattern that is known to be valid.
    pub fn known(text: &str) -> FilePattern {
        text.to_owned().try_into().expect("the pattern is valid")
    }

    /// Returns a pattern for a file and those like it: its folder and name, with [`NUMBER`] for what has digits.
    pub(super) fn text_for(path: &Path) -> String {
        let names: Vec<_> = path.iter().filter(|name| *name != "/").map(|name| name.to_string_lossy()).collect();
        let last: Vec<String> = names[names.len().saturating_sub(2)..].iter().map(|name| generalized(name)).collect();
        if last.is_empty() { "*".to_owned() } else { last.join("/") }
    }

    /// Returns true if it matches a path that is absolute, or relative to the node's folder.
    pub(super) fn matches(&self, path: &Path) -> bool {
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let has_its_root = match self.text.chars().next() {
            Some('/') => path.is_absolute(),
            Some('{') => path.is_relative(),
            _ => true,
        };

        // The compiled pattern has `*` for a number, which would also match the other files of its folder.
        let mut names = self.text.rsplit('/').zip(path.iter().rev()).filter(|(own, _)| own.contains(NUMBER));
        has_its_root
            && self.compiled.matches_path_with(path.strip_prefix("/").unwrap_or(path), options)
            && names.all(|(own, name)| has_numbers_of(own, &name.to_string_lossy()))
    }
}

/// Returns true if a name that fits the wildcards of `pattern` has a counter or an id for each [`NUMBER`].
fn has_numbers_of(pattern: &str, name: &str) -> bool {
    let example = pattern.replace(NUMBER, "0");
    generalized(name) == generalized(&example) || with_zero_counters(name) == with_zero_counters(&example)
}

/// Replaces each run of digits with one zero.
fn with_zero_counters(name: &str) -> Vec<u8> {
    let mut bytes: Vec<u8> = name.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).collect();
    bytes.dedup_by(|next, byte| *byte == b'0' && *next == b'0');
    bytes
}

/// Replaces the numbers in a name.
fn generalized(name: &str) -> String {
    let prefix = before_random_suffix(name);
    let parts: Vec<String> = prefix.unwrap_or(name).split('.').map(generalized_part).collect();
    parts.join(".") + prefix.map_or("", |_| NUMBER)
}

/// Returns what stands before the six letters or digits that mkstemp(3) puts at the end of a name, if it seems to have.
fn before_random_suffix(name: &str) -> Option<&str> {
    let (prefix, suffix) = name.split_at_checked(name.len().checked_sub("XXXXXX".len())?)?;
    let stem = prefix.strip_suffix(['.', '-', '_']).filter(|_| suffix.bytes().all(|it| it.is_ascii_alphanumeric()))?;

    let is_word = !suffix[1..].contains(char::is_uppercase) || !suffix.contains(char::is_lowercase);

    // The random part of a name from Python may have an underscore.
    let is_python = stem.starts_with(TEMPORARY) && prefix.ends_with('_');
    (!is_python && (!is_word || stem.ends_with(TEMPORARY))).then_some(prefix)
}

/// Replaces the numbers in a part of a name that has no dot.
fn generalized_part(part: &str) -> String {
    const SEPARATORS: [char; 2] = ['-', '_'];

    // Python's and Rust's temporary files have such names, often without any digit.
    if part.strip_prefix(TEMPORARY).is_some_and(|random| random.len() >= MIN_ID && !random.contains('-')) {
        return format!("{TEMPORARY}{NUMBER}");
    }

    let mut pattern = String::new();
    let mut follows_id = false;
    for piece in part.split_inclusive(SEPARATORS) {
        let word = piece.trim_end_matches(SEPARATORS);
        let continues_id = follows_id && word.len() >= UUID_GROUP && is_hexadecimal(word);
        let stem = if continues_id { Some("") } else { stem_before_number(word) };
        follows_id = stem == Some("");

        match stem {
            Some(stem) => pattern.extend([stem, NUMBER]),
            None => pattern.push_str(word),
        }
        pattern.push_str(&piece[word.len()..]);
    }
    pattern
}

/// Returns what stands before the counter or id with which a word ends, if it does.
fn stem_before_number(word: &str) -> Option<&str> {
    // A pattern cannot have these characters, so such a word counts as an id.
    if word.contains(['*', '?', '[', ']', '{', '}']) {
        return Some("");
    }

    let (stem, number) = word.split_at(word.find(|c: char| c.is_ascii_digit())?);
    if stem.is_empty() {
        return Some("");
    }
    if !is_hexadecimal(number) {
        return looks_random(word).then_some("");
    }

    // `db000017` has a counter, but `db3f09a1` is an id as a whole.
    let is_counter = stem.len() > 1 && number.chars().all(|c| c.is_ascii_digit());
    let is_id = !is_counter && word.len() >= MIN_ID && is_hexadecimal(word);
    Some(if is_id { "" } else { stem })
}

/// Returns true for a word with digits that is unlike a name such as `raft2state`.
fn looks_random(word: &str) -> bool {
    let runs_of_digits = with_zero_counters(word).iter().filter(|byte| **byte == b'0').count();
    let has_both_cases = word.contains(char::is_uppercase) && word.contains(char::is_lowercase);
    runs_of_digits > 1 || has_both_cases || word.len() > MAX_NAME
}

fn is_hexadecimal(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_hexdigit())
}

impl TryFrom<String> for FilePattern {
    type Error = String;

    fn try_from(text: String) -> Result<FilePattern, String> {
        let whole = match (text.strip_prefix("{data}/"), text.strip_prefix("{home}/").or(text.strip_prefix('/'))) {
            _ if text == "{data}" => "data".to_owned(),
            (Some(rest), _) => format!("data/{rest}"),
            (None, Some(rest)) => rest.to_owned(),
            (None, None) => format!("**/{text}"),
        };

        // At the end, `**` would match folders only.
        let whole = if whole.ends_with("**") { whole + "/*" } else { whole };
        let invalid = |why: &str| format!("`{text}` is not a pattern for files, such as `wal/*.log`: {why}");
        if whole.is_empty() || whole.ends_with('/') {
            return Err(invalid("it has no name of a file"));
        }

        let mut from_first_number = text.split('/').skip_while(|name| !name.contains(NUMBER));
        if from_first_number.any(|name| name == "**" || name.contains(NUMBER) && name.contains(['*', '?', '['])) {
            return Err(invalid("a name with `{number}` has no other wildcard, and no `**` follows it"));
        }

        let whole = whole.replace(NUMBER, "*");
        if whole.contains('{') {
            return Err(invalid("braces can only be `{number}`, or `{data}/` or `{home}/` at its beginning"));
        }

        let compiled = Pattern::new(&whole).map_err(|error| invalid(error.msg))?;
        Ok(FilePattern { text, compiled })
    }
}

impl From<FilePattern> for String {
    fn from(pattern: FilePattern) -> String {
        pattern.text
    }
}

impl fmt::Display for FilePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, path: &str) -> bool {
        FilePattern::known(pattern).matches(Path::new(path))
    }

    #[test]
    fn a_pattern_matches_the_end_of_a_path() {
        assert!(matches("db.tmp", "data/member/snap/db.tmp") && matches("db.tmp", "db.tmp"));
        assert!(matches("snap/*", "/var/lib/snap/1") && matches("snap/**", "data/snap/old/1"));
        assert!(!matches("snap/*", "data/snap/old/1") && !matches("db", "data/old-db"));
    }

    #[test]
    fn a_pattern_with_a_root_matches_whole_paths() {
        assert!(matches("{data}/*", "data/wal") && matches("{home}/*", "conf") && matches("/var/*", "/var/db"));
        assert!(!matches("{data}/wal", "data/data/wal") && !matches("/db", "/var/db"));
        assert!(!matches("{home}/**", "/var/db") && !matches("/data/wal", "data/wal") && matches("{data}", "data"));
    }

    #[test]
    fn the_pattern_for_a_file_matches_its_successors() {
        let text = FilePattern::text_for(Path::new("data/member/wal/000a-0001.wal"));
        assert_eq!(text, "wal/{number}-{number}.wal");
        assert!(matches(&text, "data/member/wal/000b-0fff.wal"));
        assert!(matches(&FilePattern::text_for(Path::new("/$G/{a}[1]")), "/$G/{a}[1]"));
    }

    #[test]
    fn the_pattern_for_a_file_matches_no_other_kind_of_file() {
        let names = ["data/mark7", "data/db1", "data/7", "data/log", "data/log.7", "data/my log", "data/raft2state"];
        for (own, other) in names.iter().flat_map(|own| names.map(|other| (*own, other))) {
            assert_eq!(matches(&FilePattern::text_for(Path::new(own)), other), own == other, "{own} and {other}");
        }
    }

    #[test]
    fn a_number_is_a_counter_or_an_id() {
        for name in ["wal7", "wal0017", "wal3fa0"] {
            assert!(matches("wal{number}", name), "{name}");
        }
        for name in ["0017", "3fa0", "db3f09a1", "01HZX3K9", "k3x9w2hq7zp4v"] {
            assert!(matches("{number}", name), "{name}");
        }
        assert!(matches("f{number}", "f000004") && matches("s3log{number}", "s3log4"));
        assert!(matches("tmp_a_{number}", "tmp_a_0017") && !matches("s3log{number}", "s4log4"));
    }

    #[test]
    fn files_with_random_names_have_one_pattern() {
        let pairs = [
            ["tmp03c2k6d6", "tmpab_cdefg"],
            [".tmpA9xQ2z", ".tmpQwErTy"],
            ["db.k3Xq9z", "db.Zp4vxq"],
            ["state.APbrth", "state.AjRSX4"],
            ["tmp-APbrth", "tmp-qwerty"],
            ["3f2a9c1e-ab12-4def-bcde-fa3456789abc.part", "c0ffee12-0000-4abc-9d1e-0123456789ab.part"],
        ];
        for [one, other] in pairs {
            let text = FilePattern::text_for(Path::new(one));
            assert_eq!(text, FilePattern::text_for(Path::new(other)));
            assert!(matches(&text, one) && matches(&text, other), "{text}");
        }
    }

    #[test]
    fn a_pattern_that_can_match_nothing_is_refused() {
        for text in ["", "wal/", "{id}.log", "a**b", "[a", "{number}*", "{number}/**"] {
            FilePattern::try_from(text.to_owned()).expect_err(text);
        }
    }
}
