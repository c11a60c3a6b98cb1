//! Checks files whose rows are put into order by their times, or need a mapping.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use anyhow::Context;
use grudge_checkers::gate::Choice;
use grudge_checkers::history::log::{
    Field, LogError, LogReading, Mapping, OperationLog, RowPlace, ValueForm, written_rows,
};
use grudge_checkers::log_check::{self, JudgedLog, LogRequest};
use grudge_checkers::verdict::Verdict;
use grudge_reports::terminal;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::shortened;
use grudge_testbed::spec;
use serde_json::Value;

use super::checked::CheckedHistory;
use super::{Task, draw, proposal};

/// The most operations of a graph that is written.
const MAX_DRAWN: usize = 100_000;
/// The most operations of a log that is read a second time for a hint.
const MAX_READ_AGAIN: usize = 100_000;
/// A longer cell is shortened in a counterexample.
const MAX_CELL_CHARS: usize = 60;

pub(super) fn check(task: &Task<'_>) -> Result<CheckedHistory, Failure> {
    let args = task.args;
    let graph = args.graph.as_deref().map(GraphFile::new).transpose()?;
    let log = read(task, &task.readings.of_log)?;

    let count = log.operation_count();
    if graph.is_some() && count > MAX_DRAWN {
        let problem = format!("--graph writes at most {MAX_DRAWN} operations, and {} has {count}", task.name());
        return Err(Failure::BadArguments(problem));
    }
    if let Some(status) = task.status {
        status.set_step(format!("{count} operations read; checking, with a search of at most {:#}", args.limit));
    }

    let mut request = request(task, &task.readings.of_log.mapping)?;
    request.finds_skew = args.find_skew;
    request.verifies = args.verify;

    let is_keyed = log.is_keyed();

    // A verification has no limit of time.
    let judge = || log_check::judge(log, &request);
    let mut judged = if args.verify { judge() } else { task.timed(judge) }.map_err(|refusal| task.refused(&refusal))?;

    match (task.demand_agreement(&mut judged.judged, &request, is_keyed), &judged.judged.judgement.verdict) {
        // A skew means nothing without the unit of the times, so the arguments are incomplete.
        (Some(Choice::TimeUnit(_)), Verdict::Unknown { reason }) => {
            return Err(Failure::BadArguments(format!("{}: {reason}", task.name())));
        }
        (Some(_), _) => judged.clock_offsets.clear(),
        (None, _) => {}
    }
    judged.judged.judgement.notes.extend(task.unsplit_note(is_keyed));

    if matches!(judged.judged.judgement.verdict, Verdict::Invalid { .. }) && args.preset.is_none() {
        judged.judged.judgement.notes.extend(doubt_of_start(task, count));
    }

    graph.map(|graph| graph.write(&judged)).transpose()?;
    args.draw.as_deref().map(|folder| draw(folder, task, &judged)).transpose()?;

    let rows = table(task, &judged.rows);
    let skew = judged.explaining_skew;
    Ok(CheckedHistory::new(task.name(), judged.judged, judged.proof)
        .of_log(rows, skew, judged.clock_offsets)
        .decided_by(judged.strategy)
        .keyed(is_keyed))
}

/// Returns what the options ask of the logs, if they are read by this mapping.
pub(super) fn request(task: &Task<'_>, mapping: &Mapping) -> Result<LogRequest, Failure> {
    let mut request = LogRequest::default();
    request.request = task.args.request(false)?;
    request.clock_skew = task.args.clock_skew.map(spec::to_std).unwrap_or_default();
    request.clock_drift = task.args.clock_drift;

    if let (Some(initial @ (Value::Number(_) | Value::Bool(_))), ValueForm::Text) =
        (&mut request.request.assumptions.initial, mapping.values)
    {
        *initial = initial.to_string().into();
    }
    Ok(request)
}

/// Most services write a line when its request ends. Taking that time for the start makes correct ones look wrong.
fn doubt_of_start(task: &Task<'_>, operations: usize) -> Option<String> {
    let mut as_end = task.readings.of_log.clone();
    let columns = &mut as_end.mapping.columns;
    let column = columns.remove(&Field::Start).filter(|_| !columns.contains_key(&Field::End))?;
    if ["start", "beg"].iter().any(|word| column.to_lowercase().contains(word)) {
        return None;
    }

    columns.insert(Field::End, column.clone());
    let is_small = operations <= MAX_READ_AGAIN;
    let tried = is_small.then(|| proposal::try_reading(task, &as_end, task.args.unknown_initial).ok()).flatten();

    Some(match tried.map(|tried| tried.verdict) {
        Some(Verdict::Valid) => {
            format!("warning: it would be valid if `{column}` were the end of a request; if it is, name it as `end`")
        }
        _ => format!("`{column}` was taken for the start of a request; if it is the end, name it as `end`"),
    })
}

