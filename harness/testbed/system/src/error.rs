//! Errors about systems under test.

use std::path::PathBuf;

use grudge_console::exit::Failure;
use grudge_console::names::counted;
use thiserror::Error;

/// An unknown or badly described system, or a request that it cannot fulfil.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum SystemError {
    /// Its description cannot be used for this test.
    #[error("system `{system}`: {cause}")]
    Unusable {
        /// The system's name.
        system: String,
        /// The reason, with advice.
        cause: String,
    },
    /// The system is unknown.
    #[error(
        "unknown system `{name}`{meant}; the built-in systems are {known}; for another one, give the \
         path of a file that describes it"
    )]
    Unknown {
        /// The requested name.
        name: String,
        /// A question that suggests a similar name, or an empty text.
        meant: String,
        /// All known names, separated by commas.
        known: String,
    },
    /// The file cannot be read.
    #[error("{file}: {cause}", file = file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The error of the operating system.
        cause: String,
    },
    /// The file does not describe a system.
    #[error("{file} does not describe a system: {cause}", file = file.display())]
    File {
        /// The file.
        file: PathBuf,
        /// The error, with its line.
        cause: String,
    },
    /// The system does not have this planted bug.
    #[error("system `{system}` has no bug `{bug}`{}", bugs(known))]
    Bug {
        /// The system.
        system: String,
        /// The requested bug.
        bug: String,
        /// All of its bugs, separated by commas.
        known: String,
    },
    /// The system cannot have so many nodes.
    #[error("system `{system}` has at most {limit}, not {nodes}", limit = counted(*most, "node"))]
    Nodes {
        /// The system.
        system: String,
        /// The largest possible number.
        most: usize,
        /// The requested number.
        nodes: usize,
    },
    /// The description uses an environment variable that is not set.
    #[error(
        "system `{system}` uses `{variable}`, and that environment variable is not set: set it and run this \
         again (a run's test.toml names secrets like this instead of holding them)"
    )]
    Variable {
        /// The system.
        system: String,
        /// The placeholder that names it.
        variable: String,
    },
    /// A required program or file is not installed.
    #[error(
        "system `{system}` needs {file}, which is not installed; install it with: {install}",
        file = file.display()
    )]
    Missing {
        /// The system.
        system: String,
        /// The missing program or file.
        file: PathBuf,
        /// The command that installs it.
        install: String,
    },
}

/// Returns the end of a sentence that names a system's planted bugs.
fn bugs(known: &str) -> String {
    if known.is_empty() {
        "; only replicas have planted bugs: the built-in ones, and those that you add in Rust".to_owned()
    } else {
        format!("; its bugs are {known}")
    }
}

impl From<SystemError> for Failure {
    /// Classifies the error: a missing program is a failure of the machine, not of the arguments.
    fn from(error: SystemError) -> Failure {
        match error {
            SystemError::Missing { .. } => Failure::Harness(error.into()),
            _ => Failure::BadArguments(error.to_string()),
        }
    }
}
