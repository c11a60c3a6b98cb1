//! The scenarios: for each planted bug, the test that should find it. It is the table `[hunt]` of the bug's
//! [row](crate::suite::museum::planted).

use std::time::Duration;

use grudge_lab::World;
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::nemesis::{FaultSelector, FaultSet, Step};
use grudge_testbed::spec::{self, Overrides, TestSpec};
use grudge_testbed::store::table;
use serde::Deserialize;
use toml::Table;

use crate::suite::museum::planted;

/// The default number of nodes of a scenario, whatever its system's own is.
const DEFAULT_NODES: usize = 5;
/// The default rate of a scenario in operations per second, on real processes too.
const DEFAULT_RATE: f64 = 100.0;

/// The tests that should find one bug.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct BugScenario {
    /// The test in simulation.
    pub sim: ScenarioTest,
    /// The test on real processes; the same as in simulation if absent.
    #[serde(default)]
    pub real: Option<RealScenario>,
}

/// The test that finds a bug on real processes, if there is one.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Table")]
#[allow(clippy::large_enum_variant, reason = "there is one for each bug, and a box would change the public type")]
pub enum RealScenario {
    /// The bug cannot be found there.
    Impossible {
        /// The reason, in one sentence.
        impossible: String,
    },
    /// The test.
    Possible(ScenarioTest),
}

/// A test without its bug and its seed. Absent settings have defaults.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Table")]
pub struct ScenarioTest {
    /// The name of the workload.
    pub workload: String,
    /// The faults to draw from; all supported ones if absent.
    pub faults: Option<Vec<FaultSelector>>,
    /// A script of faults, in place of random ones.
    pub script: Vec<Step>,
    /// All other keys.
    options: Overrides,
}

/// The keys of a scenario that are no options.
#[derive(Deserialize)]
struct OwnKeys {
    workload: String,
    faults: Option<Vec<FaultSelector>>,
    #[serde(default)]
    script: Vec<Step>,
}

// With serde's `flatten` and `untagged`, the code that reads options and faults would be compiled twice more.
impl TryFrom<Table> for ScenarioTest {
    type Error = String;

    fn try_from(mut keys: Table) -> Result<ScenarioTest, String> {
        let OwnKeys { workload, faults, script } = table::read(&keys)?;
        keys.retain(|key, _| !["workload", "faults", "script"].contains(&key));

        let options: Overrides = table::read(&keys)?;
        match options.refused_in_hunts() {
            Some(setting) => Err(format!("a scenario cannot have `{setting}`")),
            None => Ok(ScenarioTest { workload, faults, script, options }),
        }
    }
}

impl TryFrom<Table> for RealScenario {
    type Error = String;

    fn try_from(keys: Table) -> Result<RealScenario, String> {
        match keys.get("impossible").and_then(toml::Value::as_str) {
            Some(reason) => Ok(RealScenario::Impossible { impossible: reason.to_owned() }),
            None => ScenarioTest::try_from(keys).map(RealScenario::Possible),
        }
    }
}

impl BugScenario {
    /// Returns the scenario of a bug.
    ///
    /// # Panics
    /// The bug is not one of the built-in replicas.
    #[must_use]
    pub fn of(bug: Bug) -> BugScenario {
        planted::scenario(bug).expect("every built-in bug has a row in harness/planted")
    }

    /// Returns the test on real processes.
    ///
    /// # Errors
    /// The reason why the bug cannot be found there.
    pub fn real(&self) -> Result<&ScenarioTest, &str> {
        match &self.real {
            None => Ok(&self.sim),
            Some(RealScenario::Possible(setup)) => Ok(setup),
            Some(RealScenario::Impossible { impossible }) => Err(impossible),
        }
    }
}

impl ScenarioTest {
    /// Builds the test, with the bug `on` enabled if given. The system is the one that has the bug `of`.
    #[must_use]
    pub fn spec(&self, on: Option<Bug>, of: Bug, seed: u64, world: impl Into<World>) -> TestSpec {
        let faults = match &self.faults {
            _ if !self.script.is_empty() => Vec::new(),
            None => world.into().faults(&FaultSet::Usual, &of.protocol().into()),
            Some(faults) => faults.clone(),
        };

        let mut spec = TestSpec {
            faults,
            bugs: on.into_iter().collect(),
            rate: Some(DEFAULT_RATE),
            script: self.script.clone(),
            ..TestSpec::new(of.protocol().into(), self.workload.clone(), DEFAULT_NODES, seed)
        };
        self.options.apply_to(&mut spec);
        spec
    }

    /// Describes its faults, in words.
    #[must_use]
    pub fn faults(&self) -> String {
        match &self.faults {
            _ if !self.script.is_empty() => format!("script of {} steps", self.script.len()),
            None => "all".to_owned(),
            Some(faults) => faults.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        }
    }

    /// Returns the duration of a run's main phase.
    #[must_use]
    pub fn time(&self) -> Duration {
        spec::to_std(self.options.time())
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;
    use grudge_testbed::console::names::value_name;
    use grudge_testbed::fault::BackendKind;
    use grudge_testbed::system::SystemRef;

    use super::*;

    #[test]
    fn a_scenario_has_defaults_of_its_own() {
        let test: ScenarioTest = toml::from_str("workload = 'set'\nnodes = 3\ntime = '9s'").expect("it is valid");
        let spec = test.spec(None, Bug::ZabLogHole, 1, BackendKind::Processes);

        assert_eq!((spec.nodes, spec.concurrency, spec.rate), (3, 10, Some(100.0)));
        assert_eq!(test.time(), Duration::from_secs(9));
    }

    #[test]
    fn a_scenario_refuses_other_keys() {
        for line in ["node = 3", "seed = 1", "bugs = []", "misuse = false", "require = { ok = 1 }", "rate = 'max'"] {
            let error = toml::from_str::<ScenarioTest>(&format!("workload = 'set'\n{line}")).expect_err(line);
            let key = line.split(' ').next().expect("the line has a key");
            assert!(error.message().contains(key), "{line}: {error}");
        }
    }

    #[test]
    fn every_bug_has_a_valid_scenario() {
        for bug in Bug::value_variants() {
            let name = value_name(bug);
            let scenario = BugScenario::of(*bug);
            let replica = SystemRef::from(bug.protocol()).replica();
            let real = scenario.real().ok().map(|setup| (setup, BackendKind::Processes));

            for (setup, backend) in [Some((&scenario.sim, BackendKind::Simulation)), real].into_iter().flatten() {
                let spec = setup.spec(Some(*bug), *bug, 1, backend);
                let checked = spec.check().and_then(|()| spec.check_faults(backend, replica));
                assert!(checked.is_ok(), "planted/{name}/row.toml, {backend:?}: {checked:?}");
            }
        }
    }
}
