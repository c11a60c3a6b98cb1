//! The passes, each of which simplifies a test in one way. Each lists candidates, the boldest first. Every candidate is
//! smaller than the test in something that can only shrink: a count, a time, or the length of its description.
//! [`without_early_end`] is no pass, since its candidates may be longer.

use std::time::Duration;

use grudge_nodes::replica::NodeId;
use grudge_testbed::cluster::FileStop;
use grudge_testbed::nemesis::{FailpointStop, NodeCondition, Step, Trigger};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::{node_id, omissions};

/// Lists simpler tests.
pub(super) type Pass = fn(&TestSpec) -> Vec<TestSpec>;

/// All passes. Those that make later ones cheaper come first: a run that is half as long costs half as much and has
/// lost half of its faults.
pub(super) const ALL: [Pass; 11] = [
    shorter_time,
    lower_rate,
    fewer_faults,
    fewer_rounds,
    each_of_few_faults,
    fewer_nodes,
    fewer_workers,
    fewer_keys,
    plainer_options,
    shorter_waits,
    simpler_steps,
];

/// The passes that a test with `fail-fast` gets while its failing runs still end early.
pub(super) const BEFORE_ALL: [Pass; 1] = [shorter_time];

/// A script is first cut in at most so many parts.
const LARGER_PARTS: usize = 4;
/// Of more faults than these, it takes too long to leave out one at a time twice.
const FEW_FAULTS: usize = 4;

/// Round times in milliseconds.
const ROUND_MILLIS: [u64; 11] = [0, 50, 100, 200, 500, 1_000, 2_000, 3_000, 5_000, 7_000, 10_000];
/// The smallest cluster that tolerates the loss of a node.
const MIN_NODES: usize = 3;

/// Removes half of the faults, a quarter, …, one.
pub(super) fn fewer_faults(spec: &TestSpec) -> Vec<TestSpec> {
    let count = spec.script.len();
    let mut candidates = Vec::new();
    let mut size = count;
    while size > 0 {
        for begin in (0..count).step_by(size) {
            let mut script = spec.script.clone();
            script.drain(begin..(begin + size).min(count));
            candidates.push(TestSpec { script, ..spec.clone() });
        }
        size /= 2;
    }

    candidates
}

/// Removes a half or a quarter of the faults.
pub(super) fn larger_parts(spec: &TestSpec) -> Vec<TestSpec> {
    let least = spec.script.len().div_ceil(LARGER_PARTS);
    let is_bold =
        |candidate: &TestSpec| !candidate.script.is_empty() && candidate.script.len() + least <= spec.script.len();
    fewer_faults(spec).into_iter().filter(is_bold).collect()
}

/// Leaves out each part of a short script in a way that keeps the others at their moments. Those runs also tell which
/// parts are needed.
fn each_of_few_faults(spec: &TestSpec) -> Vec<TestSpec> {
    if spec.script.len() <= FEW_FAULTS { omissions::candidates(spec) } else { Vec::new() }
}

/// Repeats a step once, half as often, or once less.
fn fewer_rounds(spec: &TestSpec) -> Vec<TestSpec> {
    let mut candidates = Vec::new();
    for (index, step) in spec.script.iter().enumerate() {
        let times = step.times();
        let fewer = distinct([1, times / 2, times.saturating_sub(1)].into_iter().filter(|it| (1..times).contains(it)));
        candidates.extend(fewer.into_iter().map(|times| with_step(spec, index, step.repeated(times))));
    }

    candidates
}

/// Shortens the main phase to a half or three quarters, or by a second.
fn shorter_time(spec: &TestSpec) -> Vec<TestSpec> {
    let seconds = spec.time.as_secs();
    let fraction = spec.time != SignedDuration::from_secs(seconds);
    let cut = [seconds / 2, seconds * 3 / 4, if fraction { seconds } else { seconds - 1 }];

    let lengths = distinct(cut.into_iter().filter(|cut| *cut > 0 && SignedDuration::from_secs(*cut) < spec.time));
    lengths.into_iter().map(|cut| TestSpec { time: SignedDuration::from_secs(cut), ..spec.clone() }).collect()
}

/// Lets a test go on after a violation, as it will once the defect is fixed. An early end hides that a test is too
/// short for its checks, so it may get some of its time back, up to `longest`.
pub(super) fn without_early_end(spec: &TestSpec, longest: SignedDuration) -> Vec<TestSpec> {
    let lengths = distinct([1, 2, 4].map(|factor| spec.time.saturating_mul(factor).min(longest)));
    lengths.into_iter().map(|time| TestSpec { fail_fast: false, time, ..spec.clone() }).collect()
}

