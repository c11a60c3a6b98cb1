//! A package as a system file writes it.

use serde::{Deserialize, Serialize};

use super::checksum::Checksum;
use super::{Archive, DebianPackages, Package, Pin, Source};

/// The keys of a package. Exactly one of them names its source.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, expecting = "a package, such as { conda = [\"etcd={release}\"] }")]
pub(super) struct PackageTable {
    #[serde(skip_serializing_if = "Option::is_none")]
    conda: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pypi: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    npm: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    debian: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    suite: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    archive: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sha256: Option<Checksum>,
    #[serde(skip_serializing_if = "Option::is_none")]
    folder: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    path: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pins: Vec<Pin>,
}

impl TryFrom<PackageTable> for Package {
    type Error = &'static str;

    fn try_from(table: PackageTable) -> Result<Package, Self::Error> {
        let PackageTable { conda, pypi, npm, debian, suite, mirror, archive, sha256, folder, path, pins } = table;
        if debian.is_none() && (suite.is_some() || mirror.is_some()) {
            return Err("`suite` and `mirror` can only be used with `debian`");
        }
        if archive.is_none() && sha256.is_some() {
            return Err("`sha256` can only be used with `archive`; the other sources have `pins`");
        }
        if !pins.is_empty() && (archive.is_some() || folder.is_some()) {
            return Err("`pins` can only be used with `conda`, `pypi`, `npm` and `debian`");
        }
        pins.iter().try_for_each(Pin::check)?;

        let lists = [&conda, &pypi, &npm, &debian];
        if lists.into_iter().flatten().flatten().chain(&mirror).chain(&archive).any(|text| has_secret(text)) {
            return Err("the address of a package is written to the files of a run: keep its password in ~/.netrc");
        }

        let source = match (conda, pypi, npm, debian, archive, folder) {
            (Some(names), None, None, None, None, None) => Source::Conda(checked(names)?),
            (None, Some(names), None, None, None, None) => Source::Pypi(checked(names)?),
            (None, None, Some(names), None, None, None) => Source::Npm(checked(names)?),
            (None, None, None, Some(names), None, None) => {
                let suite = suite.ok_or("`debian` needs a `suite`, such as \"trixie\"")?;
                Source::Debian(DebianPackages::new(checked(names)?, suite, mirror)?)
            }
            (None, None, None, None, Some(location), None) => Source::Archive(Archive::new(location, sha256)?),
            (None, None, None, None, None, Some(path)) => Source::Folder(path),
            _ => return Err("a package has exactly one of `conda`, `pypi`, `npm`, `debian`, `archive` and `folder`"),
        };
        Ok(Package { source, path, pins })
    }
}

impl From<Package> for PackageTable {
    fn from(Package { source, path, pins }: Package) -> PackageTable {
        let table = PackageTable { path, pins, ..PackageTable::default() };
        match source {
            Source::Conda(names) => PackageTable { conda: Some(names), ..table },
            Source::Pypi(names) => PackageTable { pypi: Some(names), ..table },
            Source::Npm(names) => PackageTable { npm: Some(names), ..table },
            Source::Debian(DebianPackages { names, suite, mirror }) => {
                PackageTable { debian: Some(names), suite: Some(suite), mirror, ..table }
            }
            Source::Archive(Archive { location, sha256 }) => {
                PackageTable { archive: Some(location), sha256: Some(sha256), ..table }
            }
            Source::Folder(path) => PackageTable { folder: Some(path), ..table },
        }
    }
}

/// Returns true if a text has an address with a password, or the placeholder of a secret.
fn has_secret(text: &str) -> bool {
    let authorities = text.split("://").skip(1).filter_map(|rest| rest.split('/').next());
    let mut logins = authorities.filter_map(|authority| Some(authority.rsplit_once('@')?.0));
    text.contains("{env:") || logins.any(|login| login.contains(':'))
}

/// Checks the names of packages. As an option of its client, a name could have it install somewhere else.
fn checked(names: Vec<String>) -> Result<Vec<String>, &'static str> {
    match !names.is_empty() && names.iter().all(|name| !name.is_empty() && !name.starts_with('-')) {
        true => Ok(names),
        false => Err("expected at least one name of a package, and no options"),
    }
}
