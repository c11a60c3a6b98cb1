//! A test as the corpus keeps it.

use grudge_testbed::nemesis::{FaultSelector, Step};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::ParameterValues;
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use super::space::SearchSpace;

/// What a search has drawn of a test. The system is not a part of it: the next search tests that of its own day.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct DrawnTest {
    workload: String,
    nodes: usize,
    concurrency: usize,
    keys: Option<usize>,
    rate: Option<f64>,
    value_size: Option<usize>,
    resume: bool,
    burst: Option<SignedDuration>,
    lull: Option<SignedDuration>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fade: Option<SignedDuration>,
    timeout: SignedDuration,
    parameters: ParameterValues,
    time: SignedDuration,
    /// Present if its script may prolong it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    overtime: Option<SignedDuration>,
    seed: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    start_seed: Option<u64>,
    faults: Vec<FaultSelector>,
    script: Vec<Step>,
}

impl DrawnTest {
    pub(super) fn of(spec: &TestSpec) -> DrawnTest {
        let overtime = spec.overtime.filter(|overtime| !overtime.is_zero());
        DrawnTest {
            script: spec.script.clone(),
            overtime,
            start_seed: spec.start_seed,
            ..DrawnTest::without_script(spec)
        }
    }

    pub(super) fn without_script(spec: &TestSpec) -> DrawnTest {
        DrawnTest {
            workload: spec.workload.clone(),
            nodes: spec.nodes,
            concurrency: spec.concurrency,
            keys: spec.keys,
            rate: spec.rate,
            value_size: spec.value_size,
            resume: spec.resume,
            burst: spec.burst,
            lull: spec.lull,
            fade: spec.fade,
            timeout: spec.timeout,
            parameters: spec.parameters.clone(),
            time: spec.time,
            overtime: None,
            seed: spec.seed,
            start_seed: None,
            faults: spec.faults.clone(),
            script: Vec::new(),
        }
    }

    /// Returns only the workload, the load and the parameters of a test.
    pub(super) fn settings_of(spec: &TestSpec) -> DrawnTest {
        DrawnTest {
            time: SignedDuration::ZERO,
            seed: 0,
            faults: Vec::new(),
            fade: None,
            ..DrawnTest::without_script(spec)
        }
    }

    /// Returns the whole test, with all that the user has fixed for this search.
    pub(super) fn to_spec(&self, space: &SearchSpace) -> TestSpec {
        let mut drawn = self.clone();
        let base = space.base().clone();
        let overtime = drawn.overtime.or(base.overtime);
        let spec = TestSpec {
            time: drawn.time,
            overtime,
            fade: base.fade.or(drawn.fade),
            seed: drawn.seed,
            start_seed: drawn.start_seed.or(base.start_seed),
            faults: drawn.faults,
            script: drawn.script,
            ..base
        };
        if space.is_fixed() {
            return spec;
        }

        drawn.parameters.retain(|name, value| space.parameters.get(name).is_some_and(|values| values.contains(value)));
        drawn.parameters.extend(spec.parameters.clone());
        space.with_overrides(TestSpec {
            workload: drawn.workload,
            nodes: drawn.nodes,
            concurrency: drawn.concurrency,
            keys: drawn.keys,
            rate: drawn.rate,
            value_size: drawn.value_size,
            resume: drawn.resume,
            burst: drawn.burst,
            lull: drawn.lull,
            timeout: drawn.timeout,
            parameters: drawn.parameters,
            ..spec
        })
    }

    /// Returns true if this search could have drawn it.
    pub(super) fn fits(&self, space: &SearchSpace) -> bool {
        space.workloads.contains(&self.workload)
            && space.nodes.iter().any(|(nodes, _)| *nodes == self.nodes)
            && self.faults.iter().all(|selector| space.has(selector.kind()))
            && space.allows_script(&self.script)
    }
}
