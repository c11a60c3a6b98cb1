//! Replaces known secrets by their placeholders wherever they stand in a text.

mod escaped;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Shorter values are left alone: they protect nothing, and would match all over a text.
const MIN_LENGTH: usize = 4;

/// Secrets with their placeholders.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretMask(Vec<MaskedText>);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct MaskedText {
    secret: String,
    placeholder: String,
}

impl fmt::Debug for SecretMask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.iter().map(|masked| &masked.placeholder)).finish()
    }
}

impl SecretMask {
    /// Lets `placeholder` stand for `secret`.
    pub fn add(&mut self, secret: &str, placeholder: &str) {
        // A log may have it as a string of JSON, and an answer is shown with single spaces.
        let json = serde_json::Value::from(secret).to_string();
        let spaced = secret.split_whitespace().collect::<Vec<_>>().join(" ");

        for form in BTreeSet::from([secret, &json[1..json.len() - 1], &spaced]) {
            if form.len() >= MIN_LENGTH {
                self.0.push(MaskedText { secret: form.to_owned(), placeholder: placeholder.to_owned() });
            }
        }

        // One secret may contain another, so the longest is replaced first.
        self.0.sort_by_key(|masked| Reverse(masked.secret.len()));
    }

    /// Returns true if there is no secret to mask.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Masks what a node has printed. Wherever that has `…`, it may have been cut within a secret.
    pub fn apply(&self, text: &str) -> String {
        let text = self.0.iter().fold(text.to_owned(), |text, masked| masked.replace(&text));
        text.split_inclusive('…').map(|part| self.mask_cut(part).unwrap_or_else(|| part.to_owned())).collect()
    }

    fn mask_cut(&self, part: &str) -> Option<String> {
        let kept = part.strip_suffix('…')?;
        self.0.iter().find_map(|masked| masked.replace_beginning(kept))
    }

    /// Masks a text of a system file, and leaves its placeholders whole: a password may be `data`.
    pub fn apply_to_template(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, masked| masked.replace_outside_placeholders(&text))
    }
}

impl MaskedText {
    fn replace(&self, text: &str) -> String {
        // No encoder changes ASCII letters and digits.
        match self.secret.chars().all(|c| c.is_ascii_alphanumeric()) {
            true => text.replace(&self.secret, &self.placeholder),
            false => escaped::replace(text, &self.secret, &self.placeholder),
        }
    }

    /// Masks the beginning of the secret at the end of a text that was cut, if it is there.
    fn replace_beginning(&self, text: &str) -> Option<String> {
        let mut beginnings = (MIN_LENGTH..self.secret.len()).rev().filter_map(|length| self.secret.get(..length));
        let before = beginnings.find_map(|beginning| text.strip_suffix(beginning))?;
        Some(format!("{before}{}…", self.placeholder))
    }

    fn replace_outside_placeholders(&self, text: &str) -> String {
        let is_in_name = |c: char| c.is_ascii_alphanumeric() || "-_:".contains(c);
        let mut masked = String::new();
        let mut copied = 0;

        for (at, secret) in text.match_indices(&self.secret) {
            let end = at + secret.len();
            let is_in_placeholder = secret.chars().all(is_in_name)
                && text[..at].trim_end_matches(is_in_name).ends_with('{')
                && text[end..].trim_start_matches(is_in_name).starts_with('}');

            if !is_in_placeholder {
                masked.push_str(&text[copied..at]);
                masked.push_str(&self.placeholder);
                copied = end;
            }
        }

        masked + &text[copied..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(secrets: &[(&str, &str)]) -> SecretMask {
        let mut mask = SecretMask::default();
        secrets.iter().for_each(|(secret, placeholder)| mask.add(secret, placeholder));
        mask
    }

    #[test]
    fn a_secret_is_masked_when_escaped_respaced_or_cut() {
        let mask = mask(&[("hunter\"  two", "{env:A}")]);
        assert_eq!(mask.apply(r#"hunter\"  two, hunter" two, hunte…"#), "{env:A}, {env:A}, {env:A}…");
    }

    #[test]
    fn a_cut_secret_is_masked_inside_a_sentence() {
        let mask = mask(&[("hunter2-more", "{env:A}")]);
        assert_eq!(mask.apply("n1 said `hunter2…` twice"), "n1 said `{env:A}…` twice");
    }

    #[test]
    fn no_part_of_a_longer_secret_is_left() {
        let mask = mask(&[("hunter", "{env:A}"), ("hunter2-more", "{env:B}")]);
        assert_eq!(mask.apply("hunter2-more, hunter"), "{env:B}, {env:A}");
    }

    #[test]
    fn short_values_stay() {
        assert_eq!(mask(&[("1", "{env:A}"), ("", "{env:B}")]).apply("n1"), "n1");
    }

    #[test]
    fn placeholders_of_a_template_stay_whole() {
        assert_eq!(mask(&[("data", "{env:A}")]).apply_to_template("{data} -pdata"), "{data} -p{env:A}");
    }
}