/// Reduces the cluster to three nodes. Higher node numbers are mapped to these.
fn fewer_nodes(spec: &TestSpec) -> Vec<TestSpec> {
    if spec.nodes <= MIN_NODES || spec.system.known().is_some_and(|system| system.roles.fixed_size().is_some()) {
        return Vec::new();
    }
    let script = spec.script.iter().map(|step| within_nodes(step, MIN_NODES)).collect();
    vec![TestSpec { nodes: MIN_NODES, script, ..spec.clone() }]
}

/// Reduces the number of workers to one, two or three, to half, or by one.
fn fewer_workers(spec: &TestSpec) -> Vec<TestSpec> {
    let count = spec.concurrency;
    let fewer =
        distinct([1, 2, 3, count / 2, count.saturating_sub(1)].into_iter().filter(|it| (1..count).contains(it)));
    fewer.into_iter().map(|concurrency| TestSpec { concurrency, ..spec.clone() }).collect()
}

/// Reduces the number of keys to one, to half, or by one.
fn fewer_keys(spec: &TestSpec) -> Vec<TestSpec> {
    let fewer = match spec.keys {
        None => vec![1],
        Some(count) => distinct([1, count / 2, count - 1].into_iter().filter(|it| (1..count).contains(it))),
    };
    fewer.into_iter().map(|keys| TestSpec { keys: Some(keys), ..spec.clone() }).collect()
}

/// Leaves out one parameter of the system, or one option that presses harder.
pub(super) fn plainer_options(spec: &TestSpec) -> Vec<TestSpec> {
    let mut candidates = vec![
        TestSpec { value_size: None, ..spec.clone() },
        TestSpec { burst: None, lull: None, ..spec.clone() },
        TestSpec { resume: false, ..spec.clone() },
    ];

    for name in spec.parameters.keys() {
        let mut plainer = spec.clone();
        plainer.parameters.remove(name);
        candidates.push(plainer);
    }

    candidates.retain(|candidate| candidate != spec);
    candidates
}

/// Lowers the rate of operations.
fn lower_rate(spec: &TestSpec) -> Vec<TestSpec> {
    let slower = match spec.rate {
        None => vec![10.0, 100.0],
        Some(rate) => [10.0, (rate / 2.0).round()].into_iter().filter(|it| *it >= 1.0 && *it < rate).collect(),
    };
    slower.into_iter().map(|rate| TestSpec { rate: Some(rate), ..spec.clone() }).collect()
}

/// Shortens and rounds every wait and every duration of a fault; first all durations at once.
fn shorter_waits(spec: &TestSpec) -> Vec<TestSpec> {
    let mut candidates = Vec::new();

    let max_hold = spec.script.iter().filter_map(|step| step.hold).max().unwrap_or_default();
    for hold in rounder_durations(max_hold) {
        let mut all = spec.clone();
        for step in &mut all.script {
            step.hold = step.hold.map(|old| old.min(hold));
        }
        candidates.push(all);
    }

    for (index, step) in spec.script.iter().enumerate() {
        for hold in step.hold.map(rounder_durations).unwrap_or_default() {
            candidates.push(with_step(spec, index, Step { hold: Some(hold), ..step.clone() }));
        }
        candidates.extend(begin_earlier(spec, index));
    }

    candidates
}

