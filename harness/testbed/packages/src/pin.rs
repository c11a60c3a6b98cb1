//! The exact files of a package, so that it is the same on every machine and in every year.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::checksum::Checksum;

/// The pins of the museum's releases, by the description of their packages.
static BUNDLED: LazyLock<BTreeMap<String, Vec<Pin>>> =
    LazyLock::new(|| toml::from_str(include_str!("pins.toml")).expect("a test reads this file"));

/// One file of a package.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Pin {
    /// Its name in its registry. The module of each source says which form that has.
    pub(super) name: String,
    pub(super) sha256: Checksum,
    /// The name under which Debian's snapshots keep it. It locates the file, and proves nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sha1: Option<String>,
}

impl Pin {
    /// Returns the pins that come with grudge for the package with this description.
    pub(super) fn bundled(description: &str) -> &'static [Pin] {
        BUNDLED.get(description).map(Vec::as_slice).unwrap_or_default()
    }

    /// Checks its texts, which become parts of addresses, paths and the files of package clients.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let fits = |c: char| c.is_ascii_alphanumeric() || "-_.+~!=@/".contains(c);
        let is_part = |part: &str| !part.is_empty() && !part.starts_with(['-', '.']);
        if !self.name.chars().all(fits) || !self.name.split('/').all(is_part) {
            return Err("the `name` of a pin is one word, such as \"redis==5.2.1\", or a relative path without `..`");
        }

        match self.sha1.iter().all(|sha1| sha1.len() == 40 && sha1.chars().all(|c| c.is_ascii_hexdigit())) {
            true => Ok(()),
            false => Err("`sha1` is the 40 digits that sha1sum prints"),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns a pin whose checksum repeats one digit.
    pub(crate) fn pin(name: &str, digit: char) -> Pin {
        let sha256 = digit.to_string().repeat(64).try_into().expect("it is a digit");
        Pin { name: name.to_owned(), sha256, sha1: None }
    }

    #[test]
    fn all_bundled_pins_are_well_formed() {
        for pin in BUNDLED.values().flatten() {
            assert_eq!(pin.check(), Ok(()), "{}", pin.name);
        }
    }

    #[test]
    fn the_name_of_a_pin_cannot_be_an_option_or_leave_its_folder() {
        for name in ["", "-r", "/etc/x", "a/../../b", "a b", "a\n--index-url", "a#b", "http://a/b"] {
            assert!(pin(name, '0').check().is_err(), "{name}");
        }
    }
}
