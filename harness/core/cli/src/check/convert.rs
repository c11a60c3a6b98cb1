//! `grudge check --output`: converts a history to another format.

use std::fs::File;
use std::io;
use std::path::Path;

use grudge_checkers::history::{Format, Recording};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::text::escaped;
use grudge_testbed::store::compression::{Compression, Content};

use super::{Task, logs};

pub(super) fn run(task: &Task<'_>, to: &Path) -> Result<Exit, Failure> {
    let name = to.display().to_string();
    let Some(format) = Format::of_name(&name) else {
        let problem = "unknown extension; use .csv, .edn or .jsonl, optionally followed by .gz or .zst";
        return Err(Failure::BadArguments(format!("cannot write {name}: {problem}")));
    };

    let compression = Compression::of_name(&name);
    if compression.is_some() {
        Compression::check_built()?;
    }

    for option in task.args.options_of_checking() {
        tracing::warn!("{option} is not kept in the converted history; give it again when you check {name}");
    }

    if task.is_log() {
        let mut reading = task.readings.of_log.clone();
        reading.keeps_all_columns = true;

        // The rows have no order, so a part of them is no history.
        let log = logs::read(task, &reading)?;
        for assumed in log.assumed() {
            tracing::warn!("the conversion has assumed that {}", escaped(&assumed.to_string()));
        }

        return match log.damage() {
            Some(damage) => {
                Err(Failure::BadArguments(format!("the history is malformed ({damage}); nothing was written")))
            }
            None => create(task, to, compression, &|sink| log.convert(sink, format)),
        };
    }

    let input = &task.inputs[0];
    let recording = Recording::with(|| input.open(), input.format(), task.readings.of_events.clone())
        .map_err(|error| task.misfit(0, &format!("{}: {error}", input.name())))?;
    create(task, to, compression, &|sink| recording.convert(sink, format))
}

fn create(task: &Task<'_>, to: &Path, compression: Option<Compression>, history: Content<'_>) -> Result<Exit, Failure> {
    let name = to.display().to_string();

    // An existing file may be the one that is read.
    let mut sink =
        File::create_new(to).map_err(|error| Failure::BadArguments(format!("cannot write {name}: {error}")))?;
    let written = match compression {
        Some(compression) => compression.write(sink, history),
        None => history(&mut sink),
    };

    match written {
        Ok(()) => Ok(Exit::Valid),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(Failure::BadArguments(format!(
            "{}: the history is malformed ({error}); only the events before that were written to {name}",
            task.name()
        ))),
        Err(error) => Err(Failure::Harness(anyhow::Error::new(error).context(format!("cannot write {name}")))),
    }
}
