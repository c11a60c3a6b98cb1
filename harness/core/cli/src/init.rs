//! `grudge init`: writes the file of a system, tries it, and says what is missing.

mod advice;
mod guesses;
mod slowness;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use grudge_checkers::history::{History, Kind};
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Lab, Trial};
use grudge_reports::{Operations, Results, terminal};
use grudge_run::programs;
use grudge_testbed::cluster::tail::last_lines;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::{capitalized, quoted};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::{TestSpec, fresh_seed, warn_of_mistakes};
use grudge_testbed::store::exchanges::{self, ErrorSample};
use grudge_testbed::system::{System, SystemRef, SystemTemplate, compose};
use grudge_workloads::check::Doubt;
use grudge_workloads::operation::UNSUPPORTED;
use grudge_workloads::planned;
use jiff::SignedDuration;

use self::slowness::{Slowness, TrialSummary};
use super::next_step::suggest;

/// The file that is written unless another is named.
const USUAL_FILE: &str = "my-system.toml";

/// The length of the load of the trial, and the time for which its recovery may make no progress.
const TRIAL_TIME: SignedDuration = SignedDuration::from_secs(2);
/// The time in which the nodes must begin to serve. A file with a mistake should not keep its author waiting.
const TRIAL_PATIENCE: Duration = Duration::from_secs(15);
/// The most trials that wait for a read of a missing key.
const MAX_TRIALS: u64 = 8;

const AFTER_HELP: &str = "\
Examples:
  grudge init
  grudge init compose.yaml
  grudge init db.toml --image redis:7 --protocol redis
  grudge init kv.toml --port 8000 -- python3 kv.py {ip} 8000 {data}
  grudge init cache.toml --protocol redis -- redis-server --bind {ip} --dir {data} --protected-mode no

In the command, {ip} is the address of a node, {id} its number, {data} its folder, and {peers} the addresses of all \
nodes, separated by commas. A file that exists is not changed, only tried.

