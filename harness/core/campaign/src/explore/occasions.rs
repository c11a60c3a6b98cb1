//! The cues that a run has shown on each occasion, from which the search learns where to set triggers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use grudge_linux::disk::FileCall;
use grudge_run::runner::file_recorder::RECORDING_DELAY;
use grudge_testbed::cluster::Observation;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::{Cue, Occasion};
use grudge_testbed::nemesis::episodes::{Approach, TimeScale, episode_at};
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::nemesis::{Schedule, Trigger};
use grudge_testbed::spec::TestSpec;

use super::recording::Recording;
use super::sources::checklist::Place;
use super::timeline::{Happening, What};

/// Roles that the nodes took before the run are reported at its beginning, so its calm begins only at this time.
const CALM_BEGINS: Duration = Duration::from_millis(150);
/// An occasion lasts for so many recoveries, each an election and a restart, since one may take longer than measured.
const RECOVERIES_PER_OCCASION: u32 = 2;
/// The calls on a file with a random name mostly come within this time, and then never again.
const LIFE_OF_TEMPORARY_FILE: Duration = Duration::from_secs(1);

/// An occasion with the different cues that were seen on it.
pub(super) struct Sample {
    pub(super) occasion: Occasion,
    pub(super) cues: Vec<Cue>,
}

/// A call on the files of a pattern.
pub(super) struct CallOnFile {
    pub(super) call: FileCall,
    pub(super) file: String,
    /// Set if nodes also make it later, while they serve.
    pub(super) is_routine: bool,
}

/// A place, as one run has shown it.
pub(super) struct Sighting {
    pub(super) place: Place,
    /// The occasion that most surely leads to it.
    pub(super) occasion: Occasion,
    /// The faults that have first led to a call, unless it came in a calm cluster.
    pub(super) approach: Option<Approach>,
    /// The test of its run, up to the episode of that approach. If runs repeat exactly, the two lead to the call again.
    pub(super) earlier_run: Option<TestSpec>,
    /// Set if several nodes have come to it, or one for longer than a temporary file lasts.
    pub(super) recurs: bool,
    /// The mean time after which a node that comes to it does so again. Calls in quick succession count once.
    pub(super) interval: Duration,
}

impl Sighting {
    /// Returns true if it has taken more than a plain crash to get to its place.
    pub(super) fn needs_approach(&self) -> bool {
        self.approach.as_ref().is_some_and(|approach| !approach.is_plain_crash())
    }
}

/// All happenings at one place.
struct Tally<'a> {
    first: &'a Happening,
    last: Duration,
    count: u32,
    nodes: Vec<usize>,
}

/// Returns true if other tests can repeat the episodes of this one. The faults of a storm never end, a long outage
/// is too costly unless the load fades, and a later wipe would be no first start.
pub(super) fn has_short_episodes(spec: &TestSpec) -> bool {
    spec.fade.is_none() && !spec.has_first_start() && spec.script.iter().all(|step| step.hold.is_some())
}

/// Returns the different places in a run, without those that only its first start has come to.
pub(super) fn sightings(run: &Recording, samples: &[Sample]) -> Vec<Sighting> {
    let mut tallies: BTreeMap<(Option<FileCall>, &str), Tally<'_>> = BTreeMap::new();
    for happening in run.timeline.iter().filter(|happening| happening.at >= CALM_BEGINS) {
        let key = match &happening.what {
            What::Cue(Cue::File(call, file)) => (Some(*call), file.as_str()),
            What::Cue(Cue::Observed(Observation::Sent(kind))) => (None, kind.as_str()),
            _ => continue,
        };

        let tally =
            tallies.entry(key).or_insert(Tally { first: happening, last: happening.at, count: 0, nodes: Vec::new() });
        tally.last = happening.at;
        tally.count += 1;
        if !tally.nodes.contains(&happening.node) {
            tally.nodes.push(happening.node);
        }
    }

    let length = run.length();
    let mut sightings = Vec::new();
    for ((call, name), Tally { first, last, count, nodes }) in tallies {
        let cue = if let What::Cue(cue) = &first.what { Some(cue) } else { None };
        let occasion = cue.map_or(Occasion::Calm, |cue| likeliest_occasion(cue, samples));
        let caused = cue.filter(|_| call.is_some() && occasion != Occasion::Calm && has_short_episodes(&run.spec));
        let at = if caused.is_some() { time_of_call(first.at, &run.schedule) } else { first.at };
        let episode = caused.and_then(|_| episode_at(at, &run.spec.script, &run.schedule));

        sightings.push(Sighting {
            place: call.map_or_else(|| Place::Message(name.to_owned()), |call| Place::Call(call, name.to_owned())),
            occasion,
            approach: caused.and_then(|cue| Approach::to(cue, &[at], &run.spec.script, &run.schedule)),
            earlier_run: episode
                .map(|it| TestSpec { script: run.spec.script[..it.start].to_vec(), ..run.spec.clone() }),
            recurs: nodes.len() > 1 || last - first.at > LIFE_OF_TEMPORARY_FILE,
            interval: length * nodes.len() as u32 / count,
        });
    }
    sightings
}

/// Returns the latest time at which a recorded call may have been made. If a node was stopped at a call just before the
/// record, that fault has followed the call, and is no way to it.
fn time_of_call(recorded: Duration, schedule: &Schedule) -> Duration {
    let at_calls = schedule.faults.iter().filter(|fault| matches!(fault.when, Trigger::File(_)));
    let stops = at_calls.filter(|fault| {
        fault.done.as_ref().is_some_and(|done| done.kind().is_crash() || done.kind() == FaultKind::Stall)
    });

    let batch = recorded.saturating_sub(RECORDING_DELAY)..recorded;
    stops.map(RecordedFault::start_time).find(|start| batch.contains(start)).unwrap_or(recorded)
}

