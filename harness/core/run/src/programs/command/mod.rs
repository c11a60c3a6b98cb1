//! One command, such as a test suite, as the only program of a world.
//!
//! It runs on the machine of a node, so it sees the files of the real one, and all its changes to them are its own. That is
//! why each seed begins with the same files. Its run has a folder, but no history.

mod guest;
mod output;

use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;
use std::{fmt, fs};

use anyhow::Context;
use grudge_linux::container::describe_exit;
use grudge_reports::WorldRecord;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::store::{self, SYSTEM_CALLS, WORLD};
pub use guest::run_in_world;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::order::{Inspection, Order, Report};
use super::{check_built, difference, environment, result_of_inspection, supervise};
use crate::scratch::{Purpose, Scratch};

/// The folder in a store that has all such runs.
const FAMILY: &str = "sim-command";

/// The most calls of a thread in a row, of which the seed chooses one. Short turns find a race between neighbouring calls, and
/// long ones a thread that falls far behind. A server has the fault `preempt` for this.
const LONGEST_TURNS: [u32; 4] = [64, 1, 16, 4];

/// The files of a run, beside its request.
const ENDING: &str = "ending.json";
const RESULT: &str = "outcome.json";
const STDOUT: &str = "stdout";
const STDERR: &str = "stderr";

/// A command with all that its run depends on, beside the files of the machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CommandRequest {
    pub words: Vec<String>,
    pub seed: u64,
    /// The seed chooses them if absent.
    pub processors: Option<u32>,
    /// The simulated time after which it is killed.
    pub time_limit: Duration,
    working_folder: PathBuf,
    variables: BTreeMap<String, String>,
    /// The folder of all such runs. The command must not see that grow.
    family: PathBuf,
}

/// The way in which a command has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// It has ended by itself, with this status of wait(2).
    Status(i32),
    OutOfTime,
    Interrupted,
    /// The world could not go on, for this reason.
    Halted(String),
}

/// What has come of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CommandOutcome {
    pub ending: Ending,
    /// The simulated time from the start of the command to its end.
    pub time: Duration,
    /// The calls and options that the world has refused or ignored, in one sentence.
    pub limitations: Option<String>,
    pub world: WorldRecord,
}

/// A run that has ended.
pub struct CommandRun {
    pub request: CommandRequest,
    pub outcome: CommandOutcome,
    pub folder: PathBuf,
}

impl Ending {
    pub fn is_success(&self) -> bool {
        *self == Ending::Status(0)
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ending::Status(status) => write!(f, "the command {}", describe_ending(*status)),
            Ending::OutOfTime => f.write_str("the command was still running"),
            Ending::Interrupted => f.write_str("the command was interrupted"),
            Ending::Halted(reason) => f.write_str(reason),
        }
    }
}

fn describe_ending(status: i32) -> String {
    let status = ExitStatus::from_raw(status);
    match status.code() {
        Some(code) => format!("has ended with exit code {code}"),
        None => format!("was {}", describe_exit(status)),
    }
}

impl CommandRequest {
    /// Describes a command in the present folder, whose runs are written below `store`.
    pub fn new(words: Vec<String>, seed: u64, time_limit: Duration, store: &Path) -> Result<CommandRequest, Failure> {
        check_built()?;

        let family = store.join(FAMILY);
        let family = fs::create_dir_all(&family).and_then(|()| family.canonicalize());
        let family = family.with_context(|| format!("cannot write in {}: {}", store.display(), store::ADVICE))?;

        let variables = environment::with(|_| false).into_iter();
        let variables = variables.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let working_folder = std::env::current_dir().context("cannot find the working folder")?;

        Ok(CommandRequest {
            words,
            seed,
            processors: None,
            time_limit,
            working_folder,
            variables: variables.collect(),
            family,
        })
    }

    /// Runs it with a new folder. With `shows_output`, its output also goes to that of this process, as it is written.
    pub fn run(self, shows_output: bool) -> Result<CommandRun, Failure> {
        let folder = store::create_timestamped(&self.family, Timestamp::now())?;
        let run = || self.supervise(&folder, |order| order);

        let report = match if shows_output { output::follow(&folder, run) } else { run() } {
            Ok(report) => report,
            Err(failure) => {
                let _ = fs::remove_dir_all(&folder);
                return Err(failure);
            }
        };

        let outcome = self.outcome(&folder, report)?;
        write_json(&folder.join(RESULT), &outcome)?;
        Ok(CommandRun { request: self, outcome, folder })
    }

