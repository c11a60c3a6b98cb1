//! The line near the end of a command that says what to do next. It goes to standard error, where no program reads it.

use std::path::Path;

use grudge_campaign::series::SeriesResults;
use grudge_checkers::verdict::Verdict;
use grudge_reports::{Results, small_test, terminal};
use grudge_testbed::console::names::quoted;
use grudge_testbed::console::{program, width};
use grudge_testbed::store;

use super::spec_args::SpecArgs;

/// Suggests a command with these arguments, for that purpose.
pub(super) fn suggest(purpose: &str, arguments: &str) {
    let line = width::command(&format!("Next, {purpose}"), &format!("{} {arguments}", program::name()));
    terminal::print_status(&terminal::escaped(&format!("{line}\n")));
}

/// Suggests other options for the command that has just ended.
pub(super) fn suggest_option(purpose: &str, option: &str) {
    terminal::print_status(&format!("Next, {purpose}: repeat this command with {option}\n"));
}

/// Returns a path as an argument of such a command.
pub(super) fn argument(path: &Path) -> String {
    quoted(&store::relative(path))
}

/// Suggests what follows a run. An `unknown` verdict has its own advice. `test` has the arguments that have named it,
/// if it has just been made.
pub(super) fn after_run(test: Option<&SpecArgs>, results: &Results, folder: &store::RunFolder) {
    let has_faults = !results.faults.is_empty();
    match results.verdict {
        Verdict::Invalid { .. } if test.is_some_and(SpecArgs::is_small_test) => suggest_bug_report(folder.path()),
        Verdict::Invalid { .. } => after_failure(folder.path()),
        Verdict::Valid if has_faults => {
            // A search of the system itself varies more than the faults, and shares its corpus with later ones.
            let subject = test.and_then(SpecArgs::plain_system).map_or_else(|| argument(&folder.test()), quoted);
            suggest("try many more combinations of faults", &format!("explore {subject}"));
        }
        Verdict::Valid => suggest("choose faults for --faults", "list faults"),
        Verdict::Unknown { .. } => {}
    }
}

/// Suggests the first step that was not yet taken for the failed run in this folder.
pub(super) fn after_failure(run: &Path) {
    match run.join(small_test::FILE_NAME).exists() {
        true => suggest_bug_report(run),
        false => suggest("make the test smaller", &format!("shrink {}", argument(run))),
    }
}

pub(super) fn suggest_bug_report(run: &Path) {
    suggest("write a bug report", &format!("report {} --markdown", argument(run)));
}

pub(super) fn suggest_browsing(store: &Path) {
    suggest("look at the runs in a browser", &format!("serve --store {}", argument(store)));
}

/// Suggests what follows many seeds, if one has failed.
pub(super) fn after_series(results: &SeriesResults) {
    let mut failed = results.runs.iter().filter(|run| matches!(run.verdict, Verdict::Invalid { .. }));
    if let Some(folder) = failed.find_map(|run| run.folder.as_ref()) {
        after_failure(folder.path());
    }
}