pub(super) fn read(task: &Task<'_>, reading: &LogReading) -> Result<OperationLog, Failure> {
    read_without_advice(task, reading).map_err(|error| match &error {
        LogError::Row { file, .. } => task.misfit(*file, &error.to_string()),
        _ => Failure::BadArguments(format!("{}: {error}", task.name())),
    })
}

pub(super) fn read_without_advice(task: &Task<'_>, reading: &LogReading) -> Result<OperationLog, LogError> {
    OperationLog::read(&task.files(), reading)
}

fn draw(folder: &Path, task: &Task<'_>, judged: &JudgedLog) -> Result<(), Failure> {
    let drawings = draw::Drawings::new(folder, task.inputs[0].name())?;
    let events = judged.events();
    drawings.plots(&events)?;

    let verdict = &judged.judged.judgement.verdict;
    drawings.counterexample(judged.judged.criterion.checker(), &events, verdict)?;

    // The order of the events says more than is known, so the graph is replaced by the log's own.
    if let Verdict::Invalid { .. } = verdict {
        drawings.write("dot", &judged.counterexample_dot())?;
    }
    Ok(())
}

/// Renders rows as their files have them.
fn table(task: &Task<'_>, places: &[RowPlace]) -> String {
    let mut written = BTreeMap::new();
    for (file, input) in task.inputs.iter().enumerate() {
        let lines: BTreeSet<u64> = places.iter().filter(|place| place.file == file).map(|place| place.line).collect();
        if !lines.is_empty() {
            let rows = written_rows(input, &task.readings.of_log, lines.len(), &|_, line| lines.contains(&line));
            written.extend(rows.into_iter().map(|row| (RowPlace { file, line: row.line }, row)));
        }
    }

    let mut columns: Vec<&String> = Vec::new();
    for (name, _) in written.values().flat_map(|row| &row.cells) {
        if !columns.contains(&name) {
            columns.push(name);
        }
    }

    let rows = places.iter().filter_map(|place| {
        let row = written.get(place)?;
        let file = if task.inputs.len() > 1 { format!("{}:", task.inputs[place.file].name()) } else { String::new() };
        let cell = |column: &&String| row.cells.iter().find(|(name, _)| name == *column).map(|(_, text)| text);
        let cells =
            columns.iter().map(|column| cell(column).map(|it| shortened(it, MAX_CELL_CHARS)).unwrap_or_default());
        Some([format!("{file}{}", row.line)].into_iter().chain(cells).collect())
    });

    let Some(first) = written.values().next() else { return String::new() };
    terminal::indented_table(
        [first.unit.to_owned()].into_iter().chain(columns.iter().copied().cloned()).collect(),
        rows,
    )
}

/// The file of `--graph`.
enum GraphFile<'p> {
    Dot(&'p Path),
    Json(&'p Path),
}

impl<'p> GraphFile<'p> {
    fn new(path: &'p Path) -> Result<GraphFile<'p>, Failure> {
        let refuse = |problem: &str| Err(Failure::BadArguments(format!("cannot write {}: {problem}", path.display())));
        match path.extension().and_then(|extension| extension.to_str()) {
            // An existing file may be one of the logs.
            _ if path.symlink_metadata().is_ok() => refuse("it exists already"),
            Some("dot" | "gv") => Ok(GraphFile::Dot(path)),
            Some("json") => Ok(GraphFile::Json(path)),
            _ => refuse("unknown extension; use .dot or .json"),
        }
    }

    fn write(&self, judged: &JudgedLog) -> anyhow::Result<()> {
        let (GraphFile::Dot(path) | GraphFile::Json(path)) = self;
        let written = File::create(path).map(BufWriter::new).and_then(|mut sink| {
            match self {
                GraphFile::Dot(_) => sink.write_all(judged.graph_dot().as_bytes())?,
                GraphFile::Json(_) => judged.write_graph_json(&mut sink)?,
            }
            sink.flush()
        });
        written.with_context(|| format!("cannot write {}", path.display()))
    }
}
