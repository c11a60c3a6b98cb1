//! The file of a drill: a script whose [times] are in the units of the system that it is run on.

use std::path::Path;
use std::time::Duration;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::{Step, unrolled};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use serde::Deserialize;
use toml::{Table, Value};

use super::{those_that_pass, times};
use crate::explore::knowledge::Knowledge;
use crate::explore::space::SearchSpace;

/// The keys of a step and of its triggers that have a time.
const KEYS_OF_TIMES: [&str; 7] = ["at", "previous", "calm", "then", "hold", "gap", "within"];
/// A drill with one of these is run for each action of the system, for one node of each role, or for each feature.
const ACTION: &str = "{action}";
const NODE: &str = "{node}";
const WORKLOAD: &str = "{workload}";

/// The last phase of a run must have room for so many calls that time out.
const ATTEMPTS_IN_RECOVERY: i32 = 3;
/// The largest file that is read.
const MAX_BYTES: u64 = 1 << 20;

/// A drill, as its file describes it.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct DrillFile {
    #[serde(skip)]
    pub(super) name: String,
    /// The fewest nodes with which it makes sense.
    #[serde(default)]
    nodes: usize,
    /// The workload that suits it best. A search without that one runs it with its usual one.
    workload: Option<String>,
    /// The fewest operations a second.
    rate: Option<f64>,
    /// The bytes of each value, if the workload can choose them.
    value_size: Option<usize>,
    /// Set if some clients should stay free while the others wait for a node that is cut off.
    #[serde(default, alias = "spare-workers")]
    spare_clients: bool,
    /// The shortest time after which clients give a call up.
    timeout: Option<String>,
    /// The steps. The `fault` of one may be a list, of which each round takes the next that the search has.
    script: Vec<Table>,
}

/// What the placeholders of a drill stand for in one of its tests.
pub(super) struct Cast {
    pub(super) action: String,
    pub(super) node: String,
    pub(super) workload: String,
}

impl DrillFile {
    /// Reads a user's drill.
    ///
    /// # Errors
    /// It cannot be read, or is no drill.
    pub fn read(path: &Path) -> Result<DrillFile, Failure> {
        let refused = |why: String| Failure::BadArguments(format!("{} is no drill: {why}", path.display()));

        let metadata = std::fs::metadata(path).map_err(|error| refused(error.to_string()))?;
        if !metadata.is_file() || metadata.len() > MAX_BYTES {
            return Err(refused("expected a file of at most 1 MiB".to_owned()));
        }

        let text = std::fs::read_to_string(path).map_err(|error| refused(error.to_string()))?;
        DrillFile::parse(&path.display().to_string(), &text).map_err(refused)
    }

    /// Parses a drill, and checks all that does not depend on a system.
    pub(in crate::explore) fn parse(name: &str, text: &str) -> Result<DrillFile, String> {
        let file: DrillFile = toml::from_str(text).map_err(|error| error.to_string())?;
        if file.script.is_empty() {
            return Err("it needs at least one `[[script]]`".to_owned());
        }
        if file.rate.is_some_and(|rate| !rate.is_finite() || rate <= 0.0) {
            return Err("`rate` must be above 0".to_owned());
        }

        let second = Duration::from_secs(1);
        let scale = TimeScale { election: second, restart: second, ttl: second, snapshot_every: None };
        let cast = Cast { action: "action:any".to_owned(), node: "n1".to_owned(), workload: String::new() };

        file.timeout.as_deref().map(|timeout| times::evaluate(timeout, scale)).transpose()?;

        let mut script = Vec::new();
        for (table, number) in file.script.iter().zip(1..) {
            let steps = alternatives(table, &cast, scale).map_err(|why| format!("step {number}: {why}"))?;
            script.extend(steps.into_iter().next());
        }
        unrolled(&script)?;

        Ok(DrillFile { name: name.to_owned(), ..file })
    }

    pub(super) fn names_action(&self) -> bool {
        self.has_placeholder(ACTION)
    }

    pub(super) fn names_node(&self) -> bool {
        self.has_placeholder(NODE)
    }

    pub(super) fn names_workload(&self) -> bool {
        self.workload.as_deref() == Some(WORKLOAD)
    }

    /// Returns the workload that it asks for, if the search does not have that.
    pub(super) fn lacking_workload(&self, space: &SearchSpace) -> Option<&str> {
        self.workload.as_deref().filter(|name| *name != WORKLOAD && !space.workloads.iter().any(|other| other == name))
    }

