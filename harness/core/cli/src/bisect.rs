//! `grudge bisect`: names the release in which the verdict of a test has changed.

use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_campaign::bisect::{Answer, Bisection, BisectionReport, Counts, ReleaseRange, ReleaseRuns, RunResult};
use grudge_lab::Lab;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::fault::BackendKind;
use grudge_testbed::finding::Finding;
use grudge_testbed::system::Version;

use super::heading;
use super::spec_args::SpecArgs;

/// The number of characters to which the reason of a run is shortened.
const MAX_REASON_CHARS: usize = 400;

const AFTER_HELP: &str = "\
Examples:
  grudge bisect etcd-14370 --releases 3.4.3..3.4.23
  grudge bisect my-test.toml --releases 1.0..2.4 --finding 'set-full: lost'

Exit codes: 0 a release was named, 2 none was, 254 bad arguments, 255 grudge itself failed.";

#[derive(Debug, Args)]
// It shares `--release` with other commands, but chooses the releases itself.
#[command(after_help = AFTER_HELP, mut_arg("release", |option| option.hide(true)))]
pub(super) struct BisectArgs {
    /// The two ends, as in 3.4.3..3.5.1; between them, the releases that the system file lists are tried
    #[arg(long, value_name = "A..B")]
    releases: ReleaseRange,
    /// Look for this finding only: the name of a check, or `CHECK: ANOMALY`; can be repeated [default: any violation]
    #[arg(long = "finding", value_name = "FINDING")]
    findings: Vec<Finding>,
    /// How sure it must be, in percent, that the clean release has not just missed the finding
    #[arg(long, value_name = "P", default_value_t = 99, value_parser = clap::value_parser!(u8).range(50..=99))]
    confidence: u8,
    /// Give up if neither end shows the finding in so many runs each
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    tries: u32,
    /// Number of runs at a time
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: u16,
    #[command(flatten)]
    spec: SpecArgs,
    /// Write the runs' folders below this directory
    #[arg(long, value_name = "DIR", default_value = "store", help_heading = heading::OUTPUT)]
    store: PathBuf,
    /// Print JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

pub(super) fn run(args: &BisectArgs) -> Result<Exit, Failure> {
    if args.spec.names_release() {
        return Err(Failure::BadArguments("--release and --releases cannot be combined".to_owned()));
    }

    let spec = args.spec.resolve(BackendKind::Processes, None)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let bisection = Bisection {
        spec: &spec,
        range: &args.releases,
        findings: &args.findings,
        doubt: f64::from(100 - args.confidence) / 100.0,
        tries: args.tries,
        store: &args.store,
    };

    let mut lab = Lab::clusters(args.jobs.into(), &args.store);
    let report = bisection.run(&mut lab, &|release, result| terminal::print_status(&run_line(release, result)))?;

    if args.json {
        terminal::print_json(&report)?;
    } else {
        terminal::print(&summary(&report));
        super::next_step::suggest_browsing(&args.store);
    }
    Ok(if matches!(report.answer, Answer::Unknown { .. }) { Exit::Unknown } else { Exit::Valid })
}

fn run_line(release: &Version, result: &RunResult) -> String {
    let words = match result {
        RunResult::Hit(finding) => format!("hit ({finding})"),
        RunResult::Miss => "valid".to_owned(),
        RunResult::Undecided(reason) => format!("no verdict: {}", shortened(reason, MAX_REASON_CHARS)),
    };
    terminal::escaped(&format!("{release}: {words}\n"))
}

fn summary(report: &BisectionReport) -> String {
    let mut text = format!("\n {:<12} {:>5} {:>6} {:>11}  runs\n", "release", "hits", "valid", "no verdict");
    for ReleaseRuns { release, counts, folder } in report.releases.iter().filter(|runs| runs.counts.runs() > 0) {
        let Counts { hits, misses, undecided } = counts;
        let _ = writeln!(text, " {:<12} {hits:>5} {misses:>6} {undecided:>11}  {}", release.as_str(), folder.display());
    }

    let (sentence, clean, doubt) = match &report.answer {
        Answer::Repaired { affected, clean, doubt } => {
            (format!("fixed after {affected}, in {}", candidates(report, affected, clean)), clean, doubt)
        }
        Answer::Introduced { affected, clean, doubt } => {
            (format!("introduced after {clean}, in {}", candidates(report, clean, affected)), clean, doubt)
        }
        Answer::Unknown { reason } => return format!("{text}\nno release was named: {reason}\n"),
    };

    let misses =
        report.releases.iter().filter(|runs| runs.release == *clean).map(|runs| runs.counts.misses).sum::<u32>();
    let runs = counted(misses, "valid run");
    let _ =
        writeln!(text, "\n{clean} had {runs}; were it affected, the chance of that would be {:.1} %", doubt * 100.0);
    let _ = writeln!(text, "{sentence}");
    text
}

/// Names the releases in which the change may be. There are several if some had no verdict.
fn candidates(report: &BisectionReport, older: &Version, newer: &Version) -> String {
    let all = report.releases.iter().map(|runs| &runs.release);
    let between: Vec<&str> = all.filter(|release| older < *release && *release <= newer).map(Version::as_str).collect();
    between.join(" or ")
}
