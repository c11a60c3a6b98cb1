//! `grudge maelstrom`: tests a program for Maelstrom, with Maelstrom's options.
//!
//! The options become a system and the request for a test or a search, which do the rest.

mod ignored;
mod models;

use std::fs::{self, File};
use std::io::Read;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use grudge_campaign::explore::{Mechanism, SourceName};
use grudge_campaign::suite::shard::Shard;
use grudge_linux::net::MAX_NODES;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::nemesis::{FaultSet, TimeRange};
use grudge_testbed::spec::require::Require;
use grudge_testbed::spec::workers::Workers;
use grudge_testbed::spec::{self, Overrides, Rate, fresh_seed};
use grudge_testbed::system::{LatencyDistribution, Limit, Limits, MaelstromOptions, System, Topology};
use grudge_workloads::maelstrom::{self, LoadOptions, Share};
use jiff::SignedDuration;
use serde_json::json;

use self::ignored::IgnoredArgs;
use self::models::ConsistencyModel;
use super::explore::{self, ExploreArgs};
use super::serve::{self, ServeArgs};
use super::spec_args::SpecArgs;
use super::test::{self, TestArgs};

const EXAMPLES: &str = "\
Examples:
  grudge maelstrom test -w echo --bin ./echo.py --node-count 1 --time-limit 10
  grudge maelstrom test -w lin-kv --bin ./raft --concurrency 2n --rate 50 --nemesis partition,pause
  grudge maelstrom explore -w broadcast --bin ./gossip --budget 5m";

/// The number of nodes if no option gives one.
const DEFAULT_NODES: usize = 5;
/// Maelstrom's length of a test, and its rate, if no option gives them.
const DEFAULT_TIME: Duration = Duration::from_secs(60);
const DEFAULT_RATE: Rate = Rate::PerSecond(5.0);

/// The characters that typesetting puts in the place of hyphens.
const DASHES: [char; 6] = ['\u{2010}', '\u{2011}', '\u{2012}', '\u{2013}', '\u{2014}', '\u{2212}'];

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct MaelstromArgs {
    #[command(subcommand)]
    command: MaelstromCommand,
}

#[derive(Debug, Subcommand)]
enum MaelstromCommand {
    /// Run a test, as `maelstrom test` does
    Test(MaelstromTest),
    /// Search for faults under which the program fails, and shrink them
    Explore(MaelstromSearch),
    /// Show the runs in the browser
    Serve(ServeArgs),
}

#[derive(Debug, Args)]
struct MaelstromTest {
    /// Mean seconds for which a fault lasts, and between two faults
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = parse_seconds)]
    nemesis_interval: Duration,
    /// Number of runs, each with another seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    test_count: u32,
    #[command(flatten)]
    program: ProgramArgs,
}

#[derive(Debug, Args)]
struct MaelstromSearch {
    /// Time limit of the search
    #[arg(long, value_name = "T", default_value = "10m", value_parser = explore::parse_budget)]
    budget: SignedDuration,
    /// End the search at its first finding, and shrink that
    #[arg(long)]
    until_failure: bool,
    /// Use real processes, although the program can be simulated
    #[arg(long)]
    real: bool,
    /// Search as the I-th of N machines, which draw different tests and divide the types of messages among them
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Also go on from the corpora in these stores, such as those of last night's shards
    #[arg(long, value_name = "DIR", num_args = 1..)]
    merge: Vec<PathBuf>,
    /// Number of runs at a time [default: as many as the machine carries]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Neither read nor write the corpus of earlier searches in the store
    #[arg(long, conflicts_with = "merge")]
    fresh: bool,
    /// Time for shrinking and explaining; 0s for none [default: what is left, at least a third of the budget]
    #[arg(long = "shrink-budget", value_name = "T", value_parser = explore::parse_time)]
    shrink: Option<SignedDuration>,
    /// Draw tests only from these sources [default: all]
    #[arg(long, value_name = "SOURCE,…", value_delimiter = ',')]
    sources: Vec<SourceName>,
    /// Also run the scripts in these files, whose times may be multiples of the system's `election` and `ttl`
    #[arg(long = "drill", value_name = "FILE")]
    drills: Vec<PathBuf>,
    /// Switch parts of the search off, to see what they contribute
    #[arg(long, value_name = "PART,…", value_delimiter = ',')]
    without: Vec<Mechanism>,
    #[command(flatten)]
    program: ProgramArgs,
}

