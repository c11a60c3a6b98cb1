//! What is printed on the terminal, as text with colours, which are removed if the output is not a terminal.
//!
//! A run has two summaries: one that fits a [`screen()`], and a full [`summary`] for `-v`.

mod full;
mod screen;

use std::io::{self, Write as _};
use std::sync::Mutex;

pub use full::{details, events, indented_table, judgements, summary, table, tables, witness};
use grudge_checkers::verdict::Verdict;
use grudge_linux::mutex;
use grudge_testbed::console::names::value_name;
pub use grudge_testbed::console::text::escaped;
use grudge_testbed::console::{logging, width};
use grudge_testbed::store::json;
use owo_colors::OwoColorize;
pub use screen::screen;

use crate::Results;
use crate::service_names::ServiceNames;

/// The last error of `print`.
static PRINT_ERROR: Mutex<Option<io::Error>> = Mutex::new(None);

/// Prints a result on standard output. A closed pipe is ignored; [`take_print_error`] returns other errors.
pub fn print(text: &str) {
    let mut out = anstream::stdout();
    if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush())
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        *mutex::lock(&PRINT_ERROR) = Some(error);
    }
}

/// Prints a result that is meant for people, in lines that fit the terminal.
pub fn print_fitted(text: &str) {
    print(&width::fitted(text));
}

/// Prints a result as JSON.
pub fn print_json(result: &impl serde::Serialize) -> anyhow::Result<()> {
    print(&(json::pretty(result)? + "\n"));
    Ok(())
}

/// Returns standard output for the content of a file. On a terminal, escape sequences are stripped.
pub fn data_output() -> Box<dyn io::Write> {
    if io::IsTerminal::is_terminal(&io::stdout()) {
        Box::new(anstream::StripStream::new(io::stdout()))
    } else {
        Box::new(io::stdout())
    }
}

/// Returns the error of a result that could not be printed, if there is one.
pub fn take_print_error() -> Option<io::Error> {
    mutex::lock(&PRINT_ERROR).take()
}

/// Prints an error on standard error.
pub fn print_error(text: &str) {
    print_fitted_error(&format!("{} {}\n", "grudge:".red().bold(), escaped(text)));
}

/// Prints lines on standard error that are safe and have their colours already.
pub fn print_fitted_error(text: &str) {
    let _ = anstream::stderr().write_all(width::fitted(text).as_bytes());
}

/// Prints the progress of a long command, or the location of its output, on standard error.
pub fn print_status(text: &str) {
    if !logging::is_quiet() {
        print_fitted_error(text);
    }
}

/// Renders the last line of a summary.
#[must_use]
pub fn verdict_line(verdict: &Verdict) -> String {
    format!("verdict: {}\n", colored(verdict).bold())
}

/// Renders the first lines of a summary, which say what was tested.
fn heading(results: &Results) -> String {
    let spec = &results.spec;
    let parameters: String = spec.parameters.iter().flat_map(|(name, value)| [", ", name, "=", &value.0]).collect();
    let bugs: String = spec.bugs.iter().map(|bug| format!(", bug {}", value_name(bug))).collect();
    let services = ServiceNames::of(results).legend().map(|legend| escaped(&legend) + "\n");

    format!(
        "{}  {}, {:.1} s, seed {}{bugs}{}\n{}",
        results.test.bold(),
        spec.nodes_and_clients(),
        results.seconds,
        spec.seed,
        escaped(&parameters.replace('\n', " ")),
        services.unwrap_or_default()
    )
}

fn colored(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Valid => verdict.name().green().to_string(),
        Verdict::Unknown { .. } => verdict.name().yellow().to_string(),
        Verdict::Invalid { .. } => verdict.name().red().to_string(),
    }
}
