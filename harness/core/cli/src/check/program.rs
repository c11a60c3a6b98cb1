//! A model that is an external program: it reads a line of JSON for each step and answers with the next state.

use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use grudge_checkers::model::{CallContext, Question, Told, ToldRules};
use grudge_linux::mutex;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::system::{LineError, LineProgram};
use grudge_workloads::planned::step;
use serde_json::Value;

/// Starts the program and returns a model with this initial state.
///
/// # Errors
/// It cannot be started.
pub(super) fn model(command: &str, initial: Value, rules: ToldRules, time: Duration) -> Result<Told, Failure> {
    let deadline = Instant::now() + time;
    let program = LineProgram::start(Command::new("sh").args(["-c", command]))
        .map_err(|error| Failure::BadArguments(format!("--model-program: cannot start `{command}`: {error}")))?;

    let program = Mutex::new(program);
    let name = command.to_owned();
    let gets_key = rules.gets_key;
    let steps = move |question: &Question, context: &CallContext| {
        let line = step::question(question, context, gets_key);
        let answer = mutex::lock(&program).ask(&line, deadline);
        let answer = match answer {
            Ok(answer) => step::states(&answer),
            Err(error @ LineError::Timeout) => Err(format!("{error} (--budget)")),
            Err(error) => Err(error.to_string()),
        };
        answer.map_err(|error| format!("the model `{name}` did not answer {line}: {error}"))
    };
    Ok(Told::with_rules(initial, rules, Arc::new(steps)))
}