Exit codes: 0 the system runs, 1 it runs and has shown a violation, 2 something is missing, 254 bad arguments.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct InitArgs {
    /// The file to write; the system is named after it. A Compose file gets two files beside it [default: the Compose file
    /// of this folder, or else my-system.toml]
    #[arg(value_name = "FILE.toml")]
    file: Option<PathBuf>,
    /// The port on which a node serves clients [default: that of the protocol, or 8000]
    #[arg(long, value_name = "N")]
    port: Option<u16>,
    /// The protocol of its clients, such as etcd, zookeeper, redis or postgres [default: GET and PUT over HTTP]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// The container image that nodes run. A COMMAND then has the arguments of its entry point
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// The number of nodes [default: 3 if the command has {peers}, otherwise 1]
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Write the folder of the trial below this directory
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// The command that starts one node [default: a built-in server, for you to replace]
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub(super) fn run(args: &InitArgs) -> Result<Exit, Failure> {
    let has_server = !args.command.is_empty() || args.image.is_some();
    let file = match &args.file {
        Some(file) if file.extension().is_some() => file.clone(),
        Some(file) => file.with_extension("toml"),
        None => usual_file(has_server || args.nodes.is_some()),
    };
    let name = quoted(&file.display().to_string());

    if compose::is_compose_file(&file) {
        if has_server || args.nodes.is_some() {
            return Err(Failure::BadArguments("a Compose file has its own images, commands and nodes".to_owned()));
        }
        write_beside(args, &file)?;
    } else if !has_server && (args.port.is_some() || args.protocol.is_some()) {
        return Err(Failure::BadArguments("--port and --protocol need a COMMAND or --image".to_owned()));
    } else if has_server || !file.exists() {
        write(args, &file)?;
        terminal::print(&format!("written: {name}\n"));
    }

    let system = System::read(&file)?;
    warn_of_mistakes(&system, None);

    interrupt::install_handlers().context("cannot install signal handlers")?;
    let store = args.store.join("init");
    let trial = try_out(&system, &store);
    if interrupt::requested() {
        terminal::print_error("the trial was interrupted");
        return Ok(Exit::Unknown);
    }

    let slowness = trial.as_ref().ok().and_then(|tried| tried.slowness);
    let (exit, findings) = match trial {
        Ok(Tried { results, .. }) => {
            match judge(&system, &results, slowness, &store.join(results.spec.name()).join("latest")) {
                (Exit::Valid, findings) => {
                    // The results have the system without its secrets.
                    let trial = TestSpec { system: for_trial(&system), ..results.spec };
                    (Exit::Valid, format!("{findings}\n{}", try_simulation(&trial, &store, &name)))
                }
                failed => failed,
            }
        }
        Err(Failure::Harness(error)) => (Exit::Unknown, format!("The system does not start: {}", error.root_cause())),
        Err(refusal) => return Err(refusal),
    };

    terminal::print_fitted(&terminal::escaped(&format!("{findings}\n")));
    match (exit, slowness) {
        (Exit::Valid, Some(slowness)) => {
            terminal::print_fitted(&format!("{}\n", slowness.sentence()));
            suggest("test it under faults", format!("test {name} {}", slowness.options()).trim_end());
        }
        (Exit::Valid, None) => suggest("test it under faults", &format!("test {name}")),
        _ => suggest("change the file or the server, and try it again", &format!("init {name}")),
    }
    Ok(exit)
}

/// Returns the file for a command line that names none. Users of Compose never name theirs.
fn usual_file(describes_system: bool) -> PathBuf {
    let own = PathBuf::from(USUAL_FILE);
    if describes_system || own.exists() {
        return own;
    }

    let Some(found) = compose::usual_file(Path::new("")) else { return own };
    terminal::print_status(&format!("found {}\n", found.display()));
    found
}

/// Writes the files that a Compose file lacks.
fn write_beside(args: &InitArgs, file: &Path) -> Result<(), Failure> {
    let protocol = args.protocol.as_deref().filter(|protocol| *protocol != "http");

    for compose::NewFile { path, text } in
        compose::missing_files(file, protocol, args.port).map_err(Failure::BadArguments)?
    {
        let written = File::create_new(&path).and_then(|mut new| new.write_all(text.as_bytes()));
        written.with_context(|| format!("cannot write {}", path.display()))?;
        terminal::print(&format!("written: {}\n", quoted(&path.display().to_string())));
    }
    Ok(())
}

/// Writes a new file, if the arguments describe a system.
fn write(args: &InitArgs, file: &Path) -> Result<(), Failure> {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let name = stem.replace(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c), "-");
    if !file.with_file_name(".").is_dir() {
        return Err(Failure::BadArguments(format!("the folder of {} does not exist", file.display())));
    }

    let mut template = match args.command.as_slice() {
        [] if args.image.is_none() => SystemTemplate::stand_in(&name),
        command => SystemTemplate::of_command(&name, command, &file.with_file_name(".")),
    };
    template.protocol = args.protocol.clone().or(template.protocol).filter(|protocol| protocol != "http");
    template.image = args.image.as_ref().map(|image| SystemTemplate::anchored(image, &file.with_file_name(".")));
    template.port = args.port.or_else(|| guesses::port_of(args.protocol.as_deref()?)).unwrap_or(template.port);
    if args.image.is_none() {
        template.version = guesses::version_command(&args.command).unwrap_or_default();
    }
    template.nodes = args.nodes.unwrap_or(template.nodes);

    let text = template.text();
    System::parse(file, &text)?;

    match File::create_new(file).and_then(|mut new| new.write_all(text.as_bytes())) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(Failure::BadArguments(format!(
            "{} exists: name another file, or leave out the command to try this one",
            file.display()
        ))),
        written => Ok(written.with_context(|| format!("cannot write {}", file.display()))?),
    }
}

fn for_trial(system: &System) -> SystemRef {
    SystemRef::Described(Box::new(System { patience: patience_in_trial(system), ..system.clone() }))
}

/// A time limit that the file has raised stays.
fn patience_in_trial(system: &System) -> Duration {
    if system.has_default_patience() { TRIAL_PATIENCE } else { system.patience }
}

/// The last trial of a system.
struct Tried {
    results: Results,
    /// What this trial has allowed for, unless its calls have timed out all the same.
    slowness: Option<Slowness>,
}

