//! The SHA-256 of a file.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::cache;

/// The number of hexadecimal digits of a SHA-256.
const DIGITS: usize = 64;

/// A SHA-256, in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub(super) struct Checksum(String);

impl Checksum {
    fn of(file: &Path) -> io::Result<Checksum> {
        let mut reader = BufReader::new(File::open(file)?);
        let mut hasher = Sha256::new();
        loop {
            let piece = reader.fill_buf()?;
            if piece.is_empty() {
                return Ok(Checksum(cache::hexadecimal(&hasher.finalize())));
            }

            hasher.update(piece);
            let length = piece.len();
            reader.consume(length);
        }
    }

    /// Fails unless a file has this checksum.
    pub(super) fn verify(&self, file: &Path) -> Result<()> {
        let found = Checksum::of(file).with_context(|| format!("cannot read {}", file.display()))?;
        ensure!(found == *self, "its checksum is {found}, not {self}; nothing was unpacked");
        Ok(())
    }
}

impl TryFrom<String> for Checksum {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Checksum, Self::Error> {
        match text.len() == DIGITS && text.chars().all(|c| c.is_ascii_hexdigit()) {
            true => Ok(Checksum(text.to_ascii_lowercase())),
            false => Err("`sha256` is the 64 digits that sha256sum prints"),
        }
    }
}

impl From<Checksum> for String {
    fn from(checksum: Checksum) -> String {
        checksum.0
    }
}

impl fmt::Display for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
