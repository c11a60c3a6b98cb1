//! `grudge hunt`: measures how fast the planted bugs are found.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, ValueEnum};
use grudge_campaign::hunt::report::{self, BugRow, HuntReport};
use grudge_campaign::hunt::scenario::BugScenario;
use grudge_campaign::hunt::{Hunt, single_round, table};
use grudge_campaign::suite::museum::planted;
use grudge_lab::{self as lab, Lab};
use grudge_nodes::replica::bugs::Bug;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::value_name;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::{self, fresh_seed};
use grudge_testbed::store;
use jiff::{SignedDuration, Timestamp};

use super::shrink;

const AFTER_HELP: &str = "\
Examples:
  grudge hunt
  grudge hunt raft-stale-read zab-skip-trunc --rounds 1 --real

Each bug is enabled in the nodes of its system, and tests run with new seeds until a check finds a violation. The \
control row runs the same tests without bugs: any violation there is a false positive.

Exit codes: 0 as expected; 1 a bug was missed that an earlier hunt in this store or the baseline found, or the control \
was not valid; 2 interrupted by Ctrl-C, and the report covers the bugs until then; 254 bad arguments; 255 grudge \
itself failed.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct HuntArgs {
    /// The bugs to look for (see `grudge list bugs`) [default: all]
    #[arg(value_name = "BUG", hide_possible_values = true)]
    bugs: Vec<Bug>,
    /// Number of times to look for each bug, each with other seeds
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Time limit of a round, and of each bug's runs without it
    #[arg(long, value_name = "T", default_value = "60s", value_parser = spec::parse_duration)]
    budget: SignedDuration,
    /// Look for each bug on real processes, too
    #[arg(long)]
    real: bool,
    /// Time limit for each bug on real processes
    #[arg(long, value_name = "T", default_value = "5m", value_parser = spec::parse_duration)]
    real_budget: SignedDuration,
    /// Number of simulations to run in parallel [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Write the report below this directory, and compare with earlier reports there
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// Also compare with this hunt.json of another hunt
    #[arg(long, value_name = "FILE", value_parser = super::stored_path())]
    baseline: Option<PathBuf>,
    /// Reduce the first failing test of each bug to BUG.toml beside the report, with this time limit for each
    #[arg(long, value_name = "T", value_parser = spec::parse_duration)]
    shrink: Option<SignedDuration>,
    /// Seed of all random choices [default: random, written to the report]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Print hunt.json instead of the table
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &HuntArgs) -> Result<Exit, Failure> {
    let started = Timestamp::now();
    let mut known = report::found_before(&args.store)?;
    if let Some(baseline) = &args.baseline {
        let baseline = HuntReport::read(baseline).map_err(|error| Failure::BadArguments(format!("{error:#}")))?;
        known.extend(baseline.found());
    }

    let scenarios = scenarios_of(&args.bugs)?;
    let hunt = Hunt {
        seed: args.seed.unwrap_or_else(fresh_seed),
        rounds: args.rounds,
        budget: args.budget.unsigned_abs(),
        jobs: args.jobs.map_or_else(lab::all_cores, usize::from),
    };

    interrupt::install_handlers().context("cannot install signal handlers")?;
    let status = StatusLine::new("starting");
    let mut simulator = Lab::simulator(Some(hunt.jobs));

    // Clusters compete for the processors, so they run one at a time.
    let mut clusters = Lab::clusters(1, &args.store.join("real"));

    let mut bugs = Vec::new();
    for (bug, scenario) in &scenarios {
        let name = value_name(bug);
        let mut row = hunt.bug_in(&mut simulator, *bug, scenario, &|round| {
            status.set_step(format!("{name}: round {round} of {}", hunt.rounds))
        })?;
        if args.real && !interrupt::requested() {
            status.set_step(format!("{name}: on real processes"));
            row.real = single_round(&mut clusters, *bug, scenario, hunt.seed, args.real_budget.unsigned_abs())?;
        }

        // An interrupted hunt does not count as a miss.
        if interrupt::requested() && row.found == 0 {
            break;
        }

        status.above(|| terminal::print_status(&table::line(&row)));
        bugs.push(row);
    }

    status.set_step("control: the same tests without bugs");
    let control = hunt.control_in(&mut simulator, &bugs, &scenarios)?;
    drop(status);

    let budget = hunt.budget.as_secs_f64();
    let report = HuntReport { started, seed: hunt.seed, budget, bugs, control, interrupted: interrupt::requested() };
    let folder = report.save(&args.store)?;
    if let Some(budget) = args.shrink.filter(|_| !report.interrupted) {
        for (row, (_, scenario)) in report.bugs.iter().zip(&scenarios) {
            save_reduced_test(row, scenario, budget, &folder)?;
        }
    }

    print_report(&report, args.json, &known)
}

/// Returns the named bugs with their scenarios in the order of their declaration, or all if none is named.
fn scenarios_of(named: &[Bug]) -> Result<Vec<(Bug, BugScenario)>, Failure> {
    let mut scenarios = Vec::new();
    for &bug in Bug::value_variants().iter().filter(|bug| named.is_empty() || named.contains(bug)) {
        if let Some(scenario) = planted::scenario(bug) {
            scenarios.push((bug, scenario));
        } else if named.contains(&bug) {
            let name = value_name(&bug);
            return Err(Failure::BadArguments(format!(
                "`{name}` has no row that says how to hunt it: search for it with `explore SYSTEM --bug {name}`"
            )));
        }
    }
    Ok(scenarios)
}

/// Prints the report, and returns the exit code. The bugs in `known` were found by earlier hunts.
fn print_report(report: &HuntReport, json: bool, known: &BTreeSet<String>) -> Result<Exit, Failure> {
    terminal::print(&if json { report.to_json()? } else { table::text(report) });
    let missed = report.missed(known);
    for bug in &missed {
        terminal::print_error(&format!("{} was found by an earlier hunt, but not by this one", value_name(bug)));
    }

    Ok(match missed.is_empty() && report.control.invalid.is_empty() {
        false => Exit::Invalid,
        true if report.interrupted => Exit::Unknown,
        true => Exit::Valid,
    })
}

/// Shrinks the first failure found for a bug, and writes the result to the folder.
fn save_reduced_test(
    row: &BugRow,
    scenario: &BugScenario,
    budget: SignedDuration,
    folder: &Path,
) -> Result<(), Failure> {
    let Some(find) = row.rounds.iter().find_map(|round| round.found.as_ref()) else { return Ok(()) };
    let mut lab = Lab::simulator(None);
    let spec = scenario.sim.spec(Some(row.bug), row.bug, find.seed, lab.world());
    let trial = lab.run_one(spec.clone())?;
    let findings = Findings::of(trial.judgements());
    let name = value_name(&row.bug);

    let seeds = shrink::default_seeds(lab.world().backend());
    match shrink::in_simulation(lab, &spec, &trial.schedule()?, findings, seeds, budget.unsigned_abs())? {
        Some(small) => store::write(&folder.join(format!("{name}.toml")), small.text()?.as_bytes())?,
        None => terminal::print_error(&format!(
            "{name}: the violation could not be reproduced from its recorded faults, so it was not shrunk"
        )),
    }

    Ok(())
}
