//! Programs and files that a system requires.

use std::path::PathBuf;

use grudge_linux::programs::is_on_path;
use serde::{Deserialize, Serialize};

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
            let needs = system(&format!("needs = [{{ file = '{file}', install = 'make it' }}]")).installation().check();
            let sentence = format!("system `x` needs {file}, which is not installed; install it with: make it");
            assert_eq!(needs.map_err(|error| error.to_string()), if installed { Ok(()) } else { Err(sentence) });
        }
    }
}