/// Removes the file operations that belong to the first start of the nodes, which lasts until an operation has succeeded.
/// A server may open its port before its files, and those calls would be taken for its routine. If a crash interrupts
/// them, they would be taken for its recovery. Returns the different ones, in their order.
pub(super) fn take_calls_of_first_start(
    timeline: &mut Vec<Happening>,
    first_success: Option<Duration>,
) -> Vec<CallOnFile> {
    let end = first_success.map_or(Duration::MAX, |success| success + RECORDING_DELAY);
    let early = timeline.partition_point(|happening| happening.at < end);

    let mut seen = BTreeSet::new();
    let mut calls = Vec::new();
    for happening in timeline.extract_if(..early, |happening| matches!(happening.what, What::Cue(Cue::File(..)))) {
        if let What::Cue(Cue::File(call, file)) = happening.what
            && seen.insert((call, file.clone()))
        {
            calls.push(CallOnFile { call, file, is_routine: false });
        }
    }

    let later: BTreeSet<(FileCall, &str)> = timeline.iter().filter_map(Happening::call_on_file).collect();
    for early in &mut calls {
        early.is_routine = later.contains(&(early.call, &early.file));
    }
    calls
}

/// Returns the time at which the first fault has begun, or the end of all time.
fn first_fault(timeline: &[Happening]) -> Duration {
    let first = timeline.iter().find(|happening| matches!(happening.what, What::FaultBegan(_)));
    first.map_or(Duration::MAX, |fault| fault.at)
}

/// Returns the kind of occasion of which the largest share has shown a cue. What a healthy node does needs none.
fn likeliest_occasion(cue: &Cue, samples: &[Sample]) -> Occasion {
    let percent = |occasion: Occasion| {
        let all = || samples.iter().filter(|sample| sample.occasion == occasion);
        100 * all().filter(|sample| sample.cues.contains(cue)).count() / all().count().max(1)
    };

    // Of equal shares the last wins. The time after a loss often includes the return of its node.
    let occasions = [Occasion::Loss, Occasion::Action, Occasion::Rejoin, Occasion::Restart, Occasion::Calm];
    let likeliest = occasions.into_iter().max_by_key(|occasion| percent(*occasion));

    // What no sample has may be a late effect of a fault.
    likeliest.filter(|occasion| percent(*occasion) > 0).unwrap_or(Occasion::Loss)
}

/// Returns a sample for the time before the first fault, and for the beginning and the end of each fault.
pub(super) fn samples(timeline: &[Happening], first_success: Option<Duration>, scale: TimeScale) -> Vec<Sample> {
    let sample = |occasion, times: Range<Duration>, node: Option<usize>| {
        let first = timeline.partition_point(|happening| happening.at < times.start);
        let during = timeline[first..].iter().take_while(|happening| happening.at < times.end);
        let cues = during.filter_map(|happening| match &happening.what {
            What::Cue(cue) if node.is_none_or(|node| node == happening.node) => Some(cue),
            _ => None,
        });

        let mut distinct = BTreeSet::new();
        distinct.extend(cues);
        Sample { occasion, cues: distinct.into_iter().cloned().collect() }
    };

    // Nodes that cannot be asked for their leader hold their first election during the run, which is no routine.
    let calm = first_success.unwrap_or(Duration::MAX).max(CALM_BEGINS)..first_fault(timeline);
    let mut samples = Vec::from_iter((!calm.is_empty()).then(|| sample(Occasion::Calm, calm, None)));

    let window = RECOVERIES_PER_OCCASION * scale.recovery();
    let mut last_begin = None;
    for &Happening { at, node, ref what } in timeline {
        let occasion = match what {
            // A fault of several nodes is one occasion.
            What::FaultBegan(_) if last_begin.replace(at) == Some(at) => continue,
            What::FaultBegan(FaultKind::Action) => Occasion::Action,
            What::FaultBegan(_) => Occasion::Loss,
            What::FaultEnded(kind) if kind.about().keeps_down => Occasion::Restart,
            What::FaultEnded(FaultKind::Pause | FaultKind::Partition) => Occasion::Rejoin,
            _ => continue,
        };

        // It is the other nodes that react to a loss.
        let only_node = if occasion == Occasion::Loss { None } else { Some(node) };
        samples.push(sample(occasion, at..at + window, only_node));
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_is_recorded_just_after_a_crash_point_came_before_it() {
        let text = "[[fault]]\nstart = 1.0\nwhen.before = 'rename'\ndrawn.kill = 'here'\ndone.kill.nodes = ['n1']";
        let schedule = toml::from_str(text).expect("a schedule");

        let times =
            [950, 1_050, 1_200].map(|millis| time_of_call(Duration::from_millis(millis), &schedule).as_millis());
        assert_eq!(times, [950, 1_000, 1_200]);
    }

    #[test]
    fn a_call_before_the_first_success_is_left_out_even_after_a_crash() {
        let call = |seconds| {
            let what = What::Cue(Cue::File(FileCall::Write, "log".to_owned()));
            Happening { at: Duration::from_secs(seconds), node: 0, what }
        };
        let mut timeline = Vec::from([1, 2, 3].map(call));
        timeline.insert(0, Happening { at: Duration::ZERO, node: 0, what: What::FaultBegan(FaultKind::Kill) });

        take_calls_of_first_start(&mut timeline, Some(Duration::from_secs(2)));
        assert_eq!(Vec::from_iter(timeline.iter().map(|it| it.at.as_secs())), [0, 3]);
    }
}
