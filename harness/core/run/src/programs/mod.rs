//! Runs of unmodified programs in deterministic time.
//!
//! ```text
//! this process        creates the run's folder, and adds the world's record to the results
//!  └─ grudge world    the supervisor: a sandbox with a `grudge_world::World`
//!      └─ grudge guest    the harness of a run on real processes, as the first program of that world
//!          └─ nodes and clients
//! ```
//!
//! So a system is started, asked, broken and checked by the same code as in `grudge test`. Only the network, the clocks
//! and the disks are the world's ([`grudge_linux::simulation`]). The guest sees its folder at one fixed path and has a
//! fixed [`environment`], since every byte of either can change what programs do.
//!
//! The caller needs no sandbox, so any number of runs can be made from the threads of one process.
//!
//! While a node leads, the nodes are asked for the leader only once a second, except around a step that waits for a
//! change of leader. Triggers on log lines and connections act before the node makes another call. A trigger on a file
//! holds its call while other threads run for 3 ms.

pub(crate) mod branch;
pub mod command;
mod computations;
mod environment;
mod inputs;
pub mod order;
mod progress;
mod study;
#[cfg(all(feature = "programs", target_os = "linux"))]
pub mod supervisor;
pub mod trunks;

use std::fs::{self, File};
use std::io::{Read, Seek};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, anyhow};
use environment::Variables;
use grudge_checkers::history::{History, csv};
use grudge_checkers::verdict::Verdict;
use grudge_linux::inheritance;
use grudge_linux::kernel::prctl;
use grudge_reports::{CheckRecord, Environment, Results, RowResult, WorldRecord};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::spec::exhibit::ExhibitFiles;
use grudge_testbed::store::{self, RunFolder, SYSTEM_CALLS, WORLD};
use grudge_testbed::system::System;
use jiff::Timestamp;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use order::{Inspection, Order, Report};
pub use study::{lacks_data, run_without_snapshots, study};

use super::runner::caveats::Caveat;
use super::runner::check_outcome::CheckOutcome;
use super::scratch::{Purpose, Scratch};
use super::{FinishedRun, folder, subprocess};

/// The path at which the programs of a world see the run's folder.
pub(crate) const FOLDER_INSIDE: &str = "/run/grudge";

/// The files of the world in its folder.
const DIGESTS: &str = "digests";
const INPUTS: &str = "inputs.txt";
const REPORT: &str = "report.json";

/// The name of the check that fails if the world has.
pub const CHECK: &str = "simulation";

/// The instruction whose result no seed fixes on a machine that lacks some traps, with the reason.
const UNTRAPPED: &str = if cfg!(target_arch = "aarch64") {
    "the counter `cntvct_el0`, which Linux can hide only since 6.12"
} else {
    "`rdrand`, which cannot be hidden on this processor"
};

/// Interval between two looks at the supervisor.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns the failure of a build that cannot simulate programs, if this is one.
pub fn check_built() -> Result<(), Failure> {
    BackendKind::Programs.check_machine()?;
    if cfg!(feature = "programs") { Ok(()) } else { Err(Failure::left_out("the simulation of programs", "programs")) }
}

/// Checks that a test can be simulated, and installs its system.
fn prepare(spec: &TestSpec) -> Result<System, Failure> {
    check_built()?;
    spec.check()?;

    let (system, _) = spec.resolve(BackendKind::Programs)?;
    system.check_credentials()?;
    system.installation().install()?;
    system.installation().check()?;
    Ok(system)
}

/// Simulates a test, and writes its folder below `store`. The folder has results, but no report until [`conclude`].
///
/// # Errors
/// The test is invalid, its cluster does not start, or the harness has failed.
pub fn run(spec: &TestSpec, row: Option<ExhibitFiles>, store: &Path) -> Result<FinishedRun, Failure> {
    run_order(&Stop::never(), spec, row, store, None, |order| order)
}

/// Is told the time of a run now and then, on another thread.
pub type OnTime<'f> = &'f (dyn Fn(Duration) + Sync);

/// Does the same for a user who waits for it.
pub fn watch(
    spec: &TestSpec,
    row: Option<ExhibitFiles>,
    store: &Path,
    on_time: OnTime<'_>,
) -> Result<FinishedRun, Failure> {
    run_order(&Stop::never(), spec, row, store, Some(on_time), |order| order)
}

