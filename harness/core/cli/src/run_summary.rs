//! The end of a command that has made or opened one run.

use grudge_reports::{Results, terminal};
use grudge_testbed::console::logging;
use grudge_testbed::store::RunFolder;

/// Prints the summary of a run, with further lines about it. `suggest` names the next step.
pub(super) fn print(results: &Results, folder: &RunFolder, further_lines: &str, suggest: impl FnOnce()) {
    terminal::print(&match logging::wants_full_summary() {
        true => terminal::details(results, Some(folder.path())),
        false => terminal::screen(results, folder.path()),
    });
    terminal::print_fitted(further_lines);
    suggest();

    // The eye goes to the last line first.
    terminal::print(&terminal::verdict_line(&results.verdict));
}
