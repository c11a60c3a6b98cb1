//! The process of a client program that has the generators and checks of its plan.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use grudge_clients::planner::{Planner, Refusals};
use grudge_linux::mutex::lock;
use grudge_linux::sandbox;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{LineProgram, System, programs};

/// Time limit of an answer. The runner stands still while it waits for a generator.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit of an invariant over the whole history.
const CHECK_TIMEOUT: Duration = Duration::from_secs(600);

/// The plans of the commands so far. A search builds its workload many times for each run.
static DESCRIPTIONS: Mutex<BTreeMap<Vec<String>, String>> = Mutex::new(BTreeMap::new());

/// A planner whose process is started when it is first needed.
pub(super) struct PlannerProcess {
    command: Vec<String>,
    environment: BTreeMap<String, String>,
    process: Mutex<Option<LineProgram>>,
    refusals: Refusals,
}

/// The answer of a planner whose code has failed.
#[derive(Deserialize)]
struct Refusal {
    error: String,
}

impl PlannerProcess {
    pub(super) fn of(system: &System) -> PlannerProcess {
        let environment = system.secrets.variables().clone();
        PlannerProcess {
            command: system.values().outside_command(&system.client),
            environment,
            process: Mutex::default(),
            refusals: Refusals::default(),
        }
    }

    /// Starts a process, and returns it with its plan.
    fn spawn(&self) -> Result<(LineProgram, String), String> {
        // The plan is needed before the system is installed.
        let bundled = programs::folder().display().to_string();
        if self.command.iter().any(|word| word.starts_with(&bundled)) {
            programs::write().map_err(|error| format!("{error:#}"))?;
        }

        let (program, arguments) = self.command.split_first().ok_or("the system has no `client` or `python`")?;
        let process = LineProgram::start(Command::new(program).args(arguments).envs(&self.environment));
        let mut process = process.map_err(|error| format!("cannot start `{program}`: {error}"))?;

        let description = accepted(exchange(&mut process, &json!({ "type": "plan" }))?)?;
        Ok((process, description))
    }

    /// Takes the running process, or starts one.
    fn take_process(&self) -> Result<LineProgram, String> {
        let running = lock(&self.process).take();
        running.map_or_else(|| self.spawn().map(|(process, _)| process), Ok)
    }
}

impl Planner for PlannerProcess {
    fn description(&self) -> Result<String, String> {
        if let Some(known) = lock(&DESCRIPTIONS).get(&self.command) {
            return Ok(known.clone());
        }

        // The process would not follow into a sandbox that the harness has yet to enter.
        let (process, description) = self.spawn()?;
        if sandbox::is_entered() || sandbox::is_bare() {
            *lock(&self.process) = Some(process);
        }

        lock(&DESCRIPTIONS).insert(self.command.clone(), description.clone());
        Ok(description)
    }

    fn start(&self) -> Result<(), String> {
        let process = self.take_process()?;
        *lock(&self.process) = Some(process);
        Ok(())
    }

    fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    fn ask(&self, request: &Value) -> Result<String, String> {
        // A process that has not answered is dropped, since a late answer would pass for that of the next request.
        let mut process = self.take_process()?;
        let answer = exchange(&mut process, request)?;

        *lock(&self.process) = Some(process);
        accepted(answer)
    }
}

fn exchange(process: &mut LineProgram, request: &Value) -> Result<String, String> {
    let kind = &request["type"];
    let limit = if kind == "check" { CHECK_TIMEOUT } else { ANSWER_TIMEOUT };
    process.ask(request, Instant::now() + limit).map_err(|why| format!("the planner has not answered {kind}: {why}"))
}

fn accepted(answer: String) -> Result<String, String> {
    serde_json::from_slice(answer.as_bytes()).map_or(Ok(answer), |Refusal { error }| Err(error))
}
