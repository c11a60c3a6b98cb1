//! `grudge test`: runs a cluster with faults under load and checks the history.

use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_campaign::series::{SeedError, SeedResult, Series};
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Folders, Lab};
use grudge_reports::{Results, Triage, terminal};
use grudge_run::{self as run, Deployment, FinishedRun};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::counted;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store;
use ipnet::Ipv4Net;
use serde::Serialize;

use super::firewall_args::FirewallArgs;
use super::heading;
use super::hosts_args::HostsArgs;
use super::spec_args::SpecArgs;

const EXAMPLES: &str = "\
Examples:
  grudge test zab --workload lock
  grudge test etcd --faults partition:leader,kill --nodes 3 --time 2m
  grudge test my-system.toml --rate max --concurrency 50";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct TestArgs {
    #[command(flatten)]
    spec: SpecArgs,
    /// Run every seed from A to B-1 on this machine, and keep the runs that are not valid
    #[arg(long, value_name = "A..B", value_parser = spec::parse_seeds, conflicts_with = "seed")]
    seeds: Option<Range<u64>>,
    /// Run one seed after the other until a run is invalid
    #[arg(long)]
    until_failure: bool,
    /// Number of those seeds to run side by side
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: u16,
    #[command(flatten, next_help_heading = heading::FAULTS)]
    firewall: FirewallArgs,
    #[command(flatten)]
    hosts: HostsArgs,
    /// The network that the nodes use, as in 10.1.0.0/16; needed if the hosts share several
    #[arg(long, value_name = "CIDR", help_heading = heading::HOSTS)]
    network: Option<Ipv4Net>,
    /// Write the run's folder below this directory
    #[arg(long, value_name = "DIR", default_value = "store", help_heading = heading::OUTPUT)]
    store: PathBuf,
    /// Print results.json instead of the summary
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
    /// Write the path of the run's folder to this file, for the command that has started this one
    #[arg(long, value_name = "FILE", hide = true)]
    name_folder_in: Option<PathBuf>,
}

impl TestArgs {
    /// Returns the request of another command for runs on this machine, one after the other.
    pub(super) fn of(spec: SpecArgs, seeds: Option<Range<u64>>, store: PathBuf, json: bool) -> TestArgs {
        TestArgs {
            spec,
            seeds,
            until_failure: false,
            jobs: 1,
            firewall: FirewallArgs::default(),
            hosts: HostsArgs::default(),
            network: None,
            store,
            json,
            name_folder_in: None,
        }
    }

    /// Returns the requested test, and its deployment.
    pub(super) fn requested_test(&self) -> Result<(TestSpec, Deployment), Failure> {
        let deployment = Deployment::of(self.hosts.inventory()?, self.network)?;
        let spec = self.spec.resolve(deployment.backend(), deployment.hosts())?;
        Ok((spec, deployment))
    }
}

pub(super) fn run(args: &TestArgs) -> Result<Exit, Failure> {
    args.firewall.apply()?;
    let (spec, deployment) = args.requested_test()?;
    if args.seeds.is_some() || args.until_failure {
        return run_series(args, &spec, &deployment);
    }
    if args.jobs > 1 {
        return Err(Failure::BadArguments("--jobs needs --seeds or --until-failure".to_owned()));
    }

    let row = args.spec.row_of(&spec);
    let FinishedRun { results, folder, .. } =
        run::test_with(spec, args.spec.unsupported(), row, deployment, &args.store)?;
    if let Some(file) = &args.name_folder_in {
        store::write(file, folder.path().as_os_str().as_bytes())?;
    }

    let suggest = || {
        if args.name_folder_in.is_none() {
            super::next_step::after_run(Some(&args.spec), &results, &folder);
        }
    };
    match args.json {
        true => terminal::print(&results.to_json()?),
        false => super::run_summary::print(&results, &folder, "", suggest),
    }
    Ok(Exit::from(&results.verdict))
}

/// Runs many seeds. Prints each result at once, and a summary at the end.
fn run_series(args: &TestArgs, spec: &TestSpec, deployment: &Deployment) -> Result<Exit, Failure> {
    if !deployment.is_local() {
        let sentence = "--seeds and --until-failure are not supported on remote hosts: run one test for each --seed";
        return Err(Failure::BadArguments(sentence.to_owned()));
    }

    let seeds = args.seeds.clone().unwrap_or(spec.seed..i64::MAX.cast_unsigned());
    TestSpec { seed: seeds.end.saturating_sub(1), ..spec.clone() }.check()?;
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let status = StatusLine::new("running seeds");
    let series = Series {
        spec,
        until_failure: args.until_failure,
        arguments: [args.spec.unnamed_faults(), args.firewall.arguments()].concat(),
        store: &args.store,
        on_result: &|run, _| {
            // With --json, standard output has nothing but the summary.
            let text = terminal::escaped(&result_line(run));
            status.above(|| if args.json { terminal::print_status(&text) } else { terminal::print_fitted(&text) });
        },
        on_error: &|SeedError { seed, error }| {
            status.above(|| terminal::print_error(&format!("seed {seed} could not be run: {error}")));
        },
    };

    let mut lab = Lab::new(deployment.backend(), Some(args.jobs.into()), Folders::Temporary(args.store.clone()));
    let results = series.run(&mut lab, seeds)?;
    drop(status);

    if args.json {
        let runs: Vec<SeedRow> = results.runs.iter().map(SeedRow::of).collect();
        terminal::print_json(&serde_json::json!({ "test": spec.name(), "runs": runs, "errors": results.errors }))?;
    } else {
        let seeds = counted(results.runs.len() + results.errors.len(), "seed");
        terminal::print(&format!("{}, {seeds}: {}\n", spec.name(), results.verdicts()));
        super::next_step::after_series(&results);
    }

    let worst = results.worst_verdict();
    Ok(match worst {
        Verdict::Invalid { .. } => Exit::Invalid,
        _ if !results.errors.is_empty() => Exit::HarnessFailed,
        _ if interrupt::requested() => Exit::Unknown,
        _ => Exit::from(&worst),
    })
}

/// The result of a seed in JSON.
#[derive(Serialize)]
struct SeedRow<'r> {
    seed: u64,
    #[serde(flatten)]
    verdict: &'r Verdict,
    triage: Option<&'r Triage>,
    /// Its folder, unless it is valid.
    run: Option<String>,
}

impl SeedRow<'_> {
    fn of(SeedResult { seed, verdict, triage, folder, .. }: &SeedResult) -> SeedRow<'_> {
        let run = folder.as_ref().map(|folder| store::relative(folder.path()));
        SeedRow { seed: *seed, verdict, triage: triage.as_ref(), run }
    }
}

fn result_line(SeedResult { seed, verdict, triage, folder, .. }: &SeedResult) -> String {
    let Some((triage, folder)) = triage.as_ref().zip(folder.as_ref()) else {
        return format!("seed {seed}: {}\n", verdict.name());
    };

    let run = store::relative(folder.path());
    let results = Results::read(folder);
    let row = results.ok().and_then(|results| results.museum).map(|row| format!("  {}\n", row.sentence()));
    format!("seed {seed}: {}: {}; run: {run}\n{}", verdict.name(), triage.shape, row.unwrap_or_default())
}