/// Lets a step begin earlier; with an absolute time, all later steps move with it.
fn begin_earlier(spec: &TestSpec, index: usize) -> Vec<TestSpec> {
    let step = &spec.script[index];
    let when = |when: Trigger| with_step(spec, index, Step { when, ..step.clone() });
    match &step.when {
        Trigger::At(time) => {
            rounder_durations(*time).into_iter().map(|at| moved_earlier(spec, index, *time - at)).collect()
        }

        Trigger::Previous(wait) => {
            rounder_durations(*wait).into_iter().map(|wait| when(Trigger::Previous(wait))).collect()
        }

        Trigger::Calm(wait) => rounder_durations(*wait).into_iter().map(|wait| when(Trigger::Calm(wait))).collect(),

        Trigger::Next { .. } => Vec::new(),

        Trigger::Leader { nth, then } => {
            let sooner = rounder_durations(*then).into_iter().map(|then| Trigger::Leader { nth: *nth, then });
            (1..*nth).map(|nth| Trigger::Leader { nth, then: *then }).chain(sooner).map(when).collect()
        }

        Trigger::Acknowledged { nth, then } => {
            let fewer = [1, 10, nth / 2, nth / 10 * 10].into_iter().filter(|it| (1..*nth).contains(it));
            let sooner = rounder_durations(*then).into_iter().map(|then| Trigger::Acknowledged { nth: *nth, then });
            fewer.map(|nth| Trigger::Acknowledged { nth, then: *then }).chain(sooner).map(when).collect()
        }

        Trigger::File(stop) => {
            let earlier = [1, stop.nth / 2].into_iter().filter(|nth| (1..stop.nth).contains(nth));
            earlier.map(|nth| when(Trigger::File(FileStop { nth, ..stop.clone() }))).collect()
        }

        Trigger::Observed(condition) => {
            (1..condition.nth).map(|nth| when(Trigger::Observed(NodeCondition { nth, ..condition.clone() }))).collect()
        }

        Trigger::Point(stop) => {
            (1..stop.nth).map(|nth| when(Trigger::Point(FailpointStop { nth, ..stop.clone() }))).collect()
        }
    }
}

/// Moves the absolute times of that step and all later ones earlier by `by`.
fn moved_earlier(spec: &TestSpec, index: usize, by: Duration) -> TestSpec {
    let mut spec = spec.clone();
    for step in &mut spec.script[index..] {
        if let Trigger::At(time) = &mut step.when {
            *time = time.saturating_sub(by);
        }
    }

    spec
}

/// Simplifies the description of steps: roles instead of node names, fewer nodes, no time limit of their own, and
/// no trigger for their end.
fn simpler_steps(spec: &TestSpec) -> Vec<TestSpec> {
    let mut candidates = Vec::new();
    for (index, step) in spec.script.iter().enumerate() {
        if step.within.is_some() {
            candidates.push(with_step(spec, index, Step { within: None, ..step.clone() }));
        }

        if step.anyway {
            candidates.push(with_step(spec, index, Step { anyway: false, ..step.clone() }));
        }

        // A run that ends early with a crash does not show that a shorter test would wait for this trigger in vain.
        if step.until.as_ref().is_some_and(|until| !matches!(until, Trigger::Next { .. })) {
            candidates.push(with_step(spec, index, Step { until: None, ..step.clone() }));
        }

        if let Trigger::Point(stop @ FailpointStop { node: Some(_), .. }) = &step.when {
            let when = Trigger::Point(FailpointStop { node: None, ..stop.clone() });
            candidates.push(with_step(spec, index, Step { when, ..step.clone() }));
        }

        for fault in step.fault.simpler() {
            candidates.push(with_step(spec, index, Step { fault, ..step.clone() }));
        }
    }

    candidates
}

/// Maps the node names of a step to those of a smaller cluster.
fn within_nodes(step: &Step, nodes: usize) -> Step {
    let nodes = nodes as u64;
    let rename = |name: &str| match node_id(name) {
        Some(NodeId(number)) if number > nodes => NodeId((number - 1) % nodes + 1).to_string(),
        _ => name.to_owned(),
    };

    let mut step = step.clone();
    step.fault.rename_nodes(&rename);

    for trigger in [&mut step.when].into_iter().chain(&mut step.until) {
        if let Trigger::Point(FailpointStop { node: Some(name), .. })
        | Trigger::Observed(NodeCondition { node: Some(name), .. })
        | Trigger::File(FileStop { node: Some(name), .. }) = trigger
        {
            *name = rename(name);
        }
    }

    step
}

/// Replaces one step of the script.
fn with_step(spec: &TestSpec, index: usize, step: Step) -> TestSpec {
    let mut spec = spec.clone();
    spec.script[index] = step;
    spec
}

/// Returns round times shorter than `time`, and `time` itself rounded down.
fn rounder_durations(time: Duration) -> Vec<Duration> {
    let mut times: Vec<Duration> = ROUND_MILLIS.into_iter().map(Duration::from_millis).collect();

    let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    for unit in [1_000, 100, 10, 1] {
        times.push(Duration::from_millis(millis / unit * unit));
    }

    distinct(times.into_iter().filter(|shorter| *shorter < time))
}

/// Removes duplicates and keeps the order.
pub(crate) fn distinct<T: PartialEq>(values: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for value in values {
        if !distinct.contains(&value) {
            distinct.push(value);
        }
    }

    distinct
}
