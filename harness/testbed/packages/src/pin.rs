//! The exact files of a package, so that it is the same on every machine and in every year.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::Processor;
use super::checksum::Checksum;

/// The pins of the museum's releases for this machine.
static BUNDLED: LazyLock<BTreeMap<String, Vec<Pin>>> = LazyLock::new(|| bundled_for(Processor::THIS));

/// Returns the pins of the museum's releases for a processor, by the description of their packages.
fn bundled_for(processor: Processor) -> BTreeMap<String, Vec<Pin>> {
    let of_processor = match processor {
        Processor::X86_64 => include_str!("pins/x86_64.toml"),
        Processor::Aarch64 => include_str!("pins/aarch64.toml"),
    };
    toml::from_str(&[include_str!("pins/any.toml"), of_processor].concat()).expect("a test reads these files")
}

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
    fn all_bundled_pins_are_well_formed_and_for_their_processor() {
        let foreign_files =
            [(Processor::X86_64, ["linux-aarch64/", "_arm64.deb"]), (Processor::Aarch64, ["linux-64/", "_amd64.deb"])];

        for (processor, foreign) in foreign_files {
            for pin in bundled_for(processor).values().flatten() {
                assert_eq!(pin.check(), Ok(()), "{}", pin.name);
                assert!(!foreign.iter().any(|part| pin.name.contains(part)), "{} is not for {processor}", pin.name);
            }
        }
    }

    #[test]
    fn the_name_of_a_pin_cannot_be_an_option_or_leave_its_folder() {
        for name in ["", "-r", "/etc/x", "a/../../b", "a b", "a\n--index-url", "a#b", "http://a/b"] {
            assert!(pin(name, '0').check().is_err(), "{name}");
        }
    }
}