fn run_order(
    stop: &Stop,
    spec: &TestSpec,
    row: Option<ExhibitFiles>,
    store: &Path,
    on_time: Option<OnTime<'_>>,
    change: impl FnOnce(Order) -> Order,
) -> Result<FinishedRun, Failure> {
    run_in_folder(spec, row, store, |folder, system| {
        let order = change(Order::of(folder, spec, system));
        let run = || supervise(&order, &environment::of(system), stop);

        match on_time {
            Some(on_time) => progress::watch(&folder.history(), on_time, run),
            None => run(),
        }
    })
}

/// Creates the folder of a run, lets `run` fill it, and completes its results.
fn run_in_folder(
    spec: &TestSpec,
    row: Option<ExhibitFiles>,
    store: &Path,
    run: impl FnOnce(&RunFolder, &System) -> Result<Report, Failure>,
) -> Result<FinishedRun, Failure> {
    let system = prepare(spec)?;
    let started = Timestamp::now();
    let folder = folder::create(store, BackendKind::Programs, spec, started)?;

    let report = run(&folder, &system)?;
    let mut results = results_of(spec, &folder, started, report)?;
    results.museum = row.map(|row| RowResult::of(row, &results, &folder, &system.log_mask()));

    results.write_json(&folder)?;
    Ok(FinishedRun::new(results, folder))
}

/// Makes the report of a run that is to be shown. If it has failed, it is run a second time first, to prove that it
/// repeats and to list the calls that led to its violation. A [`study()`] may have done that already.
pub fn conclude(FinishedRun { mut results, folder, .. }: FinishedRun) -> Result<FinishedRun, Failure> {
    let has_repeated = results.environment.world.as_ref().is_some_and(|world| world.has_repeated == Some(true));

    if matches!(results.verdict, Verdict::Invalid { .. }) && !has_repeated && !interrupt::requested() {
        let again = Repetition::in_temporary_folder(&folder, &results.spec)?;
        let report = again.run(|order| Order { traced: Some(results.telling_times()), ..order });
        drop(fs::rename(world_file(&again.folder, SYSTEM_CALLS), world_file(&folder, SYSTEM_CALLS)));

        // Ctrl-C has cut the second run short, which says nothing about the first.
        if !interrupt::requested() {
            let difference = report
                .map_or_else(|failure| Some(format!("the second run failed: {failure}")), |it| again.difference(&it));
            note_repetition(&mut results, difference);
        }
        results.write_json(&folder)?;
    }

    Ok(FinishedRun::new(grudge_reports::rewrite(&folder)?, folder))
}

/// Runs a simulated run again, exactly as it was, with a new folder below `store`.
pub fn repeat(recorded: &RunFolder, spec: &TestSpec, store: &Path) -> Result<FinishedRun, Failure> {
    let started = Timestamp::now();
    let name = format!("{}{}", BackendKind::Programs.folder_prefix(), spec.name());
    let again = Repetition::new(recorded, spec, RunFolder::create(store, &name, started)?, None)?;

    let report = again.run(|order| order)?;
    let difference = again.difference(&report);
    let mut results = results_of(spec, &again.folder, started, report)?;
    note_repetition(&mut results, difference);

    results.write_json(&again.folder)?;
    Ok(FinishedRun::new(grudge_reports::rewrite(&again.folder)?, again.folder))
}

/// Runs a simulated run again up to a moment, and lets the user look at a node there. Returns true if the tool has
/// succeeded.
pub fn inspect(recorded: &RunFolder, spec: &TestSpec, inspection: Inspection) -> Result<bool, Failure> {
    let again = Repetition::in_temporary_folder(recorded, spec)?;
    let at = inspection.at;

    result_of_inspection(again.run(|order| Order { inspection: Some(inspection), ..order })?, at)
}

fn result_of_inspection(report: Report, at: Duration) -> Result<bool, Failure> {
    match report {
        Report { halt: Some(halt), .. } => Err(anyhow!(halt).into()),
        Report { tool_has_succeeded: Some(has_succeeded), .. } => Ok(has_succeeded),
        _ => Err(Failure::BadArguments(format!("the run has ended before {:.3} s", at.as_secs_f64()))),
    }
}

/// Runs a simulated run again, and returns the list of its calls in these times of its history.
pub fn trace(recorded: &RunFolder, spec: &TestSpec, times: std::ops::Range<Duration>) -> Result<String, Failure> {
    let again = Repetition::in_temporary_folder(recorded, spec)?;
    let report = again.run(|order| Order { traced: Some(times), ..order })?;

    if let Some(difference) = again.difference(&report) {
        tracing::warn!("this is not the recorded run: {difference}");
    }
    Ok(fs::read_to_string(world_file(&again.folder, SYSTEM_CALLS)).context("cannot read the list of calls")?)
}

