//! Helpers for the tests of all crates: skipping a test, choosing how long it runs, waiting, and comparing generated files.
//!
//! A test that needs what this machine lacks (a system, a program, namespaces, a module of the kernel)
//! calls [`skip`] and returns.
//!
//! `GRUDGE_REQUIRE` lists needs, with commas: a test that lacks one of them fails instead. Each skipped test is a line in
//! the file that `GRUDGE_SKIPPED` names, so that `make test` can list them at its end.

pub mod generated;

use std::env;
use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::ops::Range;
use std::time::{Duration, Instant};

/// Returns true if `GRUDGE_REQUIRE` lists `need`.
#[must_use]
pub fn is_required(need: &str) -> bool {
    env::var("GRUDGE_REQUIRE").is_ok_and(|required| required.split(',').any(|listed| listed.trim() == need))
}

/// Reports the current test as skipped for want of `need`; `reason` says what is missing and what installs it.
///
/// # Panics
/// `GRUDGE_REQUIRE` lists `need`, or the report cannot be written.
pub fn skip(need: &str, reason: impl Display) {
    assert!(!is_required(need), "this test needs {need}, which GRUDGE_REQUIRE lists: {reason}");

    let test = env::var("NEXTEST_TEST_NAME").ok();
    let test = test.or_else(|| std::thread::current().name().map(str::to_owned)).unwrap_or_default();
    let line = format!("skipped: {test}: {need}: {reason}\n");
    io::stderr().write_all(line.as_bytes()).expect("standard error takes a line");

    if let Some(path) = env::var_os("GRUDGE_SKIPPED") {
        let file = OpenOptions::new().create(true).append(true).open(&path);
        let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
        written.unwrap_or_else(|error| panic!("GRUDGE_SKIPPED={}: {error}", path.display()));
    }
}

/// The reason why `python3` cannot import this module, if it cannot.
#[must_use]
pub fn missing_python_module(module: &str) -> Option<String> {
    let imported = std::process::Command::new("python3").args(["-c", &format!("import {module}")]).output();
    (!imported.is_ok_and(|output| output.status.success()))
        .then(|| format!("python3 lacks {module}: pip install -r .ci/requirements.txt"))
}

/// Returns `long` in `make test-long`, and `short` otherwise.
pub fn scaled<T>(short: T, long: T) -> T {
    if std::env::var_os("GRUDGE_LONG").is_some() { long } else { short }
}

/// Returns all of these seeds in `make test-long`, and the first fifth of them otherwise.
#[must_use]
pub fn seeds(all: Range<u64>) -> Range<u64> {
    let count = all.end - all.start;
    all.start..all.start + scaled(count.div_ceil(5), count)
}

/// Waits for a condition. Returns false on a timeout.
pub fn wait_until(mut condition: impl FnMut() -> bool) -> bool {
    /// Generous enough for a loaded machine. A passing test never waits this long.
    const TIMEOUT: Duration = Duration::from_secs(30);

    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(5));
    }

    true
}
