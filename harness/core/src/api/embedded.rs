//! Runs from `cargo test`.
//!
//! A run needs a process of its own, which has one thread at first and starts itself again for its helpers. So a test
//! starts its own binary with a mark in the environment, at which that becomes the harness.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{LazyLock, OnceLock};
use std::{env, fmt, fs};

use grudge_checkers::verdict::Verdict;
use grudge_linux::kernel::prctl;
use grudge_reports::{Results, terminal};
use grudge_run::subprocess;
use grudge_testbed::console::names::quoted;
use grudge_testbed::store::RunFolder;
use grudge_workloads::client::own::Error;
use nix::sys::signal::{SigHandler, Signal, signal};

use super::Harness;

/// The variable with the name of the test binary that shall be the harness.
const MARK: &str = "GRUDGE_TEST_BINARY";

/// The additions of this binary, if it would become the harness.
static HARNESS: OnceLock<fn() -> Harness> = OnceLock::new();

/// The result of making them known in the process of the tests, since the results of a run name them.
static REGISTERED: LazyLock<Result<(), String>> = LazyLock::new(|| {
    let harness = HARNESS.get().ok_or("this is not a test binary with `grudge::main!(…)`: add that to its file")?;
    harness().register()
});

/// A run that has ended with a verdict. It is displayed as the summary that the command line prints with `-v`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TestRun {
    /// The worst verdict of its checks.
    pub verdict: Verdict,
    /// The folder with its history, logs and `report.html`.
    pub folder: PathBuf,
    summary: String,
}

impl fmt::Display for TestRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary)
    }
}

impl TestRun {
    pub(super) fn read(folder: &Path) -> Result<TestRun, Error> {
        let folder = folder.canonicalize()?;
        let results = Results::read(&RunFolder::open(&folder)?)?;
        let summary = anstream::adapter::strip_str(&terminal::summary(&results, Some(&folder))).to_string();
        Ok(TestRun { verdict: results.verdict, folder, summary })
    }
}

/// Runs one test on real processes, with the arguments of `grudge test`. Its folder is below `store/`, under the name
/// of the calling test. The test binary must have [`main!`](crate::main).
///
/// # Errors
/// The arguments are invalid, or the harness has failed. A violation is no error, but the verdict.
pub fn test<S: AsRef<str>>(arguments: impl IntoIterator<Item = S>) -> Result<TestRun, Error> {
    run_once(Call::new("test", arguments))
}

/// Runs one test in simulation, with the arguments of `grudge sim`, and otherwise as [`test`](fn@test) does.
///
/// # Errors
/// The arguments are invalid, or the harness has failed.
pub fn simulate<S: AsRef<str>>(arguments: impl IntoIterator<Item = S>) -> Result<TestRun, Error> {
    run_once(Call::new("sim", arguments))
}

fn run_once(mut call: Call) -> Result<TestRun, Error> {
    call.refuse(&["--seeds", "--until-failure", "--shrink"], "a call that returns one run")?;

    let named = tempfile::NamedTempFile::new()?;
    call.add(format!("--name-folder-in={}", named.path().display()));
    call.run()?;
    TestRun::read(OsStr::from_bytes(&fs::read(named.path())?).as_ref())
}

/// A command that a test asks for.
pub(super) struct Call {
    command: &'static str,
    arguments: Vec<String>,
    store: PathBuf,
}

impl Call {
    pub(super) fn new<S: AsRef<str>>(command: &'static str, arguments: impl IntoIterator<Item = S>) -> Call {
        let mut arguments = arguments.into_iter().map(|argument| argument.as_ref().to_owned()).collect();
        let store = store_of(&mut arguments);
        Call { command, arguments, store }
    }

    pub(super) fn add(&mut self, argument: String) {
        self.arguments.push(argument);
    }

    /// Fails if it has one of these options, which make no sense in this kind of call.
    pub(super) fn refuse(&self, options: &[&str], kind: &str) -> Result<(), Error> {
        let has = |option: &&&str| self.arguments.iter().any(|argument| argument.split('=').next() == Some(option));
        match options.iter().find(has) {
            Some(option) => Err(format!("{option} cannot be used in {kind}").into()),
            None => Ok(()),
        }
    }

    /// Runs it in a process of its own, and returns the JSON that it prints.
    pub(super) fn run(&self) -> Result<Vec<u8>, Error> {
        REGISTERED.clone()?;
        self.refuse(&["--json", "--help", "-h", "--version", "-V"], "a call from a test")?;

        let program = env::current_exe()?;
        let mut command = Command::new(&program);
        command.env(MARK, program.file_name().unwrap_or_default()).stdin(Stdio::null());
        command.arg(self.command).args(&self.arguments).args(["--json", "--store"]).arg(&self.store);
        // SAFETY: between fork and exec only prctl is called, a plain system call.
        unsafe { command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?)) };

        let output = command.output()?;
        subprocess::check_exit(self.command, &output).map_err(|failure| failure.to_string())?;
        Ok(output.stdout)
    }
}

/// Takes `--store` out of the arguments, and returns its folder. By default each test has its own.
fn store_of(arguments: &mut Vec<String>) -> PathBuf {
    let Some(place) = arguments.iter().position(|argument| argument.split('=').next() == Some("--store")) else {
        return Path::new("store").join(std::thread::current().name().unwrap_or("test").replace("::", "-"));
    };

    match arguments.remove(place).strip_prefix("--store=") {
        Some(folder) => folder.into(),
        None if place < arguments.len() => arguments.remove(place).into(),
        None => PathBuf::new(),
    }
}

/// Runs the command line and ends the process, if a test has started it for that. It is called before `main`.
#[doc(hidden)]
pub fn become_harness_if_asked(harness: fn() -> Harness) {
    HARNESS.get_or_init(|| harness);

    // Nodes inherit the mark, and may be other test binaries.
    let Ok(path) = env::current_exe() else { return };
    let Some(name) = env::var_os(MARK).filter(|name| path.file_name() == Some(name)) else { return };
    let command = format!("{MARK}={} {}", quoted(&name.to_string_lossy()), quoted(&path.to_string_lossy()));

    // Rust's runtime would do this before `main`, so that a write to a closed socket is an error.
    // SAFETY: no handler is installed.
    let _ = unsafe { signal(Signal::SIGPIPE, SigHandler::SigIgn) };
    std::process::exit(harness().run(command) as i32);
}
