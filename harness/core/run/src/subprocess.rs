//! A complete run on real processes as a `grudge test` process: its command line, and its results.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, anyhow};
use grudge_reports::Results;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;
use grudge_testbed::system::SystemRef;

/// Runs a test. Its run folder is created in `store`.
///
/// # Errors
/// The harness failed, or the test cannot be run on real processes; the message is that of `grudge test`.
pub fn run(spec: &TestSpec, store: &Path) -> Result<Results, Failure> {
    results(&command(spec, store)?.output().context("cannot start `grudge test`")?)
}

/// Builds the command line that runs a test. The run folder is created in `store`.
///
/// # Errors
/// The test file cannot be written.
pub fn command(spec: &TestSpec, store: &Path) -> Result<Command, Failure> {
    std::fs::create_dir_all(store).with_context(|| format!("cannot write {}: {}", store.display(), store::ADVICE))?;
    let file = store.join("test.toml");
    spec.write(&file)?;

    let mut command = command_for_file(spec, &file, store)?;
    command.arg("--quiet");
    Ok(command)
}

/// Builds the command line for a test that has been written to that file.
pub fn command_for_file(spec: &TestSpec, file: &Path, store: &Path) -> Result<Command, Failure> {
    let mut command = Command::new(std::env::current_exe().context("cannot find grudge's own program file")?);

    // The test file does not contain the secrets.
    if let SystemRef::Described(system) = &spec.system {
        command.envs(system.secrets.variables());
    }

    command.arg("test").arg(file).args(["--json", "--store"]).arg(store).stdin(Stdio::null());
    Ok(command)
}

/// Parses the output of a finished `grudge test --json`.
///
/// # Errors
/// As [`run`].
pub fn results(output: &Output) -> Result<Results, Failure> {
    check_exit("test", output)?;
    Ok(Results::from_json(&output.stdout).context("`grudge test --json` did not print results")?)
}

/// Fails with the message of a command that has ended without a verdict.
pub fn check_exit(command: &str, output: &Output) -> Result<(), Failure> {
    let code = output.status.code().unwrap_or(Exit::HarnessFailed as i32);

    // The codes up to `unknown` are verdicts. A process that a signal has killed has no code.
    if code > Exit::Unknown as i32 {
        let message = String::from_utf8_lossy(&output.stderr).trim().trim_start_matches("grudge: ").to_owned();
        let message = if message.is_empty() { "see its message above".to_owned() } else { message };
        return Err(match code == Exit::BadArguments as i32 {
            true => Failure::BadArguments(message),
            false => Failure::Harness(anyhow!(message).context(format!("`grudge {command}` failed"))),
        });
    }

    Ok(())
}
