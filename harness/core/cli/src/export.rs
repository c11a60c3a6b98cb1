//! `grudge export` and `grudge plot`: a run in the format of another tool, or as a picture.

use std::fs::Permissions;
use std::io::{BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use grudge_checkers::history::ReadError;
use grudge_reports::export::{ExportFormat, ExportSource};
use grudge_reports::plot::picture::HistoryPlots;
use grudge_reports::{Results, terminal};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::store::{RunFolder, lanes};

use super::history_input::HistoryInput;

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  grudge export store/zab-lock/latest --format perfetto")]
pub(super) struct ExportArgs {
    /// A run's folder, or a history
    #[arg(value_parser = super::stored_path())]
    run: PathBuf,
    /// The format
    #[arg(long = "format", alias = "to", value_name = "FORMAT")]
    to: ExportFormat,
    /// The file to write [default: beside the history, with the format's extension]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  grudge plot history.csv --output latency.png")]
pub(super) struct PlotArgs {
    /// A history, or a run's folder
    #[arg(value_parser = super::stored_path())]
    history: PathBuf,
    /// The file to write, ending in .svg or .png [default: beside the history, as SVG]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub(super) fn export(args: &ExportArgs) -> Result<Exit, Failure> {
    args.to.check_built()?;

    let input = HistoryInput::of_run(&args.run)?;
    let folder = RunFolder::open(&args.run).ok();
    let results = folder.as_ref().and_then(|folder| Results::read(folder).ok());

    // A history outside of a run's folder has no start time, no name of a test and no lanes.
    let started = results.as_ref().map(|results| results.started).unwrap_or_default();
    let name = results.map_or_else(|| input.name().to_owned(), |results| results.test);
    let lanes = folder.map(|folder| lanes::read(&folder.lanes())).unwrap_or_default();

    let source = ExportSource { tape: &input.recording()?, name, started, lanes };
    let file = input.output(args.output.as_deref(), args.to.extension())?;
    replace(&file, &input, |sink| args.to.write(&source, sink))
}

pub(super) fn plot(args: &PlotArgs) -> Result<Exit, Failure> {
    let input = HistoryInput::of_run(&args.history)?;
    let file = input.output(args.output.as_deref(), "svg")?;
    let extension = file.extension().unwrap_or_default().to_ascii_lowercase();
    if extension != "svg" && extension != "png" {
        return Err(Failure::BadArguments(format!("cannot write {}: use the extension .svg or .png", file.display())));
    }

    let drawn = HistoryPlots::of(input.whole()?).map_err(|error| input.invalid(error))?;
    let picture = match extension == "png" {
        #[cfg(feature = "png")]
        true => drawn.png()?,
        #[cfg(not(feature = "png"))]
        true => return Err(Failure::left_out("the font for PNG", "png")),
        false => drawn.svg(&drawn.plots).into_bytes(),
    };
    replace(&file, &input, |sink| Ok(sink.write_all(&picture)?))
}

/// Writes a file whole or not at all, and prints its path.
fn replace(
    file: &Path,
    input: &HistoryInput,
    write: impl FnOnce(&mut (dyn Write + Send)) -> anyhow::Result<()>,
) -> Result<Exit, Failure> {
    let failed = || format!("cannot write {}", file.display());
    let status = StatusLine::new(&format!("writing {}", file.display()));

    // A rename works only within one filesystem, so the temporary file lies beside the target. It is not to be private,
    // as temporary files are by default.
    let temporary = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(file.parent().unwrap_or(file))
        .with_context(failed)?;

    let mut sink = BufWriter::with_capacity(1 << 16, temporary.as_file());
    match write(&mut sink).and_then(|()| Ok(sink.flush()?)) {
        Err(error) if error.is::<ReadError>() => {
            return Err(input.invalid(format!("{error}; `grudge history cat` prints the events before that")));
        }
        written => written.with_context(failed)?,
    }

    drop((sink, status));
    temporary.persist(file).with_context(failed)?;
    terminal::print(&format!("{}\n", file.display()));
    Ok(Exit::Valid)
}