    fn supervise(&self, folder: &Path, change: impl FnOnce(Order) -> Order) -> Result<Report, Failure> {
        write_json(&folder.join(store::COMMAND), self)?;

        let hidden = Some(self.family.clone());
        let longest_turn = Some(LONGEST_TURNS[self.seed as usize % LONGEST_TURNS.len()]);
        let order = Order { processors: self.processors, longest_turn, hidden, ..Order::new(folder, self.seed, 1) };
        let variables = self.variables.iter().map(|(name, value)| (name.into(), value.into())).collect();
        supervise(&change(order), &variables, &Stop::never())
    }

    fn outcome(&self, folder: &Path, report: Report) -> anyhow::Result<CommandOutcome> {
        let Report { record: world, halt, last_exit, limitations, .. } = report;
        let ending = match halt {
            // A command that only computes is not reached by the interruption, and seems to spin.
            Some(_) if interrupt::requested() => Ending::Interrupted,
            Some(reason) => Ending::Halted(reason),
            None => read_json(&folder.join(ENDING))?,
        };
        let _ = fs::remove_file(folder.join(ENDING));

        let time = match ending {
            Ending::Status(_) => last_exit.unwrap_or_default(),
            Ending::OutOfTime => self.time_limit,
            Ending::Interrupted | Ending::Halted(_) => Duration::from_secs_f64(world.seconds),
        };
        Ok(CommandOutcome { ending, time, limitations, world })
    }
}

impl CommandRun {
    /// Returns true if a folder is that of such a run.
    pub fn is_in(folder: &Path) -> bool {
        folder.join(store::COMMAND).is_file()
    }

    pub fn read(folder: &Path) -> Result<CommandRun, Failure> {
        let request = read_json(&folder.join(store::COMMAND))?;
        Ok(CommandRun { request, outcome: read_json(&folder.join(RESULT))?, folder: folder.to_owned() })
    }

    /// Returns those in a store that have ended.
    pub fn all_in(store: &Path) -> impl Iterator<Item = CommandRun> {
        let entries = fs::read_dir(store.join(FAMILY)).into_iter().flatten().flatten();
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        folders.filter_map(|entry| CommandRun::read(&entry.path()).ok())
    }

    /// Returns the time at which it was made.
    pub fn started(&self) -> Option<Timestamp> {
        let written = fs::metadata(self.folder.join(store::COMMAND)).and_then(|file| file.modified());
        written.ok()?.try_into().ok()
    }

    /// Writes what it has written to the standard streams of this process.
    pub fn show_output(&self) {
        output::follow(&self.folder, || ());
    }

    /// Runs it a second time, and records whether that was the same run.
    pub fn confirm(&mut self) -> Result<(), Failure> {
        let again = self.repeat(|order| order)?;

        self.outcome.world.has_repeated = Some(again.difference.is_none());
        self.outcome.world.difference = again.difference;
        Ok(write_json(&self.folder.join(RESULT), &self.outcome)?)
    }

    /// Runs it again up to a moment, and lets the user look at it there. Returns true if the tool has succeeded.
    pub fn inspect(&self, inspection: Inspection) -> Result<bool, Failure> {
        let at = inspection.at;
        result_of_inspection(self.repeat(|order| Order { inspection: Some(inspection), ..order })?.report, at)
    }

    /// Runs it again, and returns the list of its calls in these times.
    pub fn trace(&self, times: Range<Duration>) -> Result<String, Failure> {
        let again = self.repeat(|order| Order { traced: Some(times), ..order })?;
        if let Some(difference) = &again.difference {
            tracing::warn!("this is not the recorded run: {difference}");
        }

        let calls = fs::read_to_string(again.folder.path().join(WORLD).join(SYSTEM_CALLS));
        Ok(calls.context("cannot read the list of calls")?)
    }

    fn repeat(&self, change: impl FnOnce(Order) -> Order) -> Result<Repetition, Failure> {
        let folder = Scratch::create(&self.folder, Purpose::Repetition);
        let folder = folder.with_context(|| format!("cannot write in {}", self.folder.display()))?;

        let report = self.request.supervise(folder.path(), |order| change(order.repeating(&self.folder)))?;

        let difference = difference(&self.folder, Some(&self.outcome.world), folder.path(), &report);
        Ok(Repetition { report, difference, folder })
    }
}

/// A further run in a temporary folder.
struct Repetition {
    report: Report,
    /// The first point at which it has left the recorded run.
    difference: Option<String>,
    folder: Scratch,
}

fn write_json(file: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    store::write(file, &serde_json::to_vec_pretty(value).context("a path is not UTF-8")?)
}

fn read_json<T: DeserializeOwned>(file: &Path) -> anyhow::Result<T> {
    let bytes = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    serde_json::from_slice(&bytes).with_context(|| format!("cannot read {}", file.display()))
}
