//! The advice for a file that is not understood: a preset or a mapping, each of which is first tried.

use std::time::Duration;

use clap::ValueEnum;
use grudge_checkers::gate::Refusal;
use grudge_checkers::history::log::{Field, LogFile, LogReading, Mapping, Survey};
use grudge_checkers::log_check;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::console::names::{shortened, value_name};
use grudge_testbed::console::text::escaped;

use super::presets::Preset;
use super::{Task, logs, mapping};

/// The longest search of such a try.
const TRY_TIME: Duration = Duration::from_secs(2);
const MAX_REASON_CHARS: usize = 300;

const NO_LOG: &str = "\nA log needs names for its columns, from a first row or from `line` in a mapping, and the result of \
                      each read. Logs of statements have no results, such as PostgreSQL's csvlog and Redis' MONITOR.";

const OTHER_NAMES: &str = "under [operations], translate each to a name that a model knows, such as \"read\", \"write\", \
                           \"acquire\" or \"release\", or to \"ignore\"";

const PYTHON: &str = "\nThe file begins with a dictionary as Python prints it. JSON has double quotes: write each line with \
                      `json.dumps`.";

pub(super) fn advice(task: &Task<'_>, file: usize) -> String {
    if task.args.mapping.is_some() || task.args.preset.is_some() {
        return String::new();
    }

    if has_python_dictionaries(&task.inputs[file]) {
        return PYTHON.to_owned();
    }

    let survey = task.survey(file);
    let preset = Preset::value_variants().iter().find(|preset| fits(task, file, **preset));
    let by_preset =
        preset.map(|preset| format!("\n`--preset {}` reads this file.", value_name(preset))).unwrap_or_default();

    let Some(toml) = survey.proposal(&task.readings.of_log.mapping) else {
        return if preset.is_none() && !survey.has_column(Field::F) { NO_LOG.to_owned() } else { by_preset };
    };

    let (toml, result) = best_of(task, toml);
    let toml = toml.lines().map(printable).collect::<Vec<_>>().join("\n");
    let sentence = match result {
        Ok(Try { operations, extent, verdict, has_unknown_initial }) => {
            let files = if task.inputs.len() > 1 { "the files together are" } else { "the file alone is" };
            let judgement = match verdict {
                Verdict::Valid if has_unknown_initial && !task.args.unknown_initial => {
                    format!("with --unknown-initial {files} valid")
                }
                Verdict::Valid => format!("{files} valid"),
                _ => "it shows a violation, which a mistake in the mapping can also cause".to_owned(),
            };
            format!("This mapping may fit: by it there are {operations} operations, {extent}, and {judgement}")
        }
        Err(reason) => format!("This mapping does not fit yet ({})", escaped(&shortened(&reason, MAX_REASON_CHARS))),
    };
    format!(
        "{by_preset}\nA mapping tells Grudge what the columns mean. {sentence}. Correct it, save it, and name the file \
         with --mapping:\n\n{toml}"
    )
}

/// Returns a line of TOML with the same meaning, but without the characters that could control a terminal.
fn printable(line: &str) -> String {
    let written = |character: char| match character.to_string() {
        plain if escaped(&plain) == plain => plain,
        _ => format!("\\U{:08X}", u32::from(character)),
    };
    line.chars().map(written).collect()
}

fn has_python_dictionaries(file: &dyn LogFile) -> bool {
    let mut beginning = [0; 3];
    let is_read = file.open().and_then(|mut content| content.read_exact(&mut beginning)).is_ok();
    is_read && matches!(beginning, [b'{', b'\'', _] | [b'[', b'{', b'\''])
}

/// What a mapping makes of the files of a history.
pub(super) struct Try {
    operations: usize,
    extent: String,
    pub verdict: Verdict,
    has_unknown_initial: bool,
}

fn fits(task: &Task<'_>, file: usize, preset: Preset) -> bool {
    let mut mappings = preset.forms().into_iter().filter_map(|form| toml::from_str::<Mapping>(&form.to_string()).ok());
    mappings.any(|mapping| {
        let survey = Survey::of(&task.inputs[file], &mapping);
        mapping.columns.keys().all(|field| survey.has_column(*field))
    })
}

/// Tries a proposal, and its variants if it cannot read the files or accuses them.
fn best_of(task: &Task<'_>, toml: String) -> (String, Result<Try, String>) {
    let as_asked = task.args.unknown_initial;
    let first = tried(task, &toml, as_asked);

    let variants = match &first {
        Err(_) => vec![(format!("skip-stray-lines = true\n{toml}"), as_asked)],
        Ok(Try { verdict: Verdict::Invalid { .. }, .. }) => {
            let as_end = Survey::with_time_as_end(&toml);
            let mut variants = Vec::from_iter(as_end.clone().map(|as_end| (as_end, as_asked)));

            // Most exports begin while the store has data.
            let readings = [toml.clone()].into_iter().chain(as_end).filter(|_| !as_asked);
            variants.extend(readings.map(|reading| (reading, true)));
            variants
        }
        Ok(_) => Vec::new(),
    };

    let better = variants.into_iter().find_map(|(variant, has_unknown_initial)| {
        let second = tried(task, &variant, has_unknown_initial).ok()?;
        (first.is_err() || second.verdict == Verdict::Valid).then_some((variant, Ok(second)))
    });
    better.unwrap_or((toml, first))
}

/// # Errors
/// The reason why it gives no verdict.
fn tried(task: &Task<'_>, toml: &str, has_unknown_initial: bool) -> Result<Try, String> {
    let reading = mapping::with_options(toml::from_str(toml).map_err(|error| error.to_string())?, task.args);
    try_reading(task, &reading, has_unknown_initial)
}

/// Checks the files in a way that the user has not asked for, and gives up soon.
///
/// # Errors
/// The reason why it gives no verdict.
pub(super) fn try_reading(task: &Task<'_>, reading: &LogReading, has_unknown_initial: bool) -> Result<Try, String> {
    let log = logs::read_without_advice(task, reading).map_err(|error| error.to_string())?;
    let operations = log.operation_count();
    let extent = log.extent();

    let mut request = logs::request(task, &reading.mapping).map_err(|failure| failure.to_string())?;
    request.request.limits.time = TRY_TIME;
    request.request.assumptions.has_unknown_initial = has_unknown_initial;
    request.is_verdict_enough = true;

    let judged = log_check::judge(log, &request).map_err(|refusal| match refusal {
        Refusal::NoModel(_) => format!("{refusal}; {OTHER_NAMES}"),
        _ => refusal.to_string(),
    })?;
    match judged.judged.judgement.verdict {
        Verdict::Unknown { reason } => Err(reason),
        verdict => Ok(Try { operations, extent, verdict, has_unknown_initial }),
    }
}