/// The options of both commands. A search varies the size and the load unless they are given.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
struct ProgramArgs {
    /// The program of a node
    #[arg(long, value_name = "FILE")]
    bin: PathBuf,
    /// The arguments of that program
    #[arg(value_name = "ARGUMENT")]
    arguments: Vec<String>,
    /// The workload
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv")]
    #[arg(value_parser = PossibleValuesParser::new(maelstrom::WORKLOADS.iter().map(|workload| workload.name)))]
    workload: String,
    /// Number of nodes, which the program knows as n0, n1, … [default: five, n1 to n5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=MAX_NODES as i64))]
    node_count: Option<u16>,
    /// The ids of the nodes, which must count from n0 or n1
    #[arg(short = 'n', long, alias = "node", value_name = "ID,…", value_delimiter = ',')]
    nodes: Vec<String>,
    /// A file with the ids of further nodes, one a line
    #[arg(long, value_name = "FILE", value_parser = read_nodes)]
    nodes_file: Option<NodeIds>,
    /// Number of clients; 2n means two for each node [default: 1n]
    #[arg(long, value_name = "N")]
    concurrency: Option<String>,
    /// Seconds for which clients make requests [default: 60]
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds)]
    time_limit: Option<Duration>,
    /// Requests a second of all clients together, 0 for none, or `max` [default: 5]
    #[arg(long, value_name = "RATE")]
    rate: Option<Rate>,
    /// The faults, separated by commas: partition, and beyond Maelstrom pause, kill, clock, messages:drop:TYPE and all
    /// others of `grudge list faults` [default: none; in a search partition, pause, clock and messages]
    #[arg(long, alias = "faults", value_name = "F,…")]
    nemesis: Option<FaultSet>,
    /// Mean latency of messages between nodes and services, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=60_000))]
    latency: u32,
    /// The distribution of that latency
    #[arg(long, value_name = "TYPE", value_enum, default_value_t)]
    latency_dist: LatencyDistribution,
    /// The neighbours that `broadcast` suggests to each node
    #[arg(long, value_name = "SHAPE", value_enum, default_value_t)]
    topology: Topology,
    /// The share of requests that must succeed: a number from 0 to 1, or `total`
    #[arg(long, value_name = "SHARE", value_parser = parse_availability)]
    availability: Option<Share>,
    /// The levels that transactions have to satisfy, separated by commas [default: strict-serializable]
    #[arg(long, value_name = "MODEL,…", value_delimiter = ',')]
    consistency_models: Vec<ConsistencyModel>,
    /// Number of keys in use at a time
    #[arg(long, value_name = "N")]
    key_count: Option<usize>,
    /// The most steps of a transaction [default: 4]
    #[arg(long, value_name = "N")]
    max_txn_length: Option<NonZeroU16>,
    /// Number of writes to a key of transactions or logs, after which a fresh one is taken [default: 16]
    #[arg(long, value_name = "N")]
    max_writes_per_key: Option<NonZeroU32>,
    /// The most messages between servers for each operation
    #[arg(long, value_name = "N", value_parser = parse_limit)]
    max_msgs_per_op: Option<Limit>,
    /// The most milliseconds until all reads of `broadcast` or `g-set` show an element, at the median
    #[arg(long, value_name = "MS", value_parser = parse_limit)]
    max_median_latency: Option<Limit>,
    /// The same for the slowest element
    #[arg(long, value_name = "MS", value_parser = parse_limit)]
    max_latency: Option<Limit>,
    /// Count it as a violation if a node does not serve in the end, also in workloads where Maelstrom does not
    #[arg(long)]
    require_recovery: bool,
    /// Time limit of the last phase, after all faults; sets and counters are read when half of it has passed
    #[arg(long, value_name = "T", default_value = "20s", value_parser = spec::parse_duration)]
    recovery: SignedDuration,
    /// Seed of the operations, faults and latencies [default: random, printed with the result]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Write the run's folder below this directory
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// Print JSON instead of the summary
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    _ignored: IgnoredArgs,
}

#[derive(Clone, Debug)]
struct NodeIds(Vec<String>);

fn read_nodes(path: &str) -> std::io::Result<NodeIds> {
    Ok(NodeIds(fs::read_to_string(path)?.split_whitespace().map(str::to_owned).collect()))
}

fn parse_limit(text: &str) -> Result<Limit, &'static str> {
    Limit::try_from(text.parse().unwrap_or(f64::NAN))
}

fn parse_seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.01..=50_000.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("expected a number of seconds from 0.01 to 50000")
}

