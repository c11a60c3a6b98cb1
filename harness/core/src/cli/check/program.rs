//! A model that is an external program: it reads a line of JSON for each step and answers with the next state.

use std::io::{BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use grudge_checkers::model::{Question, Told};
use grudge_testbed::console::exit::Failure;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::{Value, json};

/// Maximum length of a response in bytes.
const MAX_ANSWER_BYTES: usize = 16 << 20;

/// The error when the program can no longer be asked.
const ENDED: &str = "it has ended, or closed its input or output";

/// A running model.
struct ModelProgram {
    child: Child,
    questions: ChildStdin,
    answers: BufReader<ChildStdout>,
    /// The deadline of all responses.
    deadline: Instant,
}

/// Starts the program and returns a model with this initial state.
///
/// # Errors
/// It cannot be started.
pub(super) fn model(command: &str, initial: Value, time: Duration) -> Result<Told, Failure> {
    let program = ModelProgram::start(command, Instant::now() + time)
        .map_err(|error| Failure::BadArguments(format!("--model-program: cannot start `{command}`: {error}")))?;

    let program = Mutex::new(program);
    let name = command.to_owned();
    let steps = move |question: &Question| {
        let answer = program.lock().unwrap_or_else(PoisonError::into_inner).ask(question);
        answer.map_err(|error| format!("the model `{name}` did not answer {}: {error}", line(question)))
    };
    Ok(Told::new(initial, Arc::new(steps)))
}

/// Builds the line of JSON that asks for one step.
fn line(question: &Question) -> Value {
    let Question { state, f, value, result } = question;
    let mut line = json!({ "state": state, "f": f, "value": value });
    if let Some(result) = result {
        line["result"] = result.clone();
    }
    line
}

impl ModelProgram {
    fn start(command: &str, deadline: Instant) -> std::io::Result<ModelProgram> {
        let mut child = Command::new("sh")
            .args(["-c", command])
            // The processes that the shell starts can then be killed with it.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;

        let closed = || std::io::Error::other("its input and output are not there");
        let questions = child.stdin.take().ok_or_else(closed)?;
        let answers = BufReader::new(child.stdout.take().ok_or_else(closed)?);
        Ok(ModelProgram { child, questions, answers, deadline })
    }

    /// Asks for the state after one step. Returns `None` if the step is illegal.
    fn ask(&mut self, question: &Question) -> Result<Option<Value>, String> {
        writeln!(self.questions, "{}", line(question)).map_err(|_| ENDED)?;
        let answer = self.answer()?;
        match serde_json::from_slice(answer.as_bytes()) {
            Ok(Value::Null) => Ok(None),
            Ok(Value::Object(mut answer)) if answer.len() == 1 && answer.contains_key("state") => {
                Ok(answer.remove("state"))
            }
            _ => Err(format!("expected {{\"state\": …}} or null, found `{answer}`")),
        }
    }

    /// Reads the next line.
    fn answer(&mut self) -> Result<String, String> {
        let mut line = Vec::new();
        loop {
            // A read cannot time out, so it is only made when there is something to read.
            if self.answers.buffer().is_empty() {
                self.wait()?;
            }

            let written = self.answers.fill_buf().map_err(|error| error.to_string())?;
            if written.is_empty() {
                return Err(ENDED.to_owned());
            }

            let end = written.iter().position(|byte| *byte == b'\n');
            line.extend_from_slice(&written[..end.unwrap_or(written.len())]);
            let taken = end.map_or(written.len(), |end| end + 1);
            self.answers.consume(taken);

            if line.len() > MAX_ANSWER_BYTES {
                return Err("its answer is longer than 16 MiB".to_owned());
            }
            if end.is_some() {
                return String::from_utf8(line).map_err(|_| "its answer is not UTF-8".to_owned());
            }
        }
    }

    /// Waits until it writes output or closes it.
    fn wait(&self) -> Result<(), String> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        let left = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
        let mut descriptors = [PollFd::new(self.answers.get_ref().as_fd(), PollFlags::POLLIN)];
        match poll(&mut descriptors, left) {
            Ok(0) => Err("the time limit passed (--limit)".to_owned()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Drop for ModelProgram {
    fn drop(&mut self) {
        // It can be killed, since it has nothing to save.
        let _ = killpg(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGKILL);
        let _ = self.child.wait();
    }
}