/// Runs a short test without faults, and others if the system may only have been too slow for it.
fn try_out(system: &System, store: &Path) -> Result<Tried, Failure> {
    let patience = patience_in_trial(system).as_secs();
    let _status = StatusLine::new(&format!(
        "trying the system without faults; a node may take {patience} s to start, and logs below {}",
        store.display()
    ));

    let usual = TestSpec::usual(for_trial(system), None, fresh_seed(), BackendKind::Processes);
    let trial = TestSpec { faults: Vec::new(), time: TRIAL_TIME, recovery: TRIAL_TIME, ..usual.clone() };

    let mut lab = Lab::clusters(1, store);
    let mut allowed: Option<Slowness> = None;

    loop {
        let test = allowed.map_or_else(|| trial.clone(), |slowness| slowness.allow(trial.clone(), &usual));
        let run = run_until_key_is_missed(&mut lab, test)?.keep(store)?;
        let seen = Slowness::of(&run.results, &run.folder)?;

        let summary = TrialSummary { allowed, seen, has_successes: run.results.total().ok > 0, nodes: trial.nodes };
        allowed = summary.next_allowance();
        if allowed.is_none() {
            return Ok(Tried { results: run.results, slowness: summary.advice() });
        }
    }
}

/// Runs a trial, and others with the next seeds for as long as each key happens to be written before it is read. That
/// is so in about one of ten, which leaves untried what the table `[http]` says of a missing key.
fn run_until_key_is_missed(lab: &mut Lab, test: TestSpec) -> Result<Trial, Failure> {
    let has_http = test.resolved()?.system().http.is_some();
    let mut trial = lab.run_one(test.clone())?;

    for number in 1..MAX_TRIALS {
        if !has_http || trial.verdict() != Verdict::Valid || !has_found_every_key(&*trial.history()?) {
            break;
        }
        trial = lab.run_one(TestSpec { seed: test.seed + number, ..test.clone() })?;
    }
    Ok(trial)
}

/// Returns true if there are reads of registers, and all have returned a value.
fn has_found_every_key(history: &History) -> bool {
    let mut reads = history.events.iter().filter(|event| event.f == "read" && event.kind != Kind::Invoke).peekable();
    let has_writes = history.events.iter().any(|event| event.f == "write");

    has_writes && reads.peek().is_some() && reads.all(|read| read.kind == Kind::Ok && !read.value.is_null())
}

/// Simulates the trial twice, and says whether the system works there and repeats.
fn try_simulation(trial: &TestSpec, store: &Path, name: &str) -> String {
    let _status = StatusLine::new("trying the system in simulation");
    let usual = TestSpec::usual(trial.system.clone(), None, trial.seed, BackendKind::Programs);
    let trial = TestSpec { rate: usual.rate, ..trial.clone() };

    let twice = programs::run(&trial, None, store).and_then(|first| match first.results.verdict {
        Verdict::Valid => programs::repeat(&first.folder, &trial, store),
        _ => Ok(first),
    });
    let obstacle = match twice {
        Ok(run) if run.results.verdict != Verdict::Valid => run.results.headline(),
        Ok(run) => match run.results.environment.world.and_then(|world| world.difference) {
            Some(difference) => return format!("It runs in simulation, but does not repeat there: {difference}."),
            None => return format!("It also runs in simulation, where a seed repeats a run: grudge sim {name}"),
        },
        Err(failure) => failure.to_string(),
    };

    if interrupt::requested() {
        return format!("Its simulation was interrupted; the logs of its nodes are below {}.", store.display());
    }
    format!("It does not run in simulation: {obstacle}")
}