fn world_file(folder: &RunFolder, name: &str) -> PathBuf {
    folder.path().join(WORLD).join(name)
}

/// Completes the results that the guest has written. A world that has halted gets a summary of its operations
/// so far, and no verdict.
fn results_of(spec: &TestSpec, folder: &RunFolder, started: Timestamp, report: Report) -> Result<Results, Failure> {
    let mut results = match report.halt {
        None => Results::read(folder)?,
        Some(halt) => {
            let history = history_so_far(folder).context("cannot complete the history")?;
            Results::new(spec.clone(), started, &history, vec![failure_of_world(&halt)])?
                .in_environment(Environment::here())
        }
    };

    // The guest's clock and paths mean nothing outside.
    results.started = started;
    results.spec = spec.clone();
    results.environment.simulated = true;
    results.environment.world = Some(report.record);
    Ok(results)
}

/// Returns the result of a run that says nothing about its system, since the world lacks something.
fn failure_of_world(reason: &str) -> CheckRecord {
    CheckOutcome::Inconclusive(format!("{reason}; `grudge test` runs it on real processes")).record(CHECK)
}

/// Returns the whole events of a run that has halted. If that was before its history began, an empty one is written.
fn history_so_far(folder: &RunFolder) -> anyhow::Result<History> {
    let file = File::options().create(true).append(true).read(true).open(folder.history())?;
    if file.metadata()?.len() == 0 {
        csv::Writer::new(file)?.flush()?;
        return Ok(History::default());
    }

    let (history, _cut_off) = csv::read(file);
    Ok(history)
}

/// Records the comparison with another run of the same test. A violation stays one, since its history is real.
fn note_repetition(results: &mut Results, difference: Option<String>) {
    if let Some(difference) = &difference {
        Caveat::warning("does not repeat", difference.clone()).add_to(&mut results.judgements);
    }
    if let Some(world) = &mut results.environment.world {
        world.has_repeated = Some(difference.is_none());
        world.difference = difference;
    }
}

/// A second run of the test of a folder.
struct Repetition<'a> {
    recorded: &'a RunFolder,
    spec: &'a TestSpec,
    system: System,
    folder: RunFolder,
    _temporary: Option<Scratch>,
}

impl<'a> Repetition<'a> {
    fn in_temporary_folder(recorded: &'a RunFolder, spec: &'a TestSpec) -> Result<Repetition<'a>, Failure> {
        let temporary = Scratch::create(recorded.path(), Purpose::Repetition);
        let temporary = temporary.with_context(|| format!("cannot write in {}", recorded.path().display()))?;

        let folder = RunFolder::create(temporary.path(), "run", Timestamp::now())?;
        Repetition::new(recorded, spec, folder, Some(temporary))
    }

    fn new(
        recorded: &'a RunFolder,
        spec: &'a TestSpec,
        folder: RunFolder,
        temporary: Option<Scratch>,
    ) -> Result<Repetition<'a>, Failure> {
        // The test is copied as it was written, with the bundled clients that were laid beside it.
        let copy = || -> std::io::Result<()> {
            for entry in fs::read_dir(recorded.path())? {
                let path = entry?.path();
                if path == recorded.test() || path.extension().is_some_and(|extension| extension == "py") {
                    fs::copy(&path, folder.path().join(path.file_name().unwrap_or_default()))?;
                }
            }
            Ok(())
        };
        copy().with_context(|| format!("cannot copy the test of {}", recorded.path().display()))?;

        Ok(Repetition { recorded, spec, system: prepare(spec)?, folder, _temporary: temporary })
    }

    fn run(&self, change: impl FnOnce(Order) -> Order) -> Result<Report, Failure> {
        let order = Order::of(&self.folder, self.spec, &self.system).repeating(self.recorded.path());
        supervise(&change(order), &environment::of(&self.system), &Stop::never())
    }

    /// Describes the first point at which this run has left the recorded one, and the inputs that may be the reason.
    fn difference(&self, report: &Report) -> Option<String> {
        let recorded = Results::read(self.recorded).ok().and_then(|results| results.environment.world);
        difference(self.recorded.path(), recorded.as_ref(), self.folder.path(), report)
    }
}

/// Compares a run with the first one, each of which has a folder.
fn difference(first: &Path, recorded: Option<&WorldRecord>, second: &Path, report: &Report) -> Option<String> {
    let point = first_difference(recorded, report)?;

    let read = |folder: &Path| fs::read_to_string(folder.join(WORLD).join(INPUTS)).unwrap_or_default();
    let reason = inputs::changes(&read(first), &read(second)).unwrap_or_else(|| other_reason(&report.record));
    Some(format!("{point}; {reason}"))
}

