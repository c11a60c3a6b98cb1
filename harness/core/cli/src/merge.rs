//! `grudge suite merge`, and the output that it shares with `grudge suite`.

use std::path::{Path, PathBuf};

use clap::Args;
use grudge_campaign::suite::changes::Changes;
use grudge_campaign::suite::outcome::TestStatus;
use grudge_campaign::suite::report::{self, SuiteReport};
use grudge_campaign::suite::{markdown, merge, table};
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::listed;
use grudge_testbed::store;
use jiff::Timestamp;

use super::{heading, next_step, output};

const AFTER_HELP: &str = "\
Example:
  grudge suite merge store --seed 7 --against store

Each suite gets a report. The exit code is that of all their tests, and 2 if only a shard is missing.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct MergeArgs {
    /// Folders below which the shards have written their suite.json
    #[arg(required = true, value_name = "DIR", value_parser = super::stored_path())]
    shards: Vec<PathBuf>,
    /// The seed of the night [default: that of the newest shard]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Merge only the suite of this name [default: all]
    #[arg(long, value_name = "NAME")]
    suite: Option<String>,
    #[command(flatten)]
    output: SuiteOutput,
}

#[derive(Debug, Args)]
pub(super) struct SuiteOutput {
    /// List the tests that are new, fixed, still failing or slower since an earlier night: its suite.json, or a store
    #[arg(long, value_name = "PATH", help_heading = heading::OUTPUT, value_parser = super::stored_path())]
    against: Option<PathBuf>,
    /// Append a summary in Markdown to this file, such as $GITHUB_STEP_SUMMARY
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub summary: Option<PathBuf>,
    /// Write the suite's folder below this directory
    #[arg(long, value_name = "DIR", default_value = "store", help_heading = heading::OUTPUT)]
    pub store: PathBuf,
    /// Print suite.json instead of the table
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

pub(super) fn run(args: &MergeArgs) -> Result<Exit, Failure> {
    let mut shards = merge::find(&args.shards)?;
    shards.retain(|(_, report)| args.seed.is_none_or(|seed| seed == report.seed));
    shards.retain(|(_, report)| args.suite.as_ref().is_none_or(|suite| *suite == report.suite));

    if shards.iter().all(|(_, report)| report.shard.is_none()) {
        let sentence = "no finished shard of that night was found: name the --store of `grudge suite --shard`";
        return Err(Failure::BadArguments(sentence.to_owned()));
    }

    let reports = merge::each_suite(shards);
    if args.output.json && reports.len() > 1 {
        let names: Vec<&str> = reports.iter().map(|report| report.suite.as_str()).collect();
        let sentence = format!("--json prints one report, and there are {}: choose with --suite", listed(&names));
        return Err(Failure::BadArguments(sentence));
    }

    let mut statuses = Vec::new();
    for mut report in reports {
        let earlier = args.output.earlier(&report.suite, Some(report.seed))?;
        let folder = report::folder(&args.output.store, &report.suite, Timestamp::now())?;

        // The runs stay in the folders of their shards, and the merged report points there.
        for run in report.tests.iter_mut().flat_map(|row| &mut row.run) {
            *run = store::path_from(&folder, run);
        }

        args.output.write(&mut report, earlier, &folder)?;
        statuses.extend(report.statuses());
    }
    Ok(TestStatus::exit(&statuses))
}

impl SuiteOutput {
    /// Reads the last night of `--against`. In a store, the other shards of this night are passed over by their seed.
    pub(super) fn earlier(&self, suite: &str, seed_of_shards: Option<u64>) -> Result<Option<SuiteReport>, Failure> {
        let Some(path) = &self.against else { return Ok(None) };

        // On the first night there is no store yet.
        let mut reports = if path.exists() { merge::find(std::slice::from_ref(path))? } else { Vec::new() };
        reports.retain(|(_, report)| path.is_file() || (report.suite == suite && Some(report.seed) != seed_of_shards));

        if reports.is_empty() {
            tracing::warn!("{} has no earlier night of `{suite}`, so nothing is compared", path.display());
        }
        Ok(merge::night_to_compare(reports))
    }

    /// Writes and prints a report.
    pub(super) fn write(
        &self,
        report: &mut SuiteReport,
        earlier: Option<SuiteReport>,
        folder: &Path,
    ) -> Result<Exit, Failure> {
        report.allow_misses();
        report.changes = earlier.map(|earlier| Changes::between(earlier.started, &earlier.tests, &mut report.tests));
        report.write(folder)?;

        match self.json {
            true => terminal::print(&report.to_json()?),
            false => terminal::print_fitted(&table::text(report, folder)),
        }
        if let Some(summary) = &self.summary {
            output::append_summary(summary, &markdown::page(report))?;
        }

        if !self.json {
            next_step::suggest_browsing(&self.store);
        }
        Ok(report.exit())
    }
}
