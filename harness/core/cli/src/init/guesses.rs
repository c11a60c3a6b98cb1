//! What `grudge init` finds out by itself about a system that it describes.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use grudge_linux::kernel::prctl;
use grudge_linux::programs::is_on_path;
use grudge_testbed::system::System;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// The time in which a program has to print its version.
const VERSION_TIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the usual port of a protocol, which is the one that most built-in systems with that protocol have.
pub(super) fn port_of(protocol: &str) -> Option<u16> {
    let speaks_it = |system: &System| system.protocol.is_some_and(|own| own.to_string() == protocol);
    let ports: Vec<u16> = System::all().into_iter().filter(speaks_it).map(|system| system.client_port).collect();
    ports.iter().copied().max_by_key(|port| ports.iter().filter(|other| *other == port).count())
}

/// Returns the command that prints the version of the program that a node runs, if that has the usual one.
pub(super) fn version_command(command: &[String]) -> Option<Vec<String>> {
    let (program, arguments) = command.split_first()?;

    // The version of an interpreter is not that of the product, whose file or module is then among the arguments.
    let begins_with_option = arguments.first().is_none_or(|first| first.starts_with("--"));
    let may_be_interpreter = !begins_with_option || arguments.iter().any(|argument| Path::new(argument).is_file());
    if may_be_interpreter || program.contains('/') || !is_on_path(Path::new(program)) {
        return None;
    }

    let printed = print_version(program)?;
    let has_number =
        printed.as_bytes().windows(3).any(|it| it[0].is_ascii_digit() && it[1] == b'.' && it[2].is_ascii_digit());
    has_number.then(|| vec![program.clone(), "--version".to_owned()])
}

/// Runs a program with `--version`. One that ignores its arguments starts to serve instead, and is ended.
fn print_version(program: &str) -> Option<String> {
    let folder = tempfile::tempdir().ok()?;
    let file = folder.path().join("printed");
    let output = std::fs::File::create(&file).ok()?;

    let mut command = Command::new(program);
    command.arg("--version").current_dir(&folder).process_group(0);
    command.stdin(Stdio::null()).stderr(output.try_clone().ok()?).stdout(output);
    // SAFETY: between fork and exec only prctl is called, a plain system call.
    unsafe { command.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?)) };

    let mut child = command.spawn().ok()?;
    let deadline = Instant::now() + VERSION_TIME;
    while child.try_wait().ok()?.is_none() {
        if Instant::now() >= deadline {
            // It is not reaped yet, so the number is still its own.
            let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    if !child.wait().ok()?.success() {
        return None;
    }
    Some(std::fs::read_to_string(file).ok()?.trim().lines().next()?.to_owned())
}
