//! `grudge explore`: searches a system for defects that nobody has described.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_campaign::explore::{
    AsPrograms, DrillFile, Exploration, Mechanism, Obstacle, Progress, SearchEnd, SearchReport, SearchRequest,
    SourceName, StoredSearch,
};
use grudge_campaign::suite::shard::Shard;
use grudge_reports::terminal;
use grudge_run::{programs, sim};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::counted;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::{interrupt, logging};
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec;
use jiff::SignedDuration;

use super::spec_args::SpecArgs;
use super::{heading, next_step, output};

const MEASURING: &str = "running the system without faults";

/// The shortest budget that is suggested for the next search.
const MIN_SUGGESTED_MINUTES: i64 = 10;

const AFTER_HELP: &str = "\
Examples:
  grudge explore my-system.toml --budget 30m
  grudge explore etcd --workload watch --until-failure
  grudge explore zab --bug zab-forget-accepted --budget 1m

An option that is given holds for all runs; the search varies the others, whatever default is named above. Of a test \
file it varies only the faults. Without --faults it uses all that destroy no data, and the system's actions.

Exit codes: 0 no defect was found, 1 one was, 2 the search was interrupted or could check too little, 254 bad \
arguments, 255 grudge itself failed.";

const SEARCH: &str = "Search";

/// The longest time that an option may have. A longer one is more likely a slip than a plan.
const MAX_DAYS: i64 = 30;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct ExploreArgs {
    /// Time limit. The first run has no faults, and at least half of it follows that. After a finding, the last
    /// third is for shrinking; a late finding gets that time in addition
    #[arg(long, value_name = "T", default_value = "10m", value_parser = parse_budget, help_heading = SEARCH)]
    pub(super) budget: SignedDuration,
    /// End the search after so many runs; in simulation, these and --seed repeat a search
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), help_heading = SEARCH)]
    pub(super) runs: Option<u64>,
    /// End the search at its first finding, and shrink that
    #[arg(long, help_heading = SEARCH)]
    pub(super) until_failure: bool,
    /// Time for shrinking and explaining; 0s for none [default: what is left, at least a third of the budget]
    #[arg(long = "shrink-budget", alias = "shrink", value_name = "T", value_parser = parse_time, help_heading = SEARCH)]
    pub(super) shrink: Option<SignedDuration>,
    /// Use real processes, although the system can be simulated
    #[arg(long, help_heading = SEARCH)]
    pub(super) real: bool,
    /// Search only in simulation, without falling back on real processes
    #[arg(long, conflicts_with = "real", help_heading = SEARCH)]
    pub(super) sim: bool,
    /// Simulate programs in any case: also those of a built-in replica, and without falling back on real processes
    #[arg(long, conflicts_with = "real", help_heading = SEARCH)]
    pub(super) programs: bool,
    /// Search as the I-th of N machines, which draw different tests and divide the crash points and messages among them
    #[arg(long, value_name = "I/N", help_heading = SEARCH)]
    pub(super) shard: Option<Shard>,
    /// Also go on from the corpora in these stores, such as those of last night's shards
    #[arg(long = "corpora", alias = "merge", value_name = "DIR", num_args = 1.., conflicts_with = "fresh", help_heading = SEARCH)]
    pub(super) merge: Vec<PathBuf>,
    /// Number of runs at a time [default: one simulation per core, or as many clusters as the machine carries]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024), help_heading = SEARCH)]
    pub(super) jobs: Option<u16>,
    /// Neither read nor write the corpus of earlier searches in the store
    #[arg(long, help_heading = SEARCH)]
    pub(super) fresh: bool,
    /// Draw tests only from these sources [default: all]
    #[arg(long, value_name = "SOURCE,…", value_delimiter = ',', help_heading = SEARCH)]
    pub(super) sources: Vec<SourceName>,
    /// Also run the scripts in these files, whose times may be multiples of the system's `election` and `ttl`
    #[arg(long = "drill", value_name = "FILE", help_heading = SEARCH)]
    pub(super) drills: Vec<PathBuf>,
    /// Switch parts of the search off, to see what they contribute
    #[arg(long, value_name = "PART,…", value_delimiter = ',', help_heading = SEARCH)]
    pub(super) without: Vec<Mechanism>,
    /// Run each test that has gone on from a snapshot again from its beginning, and warn if the two runs differ
    #[arg(long, help_heading = SEARCH)]
    pub(super) audit_branches: bool,
    #[command(flatten)]
    pub(super) spec: SpecArgs,
    /// Write the report, the failing runs and the corpus below this directory
    #[arg(long, value_name = "DIR", default_value = "store", help_heading = heading::OUTPUT)]
    pub(super) store: PathBuf,
    /// Append a summary in Markdown to this file, such as $GITHUB_STEP_SUMMARY
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub(super) summary: Option<PathBuf>,
    /// Print explore.json instead of the summary
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) json: bool,
}

