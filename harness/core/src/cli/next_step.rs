//! The last line of a command, which says what to do next. It goes to standard error, where no program reads it.

use std::path::Path;

use grudge_checkers::verdict::Verdict;
use grudge_reports::{Results, terminal};
use grudge_testbed::console::names::quoted;
use grudge_testbed::console::program;
use grudge_testbed::store;

/// Suggests a command with these arguments, for that purpose.
pub(super) fn suggest(purpose: &str, arguments: &str) {
    terminal::print_status(&terminal::escaped(&format!("Next, {purpose}: {} {arguments}\n", program::name())));
}

/// Returns a path as an argument of such a command.
pub(super) fn argument(path: &Path) -> String {
    quoted(&store::relative(path))
}

/// Suggests what follows a run. An `unknown` verdict has its own advice.
pub(super) fn after_run(results: &Results, folder: &store::RunFolder) {
    let has_faults = !results.faults.is_empty();
    match results.verdict {
        Verdict::Invalid { .. } => suggest("make the test smaller", &format!("shrink {}", argument(folder.path()))),
        Verdict::Valid if has_faults => {
            suggest("try many more combinations of faults", &format!("explore {}", argument(&folder.test())));
        }
        _ => {}
    }
}
