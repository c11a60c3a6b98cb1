//! Logging to standard error, above the progress line, and to `grudge.log` once there is a run folder.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use grudge_linux::mutex;
use indicatif::ProgressBar;
use tracing::Level;
use tracing_subscriber::filter::{FilterExt, LevelFilter, Targets, dynamic_filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt};

use super::simulated::is_simulated;
use super::width;

static QUIET: AtomicBool = AtomicBool::new(false);
static VERBOSE: AtomicU8 = AtomicU8::new(0);
static RUN_LOG: Mutex<Option<File>> = Mutex::new(None);
static PROGRESS: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// Initialises logging. Standard error gets warnings, or more with `-v`; the run's file gets all messages of grudge's
/// crates at level `debug`.
pub fn init(verbose: u8, quiet: bool) {
    QUIET.store(quiet, Ordering::Relaxed);
    VERBOSE.store(verbose, Ordering::Relaxed);

    let level = match verbose {
        _ if quiet => LevelFilter::ERROR,
        0 => LevelFilter::WARN,
        1 => LevelFilter::INFO,
        2 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };

    // The complaints of simulated replicas would flood the screen in a sweep.
    let is_shown = dynamic_filter_fn(move |_, _| verbose > 0 || !is_simulated());

    let screen = fmt::layer()
        .with_ansi(io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none())
        .with_target(false)
        .without_time()
        .with_writer(|| Screen)
        .with_filter(targets(level, LevelFilter::ERROR.min(level)).and(is_shown));

    let file = fmt::layer()
        .with_ansi(false)
        .with_writer(|| RunLog)
        .with_filter(targets(LevelFilter::DEBUG, LevelFilter::from_level(Level::WARN)));

    // Only tests call this twice, and the first subscriber will do.
    let _ = tracing_subscriber::registry().with(screen).with(file).try_init();
}

/// Returns true if standard error is for errors only.
pub fn is_quiet() -> bool {
    QUIET.load(Ordering::Relaxed)
}

/// Returns true if summaries shall leave nothing out: with `-v`, or with `GRUDGE_SUMMARY=full`, which logs no more.
pub fn wants_full_summary() -> bool {
    VERBOSE.load(Ordering::Relaxed) > 0 || std::env::var_os("GRUDGE_SUMMARY").is_some_and(|form| form == "full")
}

/// Returns the flags that let a child process log as much as this one.
pub fn flags() -> Vec<&'static str> {
    if is_quiet() { vec!["--quiet"] } else { vec!["--verbose"; VERBOSE.load(Ordering::Relaxed).into()] }
}

/// Builds a filter with one level for the crates of grudge, and one for all others.
fn targets(ours: LevelFilter, others: LevelFilter) -> Targets {
    Targets::new()
        .with_default(others)
        .with_target("grudge", ours)
        .with_target("grudge_nodes", ours)
        .with_target("grudge_workloads", ours)
        .with_target("grudge_checkers", ours)
}

/// Also writes log lines to this file from now on; `None` ends that.
pub fn set_run_log(file: Option<File>) {
    *mutex::lock(&RUN_LOG) = file;
}

/// Prints lines on standard error above this progress line from now on; `None` ends that.
pub fn set_progress(bar: Option<ProgressBar>) {
    *mutex::lock(&PROGRESS) = bar;
}

/// A writer to standard error that keeps clear of the progress line.
struct Screen;

impl Write for Screen {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = width::fitted(&String::from_utf8_lossy(bytes));

        let bar = mutex::lock(&PROGRESS);
        match bar.as_ref() {
            Some(bar) => bar.suspend(|| io::stderr().write_all(text.as_bytes()))?,
            None => io::stderr().write_all(text.as_bytes())?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// A writer to the run's log, which discards everything while there is none.
struct RunLog;

impl Write for RunLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(file) = mutex::lock(&RUN_LOG).as_mut() {
            file.write_all(bytes)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Does something without logging.
pub fn silently<T>(work: impl FnOnce() -> T) -> T {
    // Under `Dispatch::none`, a place that logs for the first time would stay disabled for good.
    tracing::subscriber::with_default(tracing::subscriber::NoSubscriber::new(), work)
}
