//! The file of a small test: its name, and the comments that the bug report reads back.

use super::explanation::Tries;

/// Its name in the folder of the run from which it was made.
pub const FILE_NAME: &str = "small.toml";

/// The beginning of the comment that says how often the test has failed.
pub const FAILED_IN: &str = "failed in ";
/// Stands in that comment if the test was chosen by these runs.
pub const CHOSEN_BY_THEM: &str = "by which it was chosen";
/// The beginning of the comment with the command that runs the test.
pub const RUN_IT: &str = "run it: ";

/// What the file of a small test says about its runs.
#[derive(Debug, PartialEq, Eq)]
pub struct Evidence {
    pub tries: Tries,
    pub is_simulated: bool,
    /// Set if the test was chosen by those runs, which then overstate how often it fails.
    pub is_overstated: bool,
}

impl Evidence {
    /// Reads it from the text of the file. Earlier releases have written none.
    pub fn read(text: &str) -> Option<Evidence> {
        let comment = |opening: &str| text.lines().find_map(|line| line.strip_prefix("# ")?.strip_prefix(opening));

        let (failed, rest) = comment(FAILED_IN)?.split_once(" of ")?;
        let runs = rest.split(' ').next()?;

        Some(Evidence {
            tries: Tries { failed: failed.parse().ok()?, runs: runs.parse().ok()? },
            is_simulated: comment(RUN_IT)?.contains(" sim "),
            is_overstated: rest.contains(CHOSEN_BY_THEM),
        })
    }
}
