//! `grudge check`: checks histories of any origin.
//!
//! Several files are checked in parallel. If one cannot be read, the others are still checked. Ctrl-C ends the check of
//! a single file at once; of several files, no further one is begun.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::Context;
use grudge_checkers::agreement;
use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{Assumed, Choice, Judged, Refusal};
use grudge_checkers::history::log::{LogFile, LogReading, Survey};
use grudge_checkers::log_check::LogRequest;
use grudge_checkers::verdict::Verdict;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::store;
use grudge_testbed::store::json;
use rayon::prelude::*;

pub(super) use self::args::CheckArgs;
use self::checked::CheckedHistory;
use self::mapping::Readings;
use self::watchdog::Watchdog;
use super::history_input::{HistoryInput, is_standard_input};

mod args;
mod bytes;
mod checked;
mod convert;
mod draw;
mod events;
mod logs;
mod mapping;
mod memory;
mod own_checks;
mod presets;
mod program;
mod progress;
mod proposal;
mod watchdog;
mod watching;

/// The files of one history, with what was asked about them.
struct Task<'a> {
    args: &'a CheckArgs,
    readings: Readings,
    inputs: Vec<HistoryInput>,
    /// The line that shows the progress, if this is the only history.
    status: Option<&'a StatusLine>,
    /// Present if this is the only history, since it ends the program.
    watchdog: Option<Watchdog>,
    begun: Instant,
}

pub(super) fn run(args: &CheckArgs) -> Result<Exit, Failure> {
    if args.files.iter().filter(|file| is_standard_input(file)).count() > 1 {
        return Err(Failure::BadArguments("`-` (standard input) can be given only once".to_owned()));
    }

    let readings = mapping::log_readings(args)?;
    let histories: Vec<&[PathBuf]> = args.files.chunks(if args.merges() { args.files.len() } else { 1 }).collect();
    if histories.len() > 1 && (args.to.is_some() || args.graph.is_some()) {
        let option = if args.to.is_some() { "--output converts" } else { "--graph draws" };
        return Err(Failure::BadArguments(format!("{option} one history: give one file to read, or --merge")));
    }
    if let Some(to) = &args.to {
        return convert::run(&Task::new(&args.files, args, &readings, None)?, to);
    }

    interrupt::install_handlers().context("cannot install signal handlers")?;
    let checked = check_all(&histories, args, &readings);
    let wanted = histories.len();
    let left = wanted - checked.len();

    // Results are printed even if another file cannot be read.
    let is_toml = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "toml");
    let mut judged = Vec::new();
    let mut failures = Vec::new();
    for result in checked {
        match result {
            Ok(checked) => judged.push(checked),
            Err(Failure::BadArguments(why)) if args.files.iter().any(is_toml) => {
                failures.push(Failure::BadArguments(format!(
                    "{why}\na TOML file is no history; give a mapping with --mapping"
                )));
            }
            Err(failure) => failures.push(failure),
        }
    }

    print(&judged, args)?;

    let mut worst = judged.into_iter().fold(Verdict::Valid, |worst, checked| worst.worst(checked.verdict));
    if left > 0 {
        let reason = format!("interrupted: {left} of {wanted} histories were not checked");
        terminal::print_error(&reason);
        worst = worst.worst(Verdict::Unknown { reason });
    }

    if matches!(worst, Verdict::Invalid { .. }) && args.draw.is_none() && !args.json {
        super::next_step::suggest_option("draw the counterexample", "--draw FOLDER");
    }

    // The caller prints the error that is returned.
    let mut failures = failures.into_iter();
    let Some(last) = failures.next_back() else { return Ok(Exit::from(&worst)) };
    failures.for_each(|failure| terminal::print_error(&failure.to_string()));
    Err(last)
}

fn print(judged: &[CheckedHistory], args: &CheckArgs) -> anyhow::Result<()> {
    let text = if args.json {
        json::pretty(judged).context("cannot write the results as JSON")? + "\n"
    } else {
        judged.iter().map(CheckedHistory::to_text).collect::<String>() + &checked::summary(judged)
    };

    if !judged.is_empty() {
        terminal::print(&text);
    }
    Ok(())
}

/// Checks all histories in parallel. Those that have not begun at Ctrl-C have no result.
fn check_all(
    histories: &[&[PathBuf]],
    args: &CheckArgs,
    readings: &[LogReading],
) -> Vec<Result<CheckedHistory, Failure>> {
    let total = histories.len();
    let status = StatusLine::new("reading");
    let done = AtomicUsize::new(0);

    let checked = histories.par_iter().filter(|_| !interrupt::requested()).map(|files| {
        let begun = Instant::now();
        let checked = match files {
            [folder] if store::is_run(folder) && args.is_plain() => own_checks::check(folder, args),
            _ => Task::new(files, args, readings, (total == 1).then_some(&status)).and_then(|task| task.check()),
        };

        status.set_step(format!("{} of {total} histories checked", done.fetch_add(1, Ordering::Relaxed) + 1));
        checked.map(|checked| checked.after(begun.elapsed()))
    });

    match total {
        1 => progress::until_interrupted(&status, || checked.collect()),
        _ => checked.collect(),
    }
}

