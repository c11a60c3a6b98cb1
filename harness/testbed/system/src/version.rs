//! The names of releases, and their order.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The name of a release, such as `3.5.16`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct Version(String);

/// A part of a version. A word comes before the end, as `1.0rc1` does before `1.0`, and that before `1.0.1`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    Word(&'a str),
    End,
    Number(u64),
}

impl Version {
    /// Returns its text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Splits `etcd@3.5.1` into a system and a release. An `@` within a path is none.
    pub fn split_off(word: &str) -> (&str, Option<&str>) {
        match word.rsplit_once('@') {
            Some((system, release)) if !super::system_ref::is_plain_path(release) => (system, Some(release)),
            _ => (word, None),
        }
    }

    /// Returns true if a text has other numbers of versions, but not this one. Names such as `main` are never denied.
    pub fn is_denied_by(&self, text: &str) -> bool {
        let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
        let numbers = text.split(|c| !is_numeric(c)).map(|number| number.trim_matches('.'));
        let numbers: Vec<&str> = numbers.filter(|number| number.contains('.')).collect();

        // `12` stands for any `12.3`.
        let is_meant = |number: &&str| format!("{number}.").starts_with(&format!("{self}."));
        self.0.chars().all(is_numeric) && !numbers.is_empty() && !numbers.iter().any(is_meant)
    }

    fn parts(&self) -> Vec<Part<'_>> {
        let mut parts = Vec::new();
        for mut rest in self.0.split(|c: char| !c.is_ascii_alphanumeric()) {
            while let Some(first) = rest.chars().next() {
                let length = rest.find(|c: char| c.is_ascii_digit() != first.is_ascii_digit()).unwrap_or(rest.len());
                let (part, later) = rest.split_at(length);
                parts.push(part.parse().map_or(Part::Word(part), Part::Number));
                rest = later;
            }
        }

        parts.push(Part::End);
        parts
    }
}

impl Ord for Version {
    fn cmp(&self, other: &Version) -> Ordering {
        self.parts().cmp(&other.parts()).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Version) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for Version {
    type Err = String;

    /// Accepts only what is safe in paths and in the arguments of package clients.
    fn from_str(text: &str) -> Result<Version, String> {
        let fits = |c: char| c.is_ascii_alphanumeric() || "-_.+".contains(c);
        match text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(fits) && !text.contains("..") {
            true => Ok(Version(text.to_owned())),
            false => Err(format!("`{text}` is not the name of a release, such as 3.5.1")),
        }
    }
}

impl TryFrom<String> for Version {
    type Error = String;

    fn try_from(text: String) -> Result<Version, String> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> String {
        version.0
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> Version {
        text.parse().expect(text)
    }

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        let ordered = ["2.9", "2.10rc1", "2.10rc2", "2.10", "2.10.1", "10.0"].map(version);
        assert!(ordered.is_sorted_by(|earlier, later| earlier < later));
    }

    #[test]
    fn a_version_cannot_be_a_path_or_an_option() {
        for text in ["", "-x", "../1", "1/2", "1 2", "1..2", "1*"] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_release_is_split_off_a_name_or_a_path() {
        assert_eq!(Version::split_off("etcd@3.5.1"), ("etcd", Some("3.5.1")));
        assert_eq!(Version::split_off("me@work/kv.toml@2"), ("me@work/kv.toml", Some("2")));
        assert_eq!(Version::split_off("kv@2.toml"), ("kv@2.toml", None));
    }

    #[test]
    fn only_another_number_denies_a_version() {
        assert!(version("3.5.1").is_denied_by("etcd Version: 3.5.16"));
        assert!(!version("3.5.1").is_denied_by("etcd v3.5.1-rc, go1.16."));
        assert!(!version("12").is_denied_by("PostgreSQL 12.3"));
        assert!(!version("main").is_denied_by("kv 2.0"));
        assert!(!version("2.0").is_denied_by("kv, a development build"));
    }
}
