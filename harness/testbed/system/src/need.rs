//! Programs and files that a system requires.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use grudge_console::names::shortened;
use grudge_linux::programs::is_on_path;
use serde::{Deserialize, Serialize};

use super::{System, SystemError};

/// A program or a file without which a system cannot be started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Need {
    /// A name is searched for in `PATH`; a path must exist.
    pub file: PathBuf,
    /// The command that installs it.
    pub install: String,
}

impl Need {
    /// Returns true if it is installed.
    pub fn is_met(&self) -> bool {
        if self.file.components().count() > 1 {
            return self.file.exists();
        }

        is_on_path(&self.file)
    }
}

/// Time limit of the command that prints a version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

impl System {
    /// Returns the first line that its `version` prints, or describes its image; none if it has neither, or the command
    /// fails.
    pub async fn installed_version(&self) -> Option<String> {
        if self.image.is_some() || (self.has_images() && self.version.is_empty()) {
            return self.describe_images();
        }

        let line = self.outside_command(&self.version);
        let (program, arguments) = line.split_first()?;
        let mut command = tokio::process::Command::new(program);
        command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);

        let output = tokio::time::timeout(VERSION_TIMEOUT, command.output()).await.ok()?.ok()?;
        if !output.status.success() {
            return None;
        }

        // Some programs print their version to standard error.
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        let first_line = printed.trim().lines().next()?;
        Some(shortened(first_line, 200))
    }

    /// Checks that a version which its program has reported fits its release. If a package lacks the program, that of
    /// the machine is found instead.
    pub fn check_version(&self, printed: Option<&str>) -> Result<(), SystemError> {
        // A tag need not be the version of the program in the image.
        match self.release.as_ref().zip(printed).filter(|_| !self.has_images()) {
            Some((release, printed)) if release.is_denied_by(printed) => Err(self.unusable(format!(
                "release {release} was asked for, but the program reports `{printed}`: `path` in the release's `from` \
                 must name the folder of its programs"
            ))),
            _ => Ok(()),
        }
    }

    /// Returns its requirements that are not installed. A release brings all that it needs.
    pub fn missing(&self) -> impl Iterator<Item = &Need> {
        self.needs.iter().filter(|need| (self.release.is_none() || self.image.is_some()) && !need.is_met())
    }

    /// Checks that all its requirements are installed.
    ///
    /// # Errors
    /// Something is missing; the error says how to install it.
    pub fn installed(&self) -> Result<(), SystemError> {
        self.check_releases_installed()?;

        match self.missing().next() {
            None => Ok(()),
            Some(Need { file, install }) => {
                Err(SystemError::Missing { system: self.name.clone(), file: file.clone(), install: install.clone() })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::system;

    #[test]
    fn a_missing_file_is_named_with_its_install_command() {
        let table = [
            ("sh", true),
            ("/bin/sh", true),
            ("no-such-program", false),
            ("/no/such.jar", false),
            // A folder is no program.
            (".", false),
        ];

        for (file, installed) in table {
            let needs = system(&format!("needs = [{{ file = '{file}', install = 'make it' }}]")).installed();
            let sentence = format!("system `x` needs {file}, which is not installed; install it with: make it");
            assert_eq!(needs.map_err(|error| error.to_string()), if installed { Ok(()) } else { Err(sentence) });
        }
    }
}