/// Names the point at which a run has left the recorded one, if it has.
fn first_difference(recorded: Option<&WorldRecord>, report: &Report) -> Option<String> {
    match (&report.divergence, recorded) {
        (Some(point), _) => Some(format!("two runs first differ at {point}")),
        (None, Some(recorded)) if recorded.digest != report.record.digest => {
            Some("two runs have different digests".to_owned())
        }
        (None, _) => None,
    }
}

fn other_reason(record: &WorldRecord) -> String {
    let suspect = match record.traps_cpuid {
        true => {
            "a program may read something of the real machine, or find what the first run has left there".to_owned()
        }
        false => format!("a program may use {UNTRAPPED}"),
    };
    format!("their files are the same, so {suspect}")
}

/// Carries out an order, and returns the report of its last world.
fn supervise(order: &Order, variables: &Variables, stop: &Stop) -> Result<Report, Failure> {
    computations::carry_out(order, |order| run_supervisor(order, variables, stop))
}

/// Runs a supervisor to its end, and returns its report.
fn run_supervisor(order: &Order, variables: &Variables, stop: &Stop) -> Result<Report, Failure> {
    let advice = || format!("cannot write in {}: {}", order.folder.display(), store::ADVICE);
    let world = order.folder.join(WORLD);
    fs::create_dir_all(&world).with_context(advice)?;
    let mut errors = tempfile::tempfile_in(&world).with_context(advice)?;

    let mut command = supervisor_command(order, variables)?;
    if order.inspection.is_none() {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(errors.try_clone().with_context(advice)?);
    }

    let status = wait(command, stop).context("cannot run `grudge world`")?;
    let stderr = read_errors(&mut errors).with_context(advice)?.into_bytes();
    check_exit(&Output { status, stdout: Vec::new(), stderr }, &order.folder)?;
    Ok(take_report(&order.folder)?)
}

/// Returns the command of a supervisor, which ends with the thread that starts it.
fn supervisor_command(order: &Order, variables: &Variables) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("cannot find grudge's own program file")?);
    command.arg("world").arg(serde_json::to_string(order).context("the run's path is not UTF-8")?);
    command.env_clear().envs(variables.clone());

    // A debugger needs the terminal. Otherwise Ctrl-C shall reach the supervisor only once, from here.
    if order.inspection.is_none() {
        command.process_group(0);
    }

    let prepare = || {
        // A shell lets its background jobs ignore SIGINT, by which a run is cut short.
        inheritance::reset_signals();
        prctl::set_pdeathsig(Signal::SIGKILL)?;

        // With huge pages, the allocator would take 8 MB in each of the world's many small processes. Nodes get them
        // back.
        Ok(prctl::set_thp_disable(true)?)
    };

    // SAFETY: between fork and exec only plain system calls are made.
    unsafe { command.pre_exec(prepare) };
    Ok(command)
}

/// Returns all that a supervisor has written to standard error.
fn read_errors(errors: &mut File) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    errors.rewind()?;
    errors.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Fails with the message of a supervisor that has written no report. Its paths are those of this folder then.
fn check_exit(output: &Output, folder: &Path) -> Result<(), Failure> {
    let message = String::from_utf8_lossy(&output.stderr).replace(FOLDER_INSIDE, &store::relative(folder));
    subprocess::check_exit("sim", &Output { stderr: message.into_bytes(), ..output.clone() })
}

/// Reads the report of a supervisor in a run's folder, and removes it.
fn take_report(folder: &Path) -> anyhow::Result<Report> {
    let file = folder.join(WORLD).join(REPORT);
    let report = fs::read(&file).context("`grudge world` has left no report")?;

    fs::remove_file(&file).with_context(|| format!("cannot remove {}", file.display()))?;
    serde_json::from_slice(&report).context("cannot read the report of `grudge world`")
}

/// Runs a command, and passes Ctrl-C or a request to stop on to it.
fn wait(mut command: Command, stop: &Stop) -> std::io::Result<ExitStatus> {
    let mut child = command.spawn()?;
    while !interrupt::requested() && !stop.requested() {
        match child.try_wait()? {
            Some(status) => return Ok(status),
            None => std::thread::sleep(POLL_INTERVAL),
        }
    }

    // It is not reaped yet, so the number is still its own.
    let _ = kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT);
    child.wait()
}
