//! A model that is an external program: it reads a line of JSON for each step and answers with the next state.

use std::io::{BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use grudge_checkers::model::{CallContext, Question, Told, ToldRules};
use grudge_testbed::console::exit::Failure;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::Deserialize;
use serde_json::{Value, json};

/// Maximum length of a response in bytes.
const MAX_ANSWER_BYTES: usize = 16 << 20;

/// The error when the program can no longer be asked.
const ENDED: &str = "it has ended, or closed its input or output";

/// The process groups of all models that are running.
static RUNNING: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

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
pub(super) fn model(command: &str, initial: Value, rules: ToldRules, time: Duration) -> Result<Told, Failure> {
    let program = ModelProgram::start(command, Instant::now() + time)
        .map_err(|error| Failure::BadArguments(format!("--model-program: cannot start `{command}`: {error}")))?;

    let program = Mutex::new(program);
    let name = command.to_owned();
    let gets_key = rules.gets_key;
    let steps = move |question: &Question, context: &CallContext| {
        let line = line(question, context, gets_key);
        let answer = program.lock().unwrap_or_else(PoisonError::into_inner).ask(&line);
        answer.map_err(|error| format!("the model `{name}` did not answer {line}: {error}"))
    };
    Ok(Told::with_rules(initial, rules, Arc::new(steps)))
}

/// Kills all models, before the program ends without dropping them.
pub(super) fn kill_all() {
    for group in running().iter() {
        let _ = killpg(*group, Signal::SIGKILL);
    }
}

fn running() -> MutexGuard<'static, Vec<Pid>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Builds the line of JSON that asks for one step.
fn line(question: &Question, context: &CallContext, gets_key: bool) -> Value {
    let Question { state, f, value, result } = question;
    let optional = [
        ("result", result.clone()),
        ("key", gets_key.then(|| json!(context.key))),
        ("client", context.client.as_deref().map(Value::from)),
        ("error", context.failure.as_deref().map(Value::from)),
    ];

    let mut line = json!({ "state": state, "f": f, "value": value });
    for (name, value) in optional {
        if let Some(value) = value {
            line[name] = value;
        }
    }
    line
}

/// The answer to a legal step.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Answer {
    State(Value),
    States(Vec<Value>),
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

        let program = ModelProgram { child, questions, answers, deadline };
        running().push(program.group());
        Ok(program)
    }

    fn group(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    /// Asks for the states that may follow one step. There are none if the step is illegal.
    fn ask(&mut self, line: &Value) -> Result<Vec<Value>, String> {
        self.questions.write_all(format!("{line}\n").as_bytes()).map_err(|_| ENDED)?;
        let answer = self.answer()?;
        match serde_json::from_slice(answer.as_bytes()) {
            Ok(None) => Ok(Vec::new()),
            Ok(Some(Answer::State(state))) => Ok(vec![state]),
            Ok(Some(Answer::States(states))) => Ok(states),
            Err(_) => Err(format!("expected {{\"state\": …}}, {{\"states\": […]}} or null, found `{answer}`")),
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
        let _ = killpg(self.group(), Signal::SIGKILL);
        running().retain(|group| *group != self.group());
        let _ = self.child.wait();
    }
}