impl<'a> Task<'a> {
    fn new(
        files: &[PathBuf],
        args: &'a CheckArgs,
        readings: &[LogReading],
        status: Option<&'a StatusLine>,
    ) -> Result<Task<'a>, Failure> {
        let input =
            |file: &PathBuf| if store::is_run(file) { HistoryInput::of_run(file) } else { HistoryInput::new(file) };
        let watchdog = status.map(|_| args.watchdog());
        let inputs: Vec<HistoryInput> = files.iter().map(input).collect::<Result<_, _>>()?;
        Ok(Task {
            args,
            readings: Readings::new(readings, args, &inputs),
            inputs,
            status,
            watchdog,
            begun: Instant::now(),
        })
    }

    /// Returns the name of the history in results.
    fn name(&self) -> String {
        self.inputs.iter().map(HistoryInput::name).collect::<Vec<_>>().join(" + ")
    }

    /// Returns true unless it is one file of events in the order of time, which is checked while it is read.
    fn is_log(&self) -> bool {
        self.args.needs_log() || self.inputs[0].is_parquet() || self.survey(0).is_log()
    }

    fn survey(&self, file: usize) -> Survey {
        Survey::of(&self.inputs[file], &self.readings.of_log.mapping)
    }

    /// Checks the history. A program of the user may expect whole values where they only look like pairs of key and
    /// value, so it gets those if it does not accept their halves.
    fn check(mut self) -> Result<CheckedHistory, Failure> {
        let mut first = self.check_as_read()?;
        if !first.is_keyed || self.args.independent.is_some() {
            return Ok(first);
        }

        first.assume(&Assumed::unless("each value is a pair of key and value", "--independent=false"));
        if self.args.model_program.is_none() {
            return Ok(first);
        }
        if first.verdict == Verdict::Valid || self.begun.elapsed() > self.args.time_limit() / 2 {
            return Ok(first);
        }

        self.readings.of_log.keyed = Some(false);
        self.readings.of_events.keyed = Some(false);
        let Ok(mut second) = self.check_as_read() else { return Ok(first) };
        let statement = "each pair is one value, since the model did not accept it as key and value";
        second.assume(&Assumed::unless(statement, "--independent"));

        Ok(match (&first.verdict, &second.verdict) {
            (_, Verdict::Valid) | (Verdict::Unknown { .. }, Verdict::Invalid { .. }) => second,
            _ => first,
        })
    }

    fn check_as_read(&self) -> Result<CheckedHistory, Failure> {
        let check = || if self.is_log() { logs::check(self) } else { events::check(self) };
        match &self.watchdog {
            Some(watchdog) => watchdog.guard(check, |reason| self.give_up(reason)),
            None => check(),
        }
    }

    fn files(&self) -> Vec<&dyn LogFile> {
        self.inputs.iter().map(|input| input as &dyn LogFile).collect()
    }

    /// Withdraws a verdict unless all plausible readings of the files give it, and returns a choice that does not.
    fn demand_agreement(&self, judged: &mut Judged, request: &LogRequest, is_keyed: bool) -> Option<Choice> {
        let mut reading = self.readings.of_log.clone();
        reading.keyed = is_keyed.then_some(true).or(reading.keyed);

        // The further readings have a time limit of their own, so that a slow first one does not leave them undecided.
        self.timed(|| agreement::demand(judged, &self.files(), &reading, request))
    }

    /// Prints that the verdict is unknown, and ends the program, since a checker cannot be stopped.
    fn give_up(&self, reason: String) {
        self.status.map(StatusLine::finish);
        self.inputs.iter().for_each(HistoryInput::remove_copy);
        grudge_testbed::system::LineProgram::kill_all();

        let title = self.args.title().unwrap_or_else(|| "the inferred model".to_owned());
        let checked = CheckedHistory::bare(self.name(), title, Verdict::Unknown { reason }, 0);
        let _ = print(&[checked.after(self.begun.elapsed())], self.args);
        std::process::exit(Exit::Unknown as i32);
    }

    /// Runs the check proper, whose time counts from the last of its reading.
    fn timed<T>(&self, check: impl FnOnce() -> T) -> T {
        self.watchdog.iter().for_each(Watchdog::restart_clock);
        let result = check();
        self.watchdog.iter().for_each(Watchdog::stop_clock);
        result
    }

    /// Returns the error for a file that is not understood, with a mapping that may fit it.
    fn misfit(&self, file: usize, problem: &str) -> Failure {
        Failure::BadArguments(problem.to_owned() + &proposal::advice(self, file))
    }

    fn refused(&self, refusal: &Refusal) -> Failure {
        let problem = format!("{}: {refusal}", self.name());
        match refusal {
            Refusal::NoModel(_) => {
                let names = Checker::all().map(Checker::name).collect::<Vec<_>>().join(", ");
                self.misfit(0, &format!("{problem}; name one with --model: {names}"))
            }
            Refusal::Unreadable(_) | Refusal::DamagedLog(_) | Refusal::NoValues(_) | Refusal::NoClients(_) => {
                self.misfit(0, &problem)
            }
            _ => Failure::BadArguments(problem),
        }
    }

    /// Returns a note if `--independent` has had no effect.
    fn unsplit_note(&self, is_keyed: bool) -> Option<String> {
        if self.args.independent != Some(true) || is_keyed {
            return None;
        }
        Some("--independent had no effect, since the history has keys of its own".to_owned())
    }
}