    fn has_placeholder(&self, placeholder: &str) -> bool {
        self.script.iter().any(|step| step.to_string().contains(placeholder))
    }

    /// Returns its test in a round, on the smallest cluster that it fits, or else what the search lacks for it.
    pub(super) fn test(&self, cast: &Cast, round: usize, known: &Knowledge) -> Result<TestSpec, String> {
        let space = &known.space;
        let scale = known.scale().rounded();
        let nodes = space.nodes.iter().map(|(nodes, _)| *nodes).filter(|nodes| *nodes >= self.nodes).min();
        let nodes = nodes.ok_or_else(|| format!("the search has no cluster of {} or more nodes", self.nodes))?;

        let mut spec = self.with_load(space.plain_test_of(nodes), cast, known);
        for (table, number) in self.script.iter().zip(1..) {
            let can_aim = |step: &Step| space.check_aim(&step.when, &step.fault, &spec);
            let steps = alternatives(table, cast, scale).and_then(|steps| those_that_pass(steps, can_aim));
            let mut steps = steps.map_err(|why| format!("step {number}: {why}"))?;

            // A fault that is known to be fatal would hide what the drill is about.
            if steps.iter().any(|step| !known.fatal_kinds.contains(&step.fault.kind())) {
                steps.retain(|step| !known.fatal_kinds.contains(&step.fault.kind()));
            }
            spec.script.push(steps.swap_remove(round % steps.len()));
        }

        space.check_test(&spec)?;
        Ok(spec)
    }

    /// Gives a test the clients that the drill asks for, unless the user has chosen them.
    fn with_load(&self, mut spec: TestSpec, cast: &Cast, known: &Knowledge) -> TestSpec {
        let space = &known.space;
        if space.is_fixed() {
            return spec;
        }

        if let Some(workload) = &self.workload {
            spec = space.preferring(&workload.replace(WORKLOAD, &cast.workload), spec);
        }
        if let Some(least) = self.rate {
            spec = space.with_rate_of_at_least(least, spec);
        }
        if let Some(bytes) = self.value_size {
            spec = space.with_values_of(bytes, spec);
        }
        if self.spare_clients && space.can_use_spare_workers(&spec) {
            spec = space.with_spare_workers(spec, known.scale());
        }

        let timeout =
            self.timeout.as_deref().and_then(|timeout| times::evaluate(timeout, known.scale().rounded()).ok());
        if let Some(timeout) = timeout.and_then(|timeout| SignedDuration::try_from(timeout).ok()) {
            spec.timeout = spec.timeout.max(timeout.min(spec.recovery / ATTEMPTS_IN_RECOVERY));
        }
        space.with_overrides(spec)
    }
}

/// Returns a step with each of the faults that it lists.
fn alternatives(step: &Table, cast: &Cast, scale: TimeScale) -> Result<Vec<Step>, String> {
    let mut step = step.clone();
    for (key, value) in &mut step {
        fill_in(key, value, cast, scale)?;
    }

    let faults = match step.remove("fault") {
        Some(Value::Array(faults)) if !faults.is_empty() => faults,
        Some(Value::Array(_)) | None => return Err("it needs a `fault`".to_owned()),
        Some(fault) => vec![fault],
    };

    let with_fault = |fault| {
        let mut step = step.clone();
        step.insert("fault".to_owned(), fault);
        step.try_into().map_err(|error: toml::de::Error| error.message().to_owned())
    };
    faults.into_iter().map(with_fault).collect()
}

/// Replaces the placeholders and the units in the value of a key.
fn fill_in(key: &str, value: &mut Value, cast: &Cast, scale: TimeScale) -> Result<(), String> {
    match value {
        Value::String(text) if KEYS_OF_TIMES.contains(&key) => {
            *text = format!("{}ms", times::evaluate(text, scale)?.as_millis())
        }
        Value::String(text) => *text = text.replace(ACTION, &cast.action).replace(NODE, &cast.node),
        Value::Array(values) => values.iter_mut().try_for_each(|value| fill_in(key, value, cast, scale))?,
        Value::Table(table) => table.iter_mut().try_for_each(|(key, value)| fill_in(key, value, cast, scale))?,
        _ => {}
    }
    Ok(())
}
