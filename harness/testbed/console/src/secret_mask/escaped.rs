//! Finds a secret whose characters a program has escaped.
//!
//! Encoders agree on leaving ASCII letters and digits alone, and on little else. So each other character may stand in
//! any of its spellings, whatever those of its neighbours are.

use std::collections::BTreeSet;

use super::MIN_LENGTH;

/// Replaces `secret` by `placeholder` however it is escaped, and also its beginning before a `…`.
pub(super) fn replace(text: &str, secret: &str, placeholder: &str) -> String {
    // Most texts are ruled out by the first letters of the secret.
    let mut runs = secret.split(|c: char| !c.is_ascii_alphanumeric());
    if !text.contains(runs.find(|run| !run.is_empty()).unwrap_or_default()) {
        return text.to_owned();
    }

    let characters: Vec<Vec<String>> = secret.chars().map(spellings).collect();
    let mut masked = String::new();
    let mut rest = text;

    while let Some(next) = rest.chars().next() {
        let length = length_at_start(rest, &characters);
        match length {
            Some(_) => masked.push_str(placeholder),
            None => masked.push(next),
        }
        rest = &rest[length.unwrap_or(next.len_utf8())..];
    }
    masked
}

/// Returns the length of the secret with which `text` begins, given the spellings of each of its characters.
fn length_at_start(text: &str, characters: &[Vec<String>]) -> Option<usize> {
    if !characters.first()?.iter().any(|spelling| text.starts_with(spelling)) {
        return None;
    }

    // One spelling may be the beginning of another, as `&` is of `&amp;`, so several ends are possible.
    let mut ends = BTreeSet::from([0]);

    for (matched, spellings) in characters.iter().enumerate() {
        let pairs = || ends.iter().flat_map(|end| spellings.iter().map(move |spelling| (*end, spelling)));
        let further = pairs().filter(|(end, spelling)| text[*end..].starts_with(*spelling));
        let further: BTreeSet<usize> = further.map(|(end, spelling)| end + spelling.len()).collect();

        if further.is_empty() {
            let mut candidates = pairs().filter(|_| matched >= MIN_LENGTH);
            return candidates.find_map(|(end, spelling)| Some(end + length_before_cut(&text[end..], spelling)?));
        }
        ends = further;
    }
    ends.pop_last()
}

/// Returns how much of `spelling` stands at the start of `text`, if the text was cut off there.
fn length_before_cut(text: &str, spelling: &str) -> Option<usize> {
    let mut lengths = spelling.char_indices().map(|(length, _)| length);
    lengths.find(|length| text.strip_prefix(&spelling[..*length]).is_some_and(|rest| rest.starts_with('…')))
}

/// Returns the ways in which JSON, URLs, HTML and the string literals of common languages write a character.
fn spellings(c: char) -> Vec<String> {
    if c.is_ascii_alphanumeric() {
        return vec![c.to_string()];
    }

    let code = u32::from(c);
    let bytes: Vec<u32> = c.to_string().bytes().map(u32::from).collect();
    let units: Vec<u32> = c.encode_utf16(&mut [0; 2]).iter().map(|unit| u32::from(*unit)).collect();

    // A server may read the bytes of a header as Latin-1, each as a character.
    let as_latin1: String = bytes.iter().copied().filter_map(char::from_u32).collect();
    let mut all = vec![c.to_string(), as_latin1, format!("\\{c}"), c.escape_default().to_string()];
    all.extend([format!("&#{code};"), format!("&#{code:03};"), format!("&#x{code:x};"), format!("&#x{code:X};")]);

    let numbered = [("\\u", 4, &units), ("\\u", 4, &bytes), ("\\x", 2, &bytes), ("\\x", 2, &units), ("%", 2, &bytes)];
    for (prefix, digits, numbers) in numbered {
        all.push(numbers.iter().map(|number| format!("{prefix}{number:0digits$x}")).collect());
        all.push(numbers.iter().map(|number| format!("{prefix}{number:0digits$X}")).collect());
    }

    let named =
        [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;"), ('\'', "''"), (' ', "+")];
    all.extend(named.iter().filter(|(named, _)| *named == c).map(|(_, name)| (*name).to_owned()));

    // An escaped text may be quoted once more, as JSON in a field of a log is.
    let quoted: Vec<String> = all.iter().map(|spelling| spelling.replace('\\', "\\\\").replace('"', "\\\"")).collect();
    all.into_iter().chain(quoted).collect::<BTreeSet<_>>().into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "&sé/c ret😀<";

    #[test]
    fn a_secret_is_found_as_common_encoders_write_it() {
        for written in [
            r"&s\u00e9/c ret\ud83d\ude00<",
            r"\u0026sé/c ret😀\u003c",
            r"&s\u00E9\/c ret\uD83D\uDE00<",
            r"\\u0026sé/c ret😀\\u003c",
            r"&s\xc3\xa9/c ret\xf0\x9f\x98\x80<",
            r"&s\u00c3\u00a9/c ret😀<",
            "&amp;s&#233;&#x2F;c ret😀&lt;",
            "%26s%c3%a9%2Fc+ret%F0%9F%98%80%3C",
        ] {
            assert_eq!(replace(&format!("é {written}."), SECRET, "{env:A}"), "é {env:A}.", "{written}");
        }
    }

    #[test]
    fn a_secret_that_is_cut_within_an_escape_is_found() {
        assert_eq!(replace(r"is &s\u00e9/c ret\ud8… and", SECRET, "{env:A}"), "is {env:A}… and");
    }

    #[test]
    fn a_similar_text_stays() {
        for text in [r"&s\u00e8/c ret😀<", "&s…", "&sé/c ret"] {
            assert_eq!(replace(text, SECRET, "{env:A}"), text);
        }
    }
}
