//! `grudge sim -- COMMAND`: runs one program in a simulated world, or looks for a seed with which it fails.

use std::fs;
use std::ops::{ControlFlow, Range};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use grudge_lab::{Budget, all_cores, run_numbered};
use grudge_reports::terminal;
use grudge_run::programs::command::{CommandOutcome, CommandRequest, CommandRun, Ending};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::{counted, quoted};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::text::escaped;
use grudge_testbed::console::{interrupt, program, width};
use grudge_testbed::spec::{check_processors, fresh_seed};
use grudge_testbed::store;

use super::{SimArgs, reproduce_command};
use crate::spec_args::CommandOptions;

/// The simulated time after which a command counts as hanging.
const USUAL_TIME_LIMIT: Duration = Duration::from_secs(3_600);

/// The exit code of a command that was out of time, as timeout(1) has it.
const OUT_OF_TIME: i32 = 124;

pub(super) fn run(args: &SimArgs) -> Result<Exit, Failure> {
    let options = args.spec.of_command().filter(|_| !args.shrink && !args.json && !args.programs);
    let Some(CommandOptions { seed, time, processors }) = options else {
        let known = "--seed, --seeds, --until-failure, --jobs, --time, --processors and --store";
        return Err(Failure::BadArguments(format!("a command has no workload and no faults; its options are {known}")));
    };
    check_processors(processors)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;

    if time.is_some_and(|time| !time.is_positive()) {
        return Err(Failure::BadArguments(
            "--time is the time after which the command is killed, and must be above 0".into(),
        ));
    }

    let time_limit = time.map_or(USUAL_TIME_LIMIT, |time| time.unsigned_abs());
    let mut request =
        CommandRequest::new(args.command.clone(), seed.unwrap_or_else(fresh_seed), time_limit, &args.store)?;
    request.processors = processors;

    match &args.seeds {
        Some(seeds) => search(args, &request, seeds.clone()),
        None if args.until_failure => search(args, &request, request.seed..i64::MAX.cast_unsigned()),
        None => run_once(request),
    }
}

/// Runs one seed, and ends as its command has.
fn run_once(request: CommandRequest) -> Result<Exit, Failure> {
    let run = request.run(true)?;
    store::point_latest(&run.folder).context(store::ADVICE)?;

    let code = match &run.outcome.ending {
        Ending::Halted(reason) => {
            terminal::print_status(&shown(&advice(&run)));
            return Err(anyhow::anyhow!("seed {}: {reason}", run.request.seed).into());
        }
        Ending::OutOfTime => OUT_OF_TIME,
        Ending::Interrupted => of_signal(nix::libc::SIGINT),
        Ending::Status(status) => {
            let status = ExitStatus::from_raw(*status);
            status.code().or(status.signal().map(of_signal)).unwrap_or_default()
        }
    };
    terminal::print_status(&summary(&run));

    // `Exit` has only Grudge's own codes. All output has been flushed.
    std::process::exit(code)
}

/// Returns the exit code by which a shell reports a signal.
fn of_signal(signal: i32) -> i32 {
    128 + signal
}

/// Runs seeds until the command fails with one, and shows that.
fn search(args: &SimArgs, request: &CommandRequest, seeds: Range<u64>) -> Result<Exit, Failure> {
    let status = StatusLine::new("starting");
    let of_wanted = args.seeds.as_ref().map(|seeds| format!(" of {}", seeds.end - seeds.start)).unwrap_or_default();
    let done = AtomicU64::new(0);

    let try_seed = |seed| {
        let mut request = request.clone();
        request.seed = seed;

        let run = request.run(false)?;
        status.set_step(format!("{}{of_wanted} seeds", done.fetch_add(1, Ordering::Relaxed) + 1));

        let is_last = !run.outcome.ending.is_success() || interrupt::requested();
        let run = Unkept(Some(run));
        Ok(if is_last { ControlFlow::Break(Some(run)) } else { ControlFlow::Continue(None) })
    };

    let mut runs = run_numbered(seeds, args.jobs.map_or_else(all_cores, usize::from), Budget::UNLIMITED, try_seed)?;
    let last = runs.pop_if(|run| run.is_some()).flatten();
    let passed = format!("the command has passed with {}", counted(runs.len(), "seed"));

    let Some(mut run) = last.filter(|_| !interrupt::requested()).and_then(Unkept::keep) else {
        drop(status);
        terminal::print_fitted(&format!("{}{passed}\n", if interrupt::requested() { "interrupted: " } else { "" }));
        return Ok(if interrupt::requested() { Exit::Unknown } else { Exit::Valid });
    };

    let is_halted = matches!(run.outcome.ending, Ending::Halted(_));
    if !is_halted {
        status.set_step("repeating the failure");
        run.confirm()?;
    }
    drop(status);

    store::point_latest(&run.folder).context(store::ADVICE)?;
    run.show_output();

    let again = width::command("reproduce", &reproduce_command(run.request.seed, std::env::args()));
    terminal::print_fitted(&format!("{passed} before this one\n{}{}\n", summary(&run), escaped(&again)));
    Ok(if is_halted { Exit::Unknown } else { Exit::Invalid })
}

/// A run whose folder is removed, unless it is kept.
struct Unkept(Option<CommandRun>);

impl Unkept {
    fn keep(mut self) -> Option<CommandRun> {
        self.0.take()
    }
}

impl Drop for Unkept {
    fn drop(&mut self) {
        if let Some(run) = &self.0 {
            let _ = fs::remove_dir_all(&run.folder);
        }
    }
}

fn summary(run: &CommandRun) -> String {
    let CommandOutcome { ending, time, world, .. } = &run.outcome;
    let processors = counted(world.processors as usize, "processor");

    let mut lines = vec![
        format!(
            "seed {}, {processors}: {ending} after {:.3} s of simulated time",
            run.request.seed,
            time.as_secs_f64()
        ),
        world.sentence().trim_end().to_owned(),
    ];
    lines.extend(world.difference.iter().map(|difference| format!("warning: {difference}")));

    if !ending.is_success() {
        lines.extend(advice(run));
    }
    shown(&lines)
}

/// Returns the lines that help to understand a failure.
fn advice(run: &CommandRun) -> Vec<String> {
    let CommandOutcome { limitations, world, .. } = &run.outcome;
    let warnings = limitations.iter().chain(&world.slowdown).map(|limitation| format!("warning: {limitation}"));

    let debug = format!("{} debug {}", program::name(), quoted(&store::relative(&run.folder)));
    warnings.chain([width::command("look at its last moment", &debug)]).collect()
}

fn shown(lines: &[String]) -> String {
    lines.iter().map(|line| escaped(line) + "\n").collect()
}
