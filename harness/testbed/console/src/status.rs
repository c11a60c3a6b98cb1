//! The status of a long command on standard error: one line that changes on a terminal, and a plain line now and then
//! elsewhere. It never contains results.

use std::cell::Cell;
use std::io::{IsTerminal, Write as _};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use crate::logging;

/// Interval at which the line of a terminal is updated.
pub const TICK: Duration = Duration::from_millis(250);
/// Interval between plain lines.
const PLAIN_INTERVAL: Duration = Duration::from_secs(15);

/// Shows the current step of the command, and its running time.
pub struct StatusLine {
    bar: ProgressBar,
    /// Ends the plain lines when it is dropped.
    _running: mpsc::Sender<()>,
}

impl StatusLine {
    /// Shows the first step. This starts a thread, so it must not be called before a sandbox is entered.
    pub fn new(step: &str) -> StatusLine {
        let bar = new_bar().with_message(step.to_owned());

        let (running, ended) = mpsc::channel();

        if is_live() {
            bar.enable_steady_tick(TICK);
            logging::set_progress(Some(bar.clone()));
        } else if !logging::is_quiet() {
            let bar = bar.clone();
            // A command can do without its status.
            let _ = thread::Builder::new().spawn(move || {
                while ended.recv_timeout(PLAIN_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let _ = writeln!(std::io::stderr(), "{}", plain(&bar));
                }
            });
        }

        StatusLine { bar, _running: running }
    }

    /// Shows the running time beside the limit of the command: `14s of 10m`.
    pub fn with_limit(self, limit: impl std::fmt::Display) -> StatusLine {
        self.bar.set_prefix(format!(" of {limit}"));
        self
    }

    pub fn set_step(&self, text: impl Into<String>) {
        self.bar.set_message(text.into());
    }

    /// Removes the line, and returns its last text.
    pub fn finish(&self) -> String {
        self.bar.finish_and_clear();
        plain(&self.bar)
    }

    /// Prints permanent lines above the status line.
    pub fn above(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }
}

/// Formats the status as a plain line.
fn plain(bar: &ProgressBar) -> String {
    format!("{} s{}: {}", bar.elapsed().as_secs(), bar.prefix(), bar.message())
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        logging::set_progress(None);
        self.bar.finish_and_clear();
    }
}

/// The status of a task that must not start a thread, since a sandbox is entered after it. It changes only with its
/// steps.
pub struct ThreadlessStatus {
    bar: ProgressBar,
    last_plain_line: Cell<Instant>,
}

impl ThreadlessStatus {
    /// Prints the task as a permanent line.
    pub fn new(task: &str) -> ThreadlessStatus {
        if !logging::is_quiet() {
            let _ = writeln!(std::io::stderr(), "{task}");
        }
        ThreadlessStatus { bar: new_bar(), last_plain_line: Cell::new(Instant::now()) }
    }

    pub fn set_step(&self, text: &str) {
        self.bar.set_message(text.to_owned());

        if !is_live() && !logging::is_quiet() && self.last_plain_line.get().elapsed() >= PLAIN_INTERVAL {
            self.last_plain_line.set(Instant::now());
            let _ = writeln!(std::io::stderr(), "{}", plain(&self.bar));
        }
    }
}

impl Drop for ThreadlessStatus {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Returns true if the status is a line that changes.
fn is_live() -> bool {
    !logging::is_quiet() && std::io::stderr().is_terminal()
}

fn new_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{elapsed:>4}{prefix} {wide_msg}").expect("the template is a constant");
    let bar = if is_live() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
    bar.with_style(style)
}
