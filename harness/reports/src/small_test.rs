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
        let (failed, rest) = comment(text, FAILED_IN)?.split_once(" of ")?;
        let runs = rest.split(' ').next()?;

        Some(Evidence {
            tries: Tries { failed: failed.parse().ok()?, runs: runs.parse().ok()? },
            is_simulated: is_simulated(text),
            is_overstated: rest.contains(CHOSEN_BY_THEM),
        })
    }
}

/// Returns true if the file with this text says that it has failed in simulation.
pub fn is_simulated(text: &str) -> bool {
    comment(text, RUN_IT).is_some_and(|command| command.contains(" sim "))
}

/// Returns true if it says that those were simulated programs.
pub fn is_of_programs(text: &str) -> bool {
    comment(text, RUN_IT).is_some_and(|command| command.contains(" --programs "))
}

/// Returns the rest of the first comment that begins like this.
fn comment<'t>(text: &'t str, opening: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.strip_prefix("# ")?.strip_prefix(opening))
}
