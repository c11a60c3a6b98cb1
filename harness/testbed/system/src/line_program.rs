//! A program of the user that answers each line with one line, while the caller waits.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use grudge_linux::mutex;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::Value;

/// Maximum length of an answer in bytes.
const MAX_ANSWER_BYTES: usize = 16 << 20;

/// The process groups of all such programs that are running.
static RUNNING: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// A running program, which is killed when this is dropped.
pub struct LineProgram {
    child: Child,
    questions: ChildStdin,
    answers: BufReader<ChildStdout>,
}

/// The reason why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error("it has ended, or closed its input or output")]
    Ended,
    #[error("the time limit passed")]
    Timeout,
    #[error("its answer is longer than 16 MiB")]
    TooLong,
    #[error("its answer is not UTF-8")]
    NoText,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl LineProgram {
    pub fn start(command: &mut Command) -> io::Result<LineProgram> {
        // The processes that it starts can then be killed with it.
        let mut child = command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let questions = child.stdin.take().expect("it is a pipe");
        let answers = BufReader::new(child.stdout.take().expect("it is a pipe"));

        let program = LineProgram { child, questions, answers };
        running().push(program.group());
        Ok(program)
    }

    /// Kills all of them, before this process ends without dropping them.
    pub fn kill_all() {
        for group in running().iter() {
            let _ = killpg(*group, Signal::SIGKILL);
        }
    }

    fn group(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    /// Sends a line of JSON, and reads the next line.
    pub fn ask(&mut self, question: &Value, deadline: Instant) -> Result<String, LineError> {
        self.questions.write_all(format!("{question}\n").as_bytes()).map_err(|_| LineError::Ended)?;

        let mut line = Vec::new();
        loop {
            // A read cannot time out, so it is only made when there is something to read.
            if self.answers.buffer().is_empty() {
                self.wait(deadline)?;
            }

            let written = self.answers.fill_buf()?;
            if written.is_empty() {
                return Err(LineError::Ended);
            }

            let end = written.iter().position(|byte| *byte == b'\n');
            line.extend_from_slice(&written[..end.unwrap_or(written.len())]);
            let taken = end.map_or(written.len(), |end| end + 1);
            self.answers.consume(taken);

            if line.len() > MAX_ANSWER_BYTES {
                return Err(LineError::TooLong);
            }
            if end.is_some() {
                return String::from_utf8(line).map_err(|_| LineError::NoText);
            }
        }
    }

    /// Waits until it writes output or closes it.
    fn wait(&self, deadline: Instant) -> Result<(), LineError> {
        let mut descriptors = [PollFd::new(self.answers.get_ref().as_fd(), PollFlags::POLLIN)];
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match poll(&mut descriptors, PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX)) {
                Ok(0) => return Err(LineError::Timeout),
                Ok(_) => return Ok(()),
                // During a run, each node that ends sends a signal.
                Err(Errno::EINTR) => {}
                Err(error) => return Err(LineError::Io(error.into())),
            }
        }
    }
}

impl Drop for LineProgram {
    fn drop(&mut self) {
        // It can be killed, since it has nothing to save.
        let _ = killpg(self.group(), Signal::SIGKILL);
        running().retain(|group| *group != self.group());
        let _ = self.child.wait();
    }
}

fn running() -> MutexGuard<'static, Vec<Pid>> {
    mutex::lock(&RUNNING)
}
