//! The harness of a world that runs one command: it starts that as a node, and waits for its end.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use grudge_linux::container::{self, Launch, OutputCopy, Scratch, StartError, Started};
use grudge_linux::net::address;
use grudge_linux::simulation::{self, Handicaps, Request};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::store;

use super::output::LimitedFile;
use super::{CommandRequest, ENDING, Ending, STDERR, STDOUT, read_json, write_json};
use crate::session;

const NODE: &str = "n1";

/// The time for the processes that the command leaves behind, such as a `tee` that still has some of its output.
const GRACE: Duration = Duration::from_millis(100);

/// The ends of the pipes to which the command writes.
struct Streams {
    stdout: File,
    stderr: File,
}

/// Runs the command of a folder as the first program of a world, and writes its ending there.
pub fn run_in_world(folder: &Path) -> Result<(), Failure> {
    simulation::enter();
    let request: CommandRequest = read_json(&folder.join(store::COMMAND))?;

    session::on_runtime(tokio::runtime::Builder::new_current_thread(), |stop| async move {
        let scratch = Scratch::new(folder.join("private")).context("cannot mount a folder in memory")?;
        simulation::tell(&Request::Begin).context("cannot begin the run")?;

        // Pipes, as in a terminal or in CI. A file would be emptied by `echo >/dev/stderr`.
        let capture = |name| LimitedFile::create(&folder.join(name)).and_then(OutputCopy::begin);
        let (stdout_copy, stdout) = capture(STDOUT).context("cannot keep the output")?;
        let (stderr_copy, stderr) = capture(STDERR).context("cannot keep the output")?;

        let started = start(&request, folder, &scratch, Streams { stdout, stderr })?;
        let ending = wait(started, &request, stop).await?;
        stdout_copy.finished().await;
        stderr_copy.finished().await;

        simulation::ask::<Handicaps>(&Request::Finish).context("cannot end the run")?;
        Ok(write_json(&folder.join(ENDING), &ending)?)
    })
}

fn start(request: &CommandRequest, folder: &Path, scratch: &Scratch, streams: Streams) -> Result<Started, Failure> {
    let prepare = || {
        let home = folder.join("nodes").join(NODE);
        fs::create_dir_all(&home)?;

        let mut machine = scratch.machine(NODE, &home)?;
        machine.set_names(NODE.to_owned(), &[(NODE.to_owned(), address(0).into())])?;

        let mut command = container::command(&Launch {
            commands: vec![request.words.clone()],
            machine: Some(machine),
            working_folder: Some(request.working_folder.clone()),
            grace: GRACE,
            simulated_node: Some(0),
            ..Launch::default()
        })?;

        command.current_dir(home).stdin(Stdio::null()).stdout(streams.stdout).stderr(streams.stderr);
        Ok(command)
    };

    match prepare().map_err(StartError::Container).and_then(|command| container::start(command, None)) {
        Ok(started) => Ok(started),
        Err(StartError::Program(program, error)) => {
            Err(Failure::BadArguments(format!("cannot start `{}`: {error}", program.display())))
        }
        Err(StartError::Container(error)) => {
            Err(anyhow::Error::from(error).context("cannot make its container").into())
        }
    }
}

/// Waits for the end of the command. Its container is killed if that does not come.
async fn wait(started: Started, request: &CommandRequest, mut stop: Stop) -> anyhow::Result<Ending> {
    let container = started.container;
    let mut ended = std::pin::pin!(started.ended());

    let ending = tokio::select! {
        biased;
        ended = &mut ended => return Ok(Ending::Status(ended.context("cannot wait for the command")?.0.into_raw())),
        () = tokio::time::sleep(request.time_limit) => Ending::OutOfTime,
        () = stop.wait() => Ending::Interrupted,
    };

    container.abort();
    ended.await.context("cannot wait for the command")?;
    Ok(ending)
}
