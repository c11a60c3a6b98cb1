//! `grudge report`: shows an earlier run, search or suite from its folder, or writes a run as a bug report.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use grudge_campaign::explore::StoredSearch;
use grudge_campaign::suite::report::SuiteReport;
use grudge_campaign::suite::table;
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Budget, Lab};
use grudge_reports::bug_report::{self, Reproducer};
use grudge_reports::explanation::Tries;
use grudge_reports::{Results, first_line, terminal};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::listed;
use grudge_testbed::store::{self, RunFolder};

use super::{next_step, output, run_summary};

const EXAMPLES: &str = "\
Examples:
  grudge report store/zab-lock/latest
  grudge report store/zab-lock/latest --markdown --tries 5 --output bug.md
  grudge report store/explore-kv/latest

The exit code is that of the run, search or suite.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ReportArgs {
    /// The folder of a run, a search or a suite
    #[arg(value_parser = super::stored_path())]
    run: PathBuf,
    /// Print results.json instead of the summary
    #[arg(long)]
    json: bool,
    /// Print an invalid run as a bug report in Markdown, for a reader who does not know Grudge
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Write the bug report to this file
    #[arg(long, value_name = "FILE", requires = "markdown")]
    output: Option<PathBuf>,
    /// First run the bug report's test this many times, so that the report can say how often it fails
    #[arg(long, value_name = "N", requires = "markdown", value_parser = clap::value_parser!(u32).range(1..=1000))]
    tries: Option<u32>,
}

/// Prints the summary and rewrites the files of the report, or gives the bug report. The exit code is that of the run.
pub(super) fn run(args: &ReportArgs) -> Result<Exit, Failure> {
    if !store::is_run(&args.run) && store::is_search(&args.run) {
        return of_search(args);
    }
    if !store::is_run(&args.run) && store::is_suite(&args.run) {
        return of_suite(args);
    }

    let folder = RunFolder::open(&args.run).map_err(|error| Failure::BadArguments(format!("{error:#}")))?;
    if args.markdown {
        return write_bug_report(args, &folder);
    }

    let results = if can_rewrite(&folder.html()) { grudge_reports::rewrite(&folder)? } else { Results::read(&folder)? };
    match args.json {
        true => terminal::print(&results.to_json()?),
        false => run_summary::print(&results, &folder, "", || next_step::after_run(None, &results, &folder)),
    }
    Ok(Exit::from(&results.verdict))
}

/// Returns true if a page can be written. A folder of another user still has a summary.
fn can_rewrite(page: &Path) -> bool {
    let tried = store::try_writing(page);
    if let Err(error) = &tried {
        tracing::warn!("{} is not written again: {error}", page.display());
    }
    tried.is_ok()
}

fn of_search(args: &ReportArgs) -> Result<Exit, Failure> {
    let search = StoredSearch::read(&args.run)?;

    if args.markdown {
        let run = search
            .first_failure()
            .ok_or_else(|| Failure::BadArguments(format!("{} has found no defect to report", args.run.display())))?;
        return write_bug_report(args, &RunFolder::open(&run)?);
    }

    if can_rewrite(&search.page_file()) {
        search.write_page()?;
    }
    match args.json {
        true => terminal::print(&search.json),
        false => terminal::print(&(search.screen() + &search.verdict_line())),
    }
    Ok(search.exit())
}

fn of_suite(args: &ReportArgs) -> Result<Exit, Failure> {
    let suite = SuiteReport::read(&args.run)?;

    if args.markdown {
        let sentence = "is a suite, and a bug report is about one run; without --markdown, the failed ones are named";
        return Err(Failure::BadArguments(format!("{} {sentence}", args.run.display())));
    }

    match args.json {
        true => {
            terminal::print(&std::fs::read_to_string(args.run.join("suite.json")).context("cannot read suite.json")?)
        }
        false => terminal::print_fitted(&table::text(&suite, &args.run)),
    }
    Ok(suite.exit())
}

fn write_bug_report(args: &ReportArgs, folder: &RunFolder) -> Result<Exit, Failure> {
    let results = Results::read(folder)?;
    if !matches!(results.verdict, Verdict::Invalid { .. }) {
        let why = results.verdict.reason().map(|reason| format!(" ({})", first_line(reason))).unwrap_or_default();
        return Err(Failure::BadArguments(format!(
            "{} shows no defect to report: its verdict is {}{why}; without --markdown, its summary is printed",
            folder.path().display(),
            results.verdict.name()
        )));
    }

    if let Some(file) = &args.output {
        output::check(file, "choose another --output")?;
    }

    let reproducer = Reproducer::of(&results, folder.path())?;
    match args.tries {
        Some(_) if reproducer.is_simulated() => {
            terminal::print_status("no tries are needed: a simulation repeats itself\n")
        }
        Some(count) => measure(&reproducer, &results, folder, count)?,
        None => {}
    }

    let text = bug_report::of_stored(&results, folder)?;
    match &args.output {
        None => terminal::print(&text),
        Some(file) => {
            std::fs::write(file, text)
                .with_context(|| format!("cannot write {}: choose another --output", file.display()))?;
            terminal::print_status(&format!("written to {}\n", file.display()));
        }
    }

    advise(&reproducer);
    Ok(Exit::Invalid)
}

/// Runs the test of the report, and counts how often it fails as the run did.
fn measure(reproducer: &Reproducer, results: &Results, folder: &RunFolder, count: u32) -> Result<(), Failure> {
    output::check(&folder.html(), output::COPY_THE_RUN)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let store = folder.path().join("tries");
    let tests = std::iter::repeat_n(reproducer.test()?, count as usize);
    let mut runs = Lab::clusters(1, &store).with_log().collect(tests, Budget::UNLIMITED, |trial| trial.keep(&store))?;

    // A run that was cut short is no try.
    runs.pop_if(|run| interrupt::requested() && !matches!(run.results.verdict, Verdict::Invalid { .. }));

    let recorded = results.main_findings();
    let tries: Tries = runs.iter().map(|run| recorded.recur_in(&run.results.judgements)).collect();
    if tries.runs > 0 {
        reproducer.count(tries)?;
    }

    // The data of the nodes is by far the largest part of a run, and says nothing about the count.
    for data in runs.iter().flat_map(|run| run.folder.data_folders()) {
        let _ = std::fs::remove_dir_all(data);
    }

    // The page offers the same text.
    grudge_reports::rewrite(folder)?;
    Ok(())
}

/// Says on standard error what the report lacks.
fn advise(reproducer: &Reproducer) {
    let files = reproducer.files();
    if !files.is_empty() {
        let sentence = format!("its test needs {}: attach what the reader does not have\n", listed(&files));
        terminal::print_status(&terminal::escaped(&sentence));
    }

    if !reproducer.is_measured() {
        terminal::print_status(
            "its test was not repeated: add --tries 5 to say how often it fails, or shrink the run first\n",
        );
    }
}