fn parse_availability(text: &str) -> Result<Share, &'static str> {
    let share =
        if text == "total" { 1.0 } else { text.parse().map_err(|_| "expected `total`, or a number from 0 to 1")? };
    Share::try_from(share)
}

pub(super) fn run(args: &MaelstromArgs) -> Result<Exit, Failure> {
    match &args.command {
        MaelstromCommand::Test(args) => run_test(args),
        MaelstromCommand::Explore(args) => run_search(args),
        MaelstromCommand::Serve(args) => serve::run(args),
    }
}

fn run_test(MaelstromTest { program, nemesis_interval, test_count }: &MaelstromTest) -> Result<Exit, Failure> {
    let mut options = program.options()?;
    let time = program.time_limit.unwrap_or(DEFAULT_TIME);
    options.time = Some(whole_milliseconds(time));
    options.concurrency.get_or_insert(program.node_count().unwrap_or(DEFAULT_NODES));
    if program.rate.is_none() {
        options.rate = Some(DEFAULT_RATE);
    }

    // A short test must not end before its first fault.
    options.fault_gap = Some(TimeRange::around((time / 4).min(*nemesis_interval)));
    options.fault_hold = Some(TimeRange::around(*nemesis_interval));

    let first = program.seed.unwrap_or_else(fresh_seed);
    let (seed, seeds) = match test_count {
        1 => (Some(first), None),
        _ => (None, Some(first..first.saturating_add(u64::from(*test_count)))),
    };

    let faults = program.possible_faults();
    let spec = SpecArgs::of(program.system()?, Some(faults), seed, options);
    test::run(&TestArgs::of(spec, seeds, program.store.clone(), program.json))
}

fn run_search(
    MaelstromSearch {
        program,
        budget,
        until_failure,
        real,
        shard,
        merge,
        jobs,
        fresh,
        sources,
        drills,
        without,
        shrink,
    }: &MaelstromSearch,
) -> Result<Exit, Failure> {
    let options = program.options()?;
    explore::run(&ExploreArgs {
        budget: *budget,
        runs: None,
        until_failure: *until_failure,
        shrink: *shrink,
        real: *real,
        sim: false,
        programs: false,
        shard: *shard,
        merge: merge.clone(),
        jobs: *jobs,
        fresh: *fresh,
        without: without.clone(),
        audit_branches: false,
        sources: sources.clone(),
        drills: drills.clone(),
        spec: SpecArgs::of(program.system()?, program.nemesis.clone(), program.seed, options),
        store: program.store.clone(),
        summary: None,
        json: program.json,
    })
}

/// Drops the rest that a fraction of seconds leaves, which a test's file would show.
fn whole_milliseconds(time: Duration) -> SignedDuration {
    SignedDuration::from_millis(time.as_millis() as i64)
}

impl ProgramArgs {
    fn node_ids(&self) -> impl Iterator<Item = &String> {
        self.nodes_file.iter().flat_map(|NodeIds(ids)| ids).chain(&self.nodes)
    }

    fn node_count(&self) -> Option<usize> {
        self.node_count.map(usize::from).or(Some(self.node_ids().count()).filter(|count| *count > 0))
    }

    /// Returns the faults of a test. Maelstrom lets a single node pass with partitions, so these are left out for one.
    fn possible_faults(&self) -> FaultSet {
        let mut faults = self.nemesis.clone().unwrap_or(FaultSet::These(Vec::new()));

        if self.node_count() == Some(1)
            && let FaultSet::These(named) | FaultSet::Plus(_, named) = &mut faults
        {
            let impossible = named.extract_if(.., |selector| selector.needs_two_nodes());
            let impossible: Vec<String> = impossible.map(|selector| selector.to_string()).collect();
            if !impossible.is_empty() {
                tracing::warn!("a single node cannot be partitioned, so this test has no `{}`", impossible.join(","));
            }
        }

        match faults {
            FaultSet::Plus(set, named) if named.is_empty() => *set,
            faults => faults,
        }
    }