/// Says whether the system works, and otherwise what is most likely wrong.
fn judge(system: &System, results: &Results, slowness: Option<Slowness>, run: &Path) -> (Exit, String) {
    let crash = results.crashed_node().map(|node| log_of_crash(system, &run.join("nodes").join(node).join("log")));
    let samples = errors_to_show(results, run);
    let errors = advice::on_errors(system, &samples);

    // A client may leave out an operation, such as a compare-and-set. The trial is `unknown` if it cannot do without it.
    let is_left_out =
        |calls: &Operations| results.verdict == Verdict::Valid && calls.errors.keys().all(|error| error == UNSUPPORTED);
    let never_succeeded = results.operations.iter().filter(|(_, calls)| calls.ok == 0 && !is_left_out(calls));
    let mut refused: Vec<String> =
        never_succeeded.map(|(f, calls)| format!("No `{f}` has succeeded: {}.", calls.frequent_errors(3))).collect();

    if !refused.is_empty() {
        refused.push(outcome(results));

        // What the clients have met is then only a consequence.
        if let Some(crash) = crash {
            return (Exit::Unknown, refused.join("\n") + "\n" + &crash);
        }

        refused.extend(errors);
        refused.push(match system.http.is_some() {
            true => "The table [http] must have the requests of your server, and its answer for a missing key.".into(),
            false if slowness == Some(Slowness::Backlog) => {
                "If the application is only slow to work off a backlog, test it with a lower --rate and a longer \
                 --recovery. Otherwise correct the requests in the client of your test, such as plan.py."
                    .into()
            }
            false if results.spec.workload == planned::NAME => {
                "Put the requests of your application into the client of your test, such as plan.py.".into()
            }
            false => "The `protocol` or `client` of the file must be one that the server understands.".into(),
        });
        return (Exit::Unknown, refused.join("\n"));
    }

    let served = format!(
        "The system runs: {} operations have succeeded on {}.",
        results.total().ok,
        results.spec.nodes_and_clients()
    );
    let errors: String = crash.iter().chain(&errors).map(|line| format!("\n{line}")).collect();
    let hint = match results.verdict {
        Verdict::Valid => return (Exit::Valid, served + &errors),
        _ if samples.iter().any(|sample| advice::follower_entry(sample).is_some()) => "",
        Verdict::Invalid { .. } if results.spec.nodes > 1 && system.roles.fixed_size().is_none() => {
            " Do the nodes know each other, by {peers}?"
        }
        _ if results.judgements.iter().any(|record| record.doubt.is_some_and(Doubt::is_about_speed)) => {
            " Those are options of `grudge test`."
        }
        _ => "",
    };
    (
        Exit::from(&results.verdict),
        format!("{served}\nBut the trial is {}. {}{hint}{errors}", results.verdict.name(), outcome(results)),
    )
}

/// Quotes the log of a node that has crashed without any fault.
fn log_of_crash(system: &System, log: &Path) -> String {
    let lines: String = last_lines(log, &system.log_mask()).iter().map(|line| format!("\n  {line}")).collect();
    format!("The log of the node that has crashed is {}. It ends with:{lines}", log.display())
}

/// Returns the headline of a trial, or else the reason why its checks had nothing to go by.
fn outcome(results: &Results) -> String {
    match results.cause_of_doubts().and_then(|record| record.verdict.reason()) {
        Some(reason) => format!("{}.", capitalized(reason.trim_end_matches('.'))),
        None => results.headline(),
    }
}

/// Returns the errors that may show a mistake in the file, the likeliest first. In a valid trial, a definite failure such as that of a
/// compare-and-set is ordinary, unless the operation has never succeeded.
fn errors_to_show(results: &Results, run: &Path) -> Vec<ErrorSample> {
    let is_suspect = |sample: &ErrorSample| {
        let calls = results.operations.get(&sample.f);
        let is_unusual = sample.error != UNSUPPORTED && calls.is_some_and(|calls| calls.ok == 0 || calls.info > 0);
        advice::is_refused_read(sample) || is_unusual
    };

    let mut samples = exchanges::errors(run);
    samples.retain(|sample| is_suspect(sample) || results.verdict != Verdict::Valid);
    samples.sort_by_key(|sample| Reverse((is_suspect(sample), sample.count)));

    // One mistake makes the same error in all operations, which must not crowd out the error of another.
    let mut seen = BTreeSet::new();
    let (mut first, repeated): (Vec<_>, Vec<_>) =
        samples.into_iter().partition(|sample| seen.insert(sample.error.clone()));
    first.extend(repeated);
    first
}