pub(super) fn parse_time(text: &str) -> Result<SignedDuration, String> {
    let time = spec::parse_duration(text)?;
    if time.is_negative() || time > SignedDuration::from_hours(24 * MAX_DAYS) {
        return Err(format!("expected 0s to {MAX_DAYS} days"));
    }
    Ok(time)
}

pub(super) fn parse_budget(text: &str) -> Result<SignedDuration, String> {
    let time = parse_time(text)?;
    if time.is_zero() {
        return Err("a budget must be above 0".to_owned());
    }
    Ok(time)
}

pub(super) fn run(args: &ExploreArgs) -> Result<Exit, Failure> {
    let on_processes = args.spec.search_request(BackendKind::Processes)?;
    let as_programs = AsPrograms { world: BackendKind::Programs.into(), request: on_processes.clone() };
    let (backend, request) = if args.programs {
        programs::check_built()?;
        (BackendKind::Programs, on_processes)
    } else if !args.real && sim::can_simulate(&on_processes.base) {
        (BackendKind::Simulation, args.spec.search_request(BackendKind::Simulation)?)
    } else if !args.real && programs::check_built().is_ok() {
        (BackendKind::Programs, on_processes)
    } else {
        if args.sim {
            programs::check_built()?;
        }
        (BackendKind::Processes, on_processes)
    };

    let is_built_in = request.base.system.known().is_some_and(|system| system.replica.is_some());
    let has_programs = backend == BackendKind::Simulation && is_built_in && programs::check_built().is_ok();

    let drills = args.drills.iter().map(|file| DrillFile::read(file)).collect::<Result<Vec<_>, _>>()?;

    output::check_summary(args.summary.as_deref())?;
    interrupt::install_handlers().context("cannot install signal handlers")?;
    let status = StatusLine::new(MEASURING).with_limit(format_args!("{:#}", args.budget));
    let exploration = Exploration {
        world: backend.into(),
        has_fallback: backend == BackendKind::Programs && !args.programs && !args.sim,
        as_programs: has_programs.then_some(&as_programs),
        shard: args.shard,
        merge: &args.merge,
        budget: args.budget.unsigned_abs(),
        runs: args.runs,
        jobs: args.jobs.map(usize::from),
        until_failure: args.until_failure,
        shrink: args.shrink.map(SignedDuration::unsigned_abs),
        without: &args.without,
        audits_branches: args.audit_branches,
        sources: &args.sources,
        drills: &drills,
        fresh: args.fresh,
        store: &args.store,
        on_progress: &|progress| show(&status, &progress),
    };

    let report = search(&exploration, request, None)?;
    drop(status);

    let stored = StoredSearch::read(report.folder())?;
    if args.json {
        terminal::print(&report.to_json()?);
    } else {
        match logging::wants_full_summary() {
            true => terminal::print_fitted(&terminal::escaped(&report.summary())),
            false => terminal::print(&stored.screen()),
        }
        suggest_next_step(args, &report);
        terminal::print(&stored.verdict_line());
    }

    if let Some(file) = &args.summary {
        output::append_summary(file, &stored.markdown())?;
    }
    Ok(report.exit())
}

fn suggest_next_step(args: &ExploreArgs, report: &SearchReport) {
    match report.first_failure() {
        Some(run) => next_step::suggest("read the counterexample", &format!("report {}", next_step::argument(run))),
        None if !report.may_gain_from_time() => {}
        None => {
            let minutes = (2 * args.budget.as_mins()).max(MIN_SUGGESTED_MINUTES);
            let world = if report.has_fallen_back() { " --real" } else { "" };
            next_step::suggest_option("search for longer", &format!("--budget {minutes}m{world}"));
        }
    }
}

/// Searches in the world of the settings, or else on real processes in the time that is left.
fn search(
    exploration: &Exploration<'_>,
    request: SearchRequest,
    obstacle: Option<Obstacle>,
) -> Result<SearchReport, Failure> {
    match exploration.run(request.clone(), obstacle)? {
        SearchEnd::Report(report) => Ok(*report),
        SearchEnd::Obstacle { obstacle, took } => {
            let fallback = Exploration {
                world: BackendKind::Processes.into(),
                has_fallback: false,
                budget: exploration.budget_after(took),
                ..*exploration
            };
            search(&fallback, request, Some(obstacle))
        }
    }
}

fn show(status: &StatusLine, progress: &Progress<'_>) {
    match progress {
        Progress::Measuring => status.set_step(MEASURING.to_owned()),
        Progress::Searching { runs, sites, findings } => status.set_step(format!(
            "{}, {}, {}",
            counted(*runs, "run"),
            counted(*sites, "coverage point"),
            counted(*findings, "finding")
        )),
        Progress::Found { symptom, workload } => {
            status.above(|| terminal::print_status(&format!("found with {workload}: {symptom}\n")));
        }
        Progress::Kept { run } => status.above(|| terminal::print_status(&format!("  kept: {run}\n"))),
        Progress::TryingOnRealProcesses => status.set_step("trying an inconclusive test on real processes".to_owned()),
        Progress::Shrinking { symptom } => status.set_step(terminal::escaped(&format!("shrinking: {symptom}"))),
    }
}