    /// Warns of arguments that do less than they seem to.
    fn warn(&self) {
        let is_dash = |character: char| character == '-' || DASHES.contains(&character);
        for argument in &self.arguments {
            let name = argument.trim_start_matches(is_dash);
            if argument[..argument.len() - name.len()].contains(DASHES) {
                tracing::warn!(
                    "`{argument}` begins with a dash that is no hyphen, so it is passed to the program and has no \
                     effect on the test: type `--{name}`"
                );
            }
        }

        for ConsistencyModel { level, replaced } in &self.consistency_models {
            if let Some(model) = replaced {
                tracing::warn!("`{model}` is checked as `{level}`, the strongest of Grudge's levels that it implies");
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.rate == Some(Rate::PerSecond(0.0))
    }

    /// Returns true if the ids of the nodes begin with `n0`.
    fn counts_from_zero(&self) -> Result<bool, Failure> {
        let counts_from = |first: usize| self.node_ids().zip(first..).all(|(id, number)| *id == format!("n{number}"));
        match self.node_count {
            Some(_) => Ok(true),
            None if counts_from(1) => Ok(false),
            None if counts_from(0) => Ok(true),
            None => Err(Failure::BadArguments("--nodes must be n0,n1,… or n1,n2,…".to_owned())),
        }
    }

    fn workers(&self) -> Result<Option<usize>, Failure> {
        let Some(text) = &self.concurrency else { return Ok(None) };
        let workers: Workers =
            text.parse().map_err(|why| Failure::BadArguments(format!("--concurrency {text}: {why}")))?;
        Ok(Some(workers.count(self.node_count().unwrap_or(DEFAULT_NODES))))
    }

    /// Returns the options that a test and a search share.
    fn options(&self) -> Result<Overrides, Failure> {
        self.warn();

        // These are the timeouts of Maelstrom's clients.
        let timeout = if self.workload == "lin-kv" { (10 * self.latency).max(1000) } else { 5000 };

        let mut known = Vec::new();
        if !self.require_recovery && !maelstrom::has_final_reads(&self.workload) {
            known.push("liveness".parse().expect("it is the name of a check"));
        }

        Ok(Overrides {
            nodes: self.node_count(),
            concurrency: self.workers()?,
            time: self.time_limit.map(whole_milliseconds),
            rate: self.rate.filter(|_| !self.is_idle()),
            keys: self.key_count,
            recovery: Some(self.recovery),
            timeout: Some(SignedDuration::from_millis(timeout.into())),
            require: Some(Require { ok: 1, ..Require::default() }),
            known,
            ..Overrides::default()
        })
    }

    fn system(&self) -> Result<System, Failure> {
        let unusable =
            |why: &dyn ToString| Failure::BadArguments(format!("--bin {}: {}", self.bin.display(), why.to_string()));
        let target = self.bin.canonicalize().map_err(|error| unusable(&error))?;

        // The interpreter of a virtual environment is a link, and finds its packages by the path of that link.
        let folder = self.bin.with_file_name(".").canonicalize().map_err(|error| unusable(&error))?;
        let link = folder.join(self.bin.file_name().unwrap_or_default());
        let program = if folder.with_file_name("pyvenv.cfg").is_file() { link } else { target };
        if !program.is_file() || nix::unistd::access(&program, nix::unistd::AccessFlags::X_OK).is_err() {
            return Err(unusable(&"it is not an executable file; `chmod +x` makes a script one"));
        }

        let mut beginning = [0; 2];
        if File::open(&program).and_then(|mut file| file.read_exact(&mut beginning)).is_ok()
            && beginning.is_ascii()
            && ![*b"#!", *b"\x7fE"].contains(&beginning)
        {
            return Err(unusable(&"a script must begin with a line such as `#!/usr/bin/env python3`"));
        }

        let options = MaelstromOptions {
            latency: self.latency,
            latency_dist: self.latency_dist,
            topology: self.topology,
            from_zero: self.counts_from_zero()?,
            limits: Limits {
                msgs_per_op: self.max_msgs_per_op,
                median_latency: self.max_median_latency,
                latency: self.max_latency,
            },
            load: LoadOptions {
                availability: self.availability,
                consistency_models: self.consistency_models.iter().map(|model| model.level).collect(),
                max_txn_length: self.max_txn_length,
                max_writes_per_key: self.max_writes_per_key,
                idle: self.is_idle(),
            },
        };

        // A program for Maelstrom keeps its state in memory, so a search kills it only if it is asked to.
        let description = json!({
            "name": "maelstrom",
            "protocol": "maelstrom",
            "workload": self.workload,
            "client-port": 7000,
            "command": Vec::from_iter([program.display().to_string()].into_iter().chain(self.arguments.clone())),
            "patience": "10s",
            "tolerates": ["partition", "pause", "clock", "messages"],
        });
        let system = System { maelstrom: Some(options), ..System::from_json(&description)? };
        system.check_maelstrom().map_err(|mistake| Failure::BadArguments(mistake.to_string()))?;
        Ok(system)
    }
}
