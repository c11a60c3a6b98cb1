//! The probability of a violation over the time of a run that can branch, and the event at which it jumps.
//!
//! The run is repeated exactly up to a moment, a [`Remedy`] is applied, and it is continued many times with other
//! delays, losses and effects of crashes. The share that still ends in the violation is its probability at that moment.
//! The steepest part of that curve is then halved until it is a single event.
//!
//! Once the end of the faults no longer helps, they have done their part. Once a restart of all nodes no longer helps,
//! the damage has reached a disk or a client, which is mostly nearer to the faulty step.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::history::Event;
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Branch, Branching, Budget, Trial};
use grudge_reports::CheckRecord;
use grudge_reports::explanation::{Curve, Explanation, Jump, Needs, Odds, OtherEndings, Remedy, Tries, WrongStep};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::spec::{self, TestSpec};
use jiff::SignedDuration;

use super::event::{self, Course};
use super::resolution::Resolution;
use super::wrong_step;
use crate::symptom::{self, Symptom};

/// Restarts take longest, so their curve is the one that is missing if the time ends.
pub(super) const REMEDIES: [Remedy; 2] = [Remedy::Heal, Remedy::Restart];

/// The time after the main phase in which a cluster still recovers from its last faults.
const AFTERMATH: Duration = Duration::from_secs(2);

/// What the continuations and the checks of a run have shown.
pub(crate) struct TurningPoints {
    pub(super) curves: Vec<Curve>,
    wrong_step: Option<WrongStep>,
}

impl TurningPoints {
    pub(crate) fn explain(self, needs: Option<Needs>) -> Explanation {
        Explanation::Odds { curves: self.curves, wrong_step: self.wrong_step, needs }
    }
}

/// A curve of a run, as far as it is known.
struct Sampler<'a> {
    spec: &'a TestSpec,
    symptom: &'a Symptom,
    remedy: Remedy,
    resolution: Resolution,
    branching: &'a mut Branching,
    budget: Budget,
    /// The times at which anything happens, in order.
    times: &'a [Duration],
    /// The end of the main phase.
    main_phase: Duration,
    /// The continuations of some of those times, by index.
    points: BTreeMap<usize, Tries>,
    others: Option<OtherEndings>,
}

/// The end of a continuation.
enum Ending {
    SameFailure,
    Valid,
    /// It has failed in another way, or has no verdict, for this reason.
    Other(String),
}

impl Ending {
    fn of(trial: &Trial, symptom: &Symptom) -> Ending {
        if symptom.is_among(&Symptom::of_trial(trial)) {
            return Ending::SameFailure;
        }
        symptom::why_not_valid(trial).map_or(Ending::Valid, Ending::Other)
    }
}

/// Explains the symptom of a test. Returns none if the time ends first, or the test does not show it.
pub(crate) fn of_test(
    spec: &TestSpec,
    symptom: &Symptom,
    continuations: Option<u32>,
    branching: &mut Branching,
    budget: Budget,
) -> Result<Option<TurningPoints>, Failure> {
    let mut trial = branching.watch(spec)?;
    if !symptom.is_among(&Symptom::of_trial(&trial)) {
        return Ok(None);
    }

    let usual = Resolution::for_runs_of(branching.world().cost());
    let resolution = Resolution { continuations: continuations.unwrap_or(usual.continuations), ..usual };
    if resolution.ends_early
        && let Some(short) = shortened(&trial, symptom, branching)?
    {
        trial = short;
    }
    let spec = &trial.spec.clone();

    let run = Course::of(&mut trial, Duration::ZERO)?;
    let main_phase = end_of_main_phase(spec, &run);
    let all_times = run.times();

    // Of equal curves, the later is shown first.
    let mut curves = Vec::new();
    for remedy in REMEDIES.into_iter().filter(|_| resolution.continuations > 0) {
        // Programs are crashed by the nemesis, which ends with the main phase.
        let is_possible =
            |time: &Duration| remedy == Remedy::Heal || branching.world().checks_replicas() || *time < main_phase;
        let times = &all_times[..all_times.partition_point(is_possible).max(1)];

        let points = BTreeMap::new();
        let sampler =
            Sampler { spec, symptom, remedy, resolution, branching, budget, times, main_phase, points, others: None };
        curves.splice(..0, sampler.into_curve(&run)?);
    }

    // Without faults, their end is no remedy. A jump still shows when chance has decided.
    curves.retain(|curve| curve.remedy != Remedy::Heal || curve.jump.is_some() || !run.schedule.faults.is_empty());

    curves.sort_by_key(|curve| Reverse(Significance::of(curve, spec, &run)));

    // An answer that only shows damage which no restart could have undone any more is not to blame.
    let damage = curves.iter().find(|curve| Significance::of(curve, spec, &run) == Significance::Damage);
    let damage = damage.and_then(|curve| curve.jump.as_ref()).filter(|jump| is_steep(jump));
    let answer = wrong_step::by_answer(&trial, symptom, &run);
    let answer = answer.filter(|step| damage.is_none_or(|jump| step.seconds <= jump.seconds));

    let wrong_step = wrong_step::by_invariant(spec, branching)?.or(answer);
    Ok((wrong_step.is_some() || !curves.is_empty()).then_some(TurningPoints { curves, wrong_step }))
}

/// Returns the planned end of the main phase, or a moment after its last fault if that has begun in overtime.
fn end_of_main_phase(spec: &TestSpec, run: &Course) -> Duration {
    let after_faults = run.schedule.faults.iter().map(|fault| event::time(fault.start) + Duration::from_nanos(1));
    after_faults.fold(spec::to_std(spec.time), Duration::max)
}

/// Returns a run that is the same up to the first violation of this one, and ends soon afterwards, if there is one.
fn shortened(whole: &Trial, symptom: &Symptom, branching: &mut Branching) -> Result<Option<Trial>, Failure> {
    let last_event = |record: &CheckRecord| match &record.verdict {
        Verdict::Invalid { witness } => witness.events.last().map(|event| Duration::from_nanos(event.time)),
        _ => None,
    };
    let Some(moment) = whole.judgements().iter().filter_map(last_event).min() else { return Ok(None) };

    let time = SignedDuration::try_from(moment + AFTERMATH).unwrap_or(whole.spec.time);
    if time >= whole.spec.time {
        return Ok(None);
    }

    // Random faults and some workloads depend on the length of their test.
    let Ok(short) = branching.watch(&TestSpec { time, ..whole.spec.clone() }) else { return Ok(None) };
    let until_moment = |trial: &Trial| -> Result<Vec<Event>, Failure> {
        let history = trial.history()?;
        Ok(history.events.iter().take_while(|event| Duration::from_nanos(event.time) <= moment).cloned().collect())
    };

    let is_same = until_moment(&short)? == until_moment(whole)? && symptom.is_among(&Symptom::of_trial(&short));
    Ok(is_same.then_some(short))
}

/// Returns true if most continuations turn from passing to failing at one event.
fn is_steep(jump: &Jump) -> bool {
    jump.after.failed - jump.before.failed > jump.after.runs / 2
}

/// How much the jump of a curve tells, the least first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Significance {
    /// There is none, or only the final reads make it: the damage was in the nodes' memory all the time.
    None,
    /// The faults have done their part.
    Faults,
    /// The damage has reached a disk or a client.
    Damage,
    /// A node's reaction to a timeout has decided it, or a fault that has interrupted a node's work.
    Step,
}

impl Significance {
    fn of(curve: &Curve, spec: &TestSpec, run: &Course) -> Significance {
        let Some(jump) = &curve.jump else { return Significance::None };
        let at = event::time(jump.seconds);

        let faults = &run.schedule.faults;
        let interrupts = |fault: &RecordedFault| fault.here.is_some() && event::time(fault.start) == at;

        match curve.remedy {
            Remedy::Heal if faults.iter().any(interrupts) => Significance::Step,
            Remedy::Heal if is_steep(jump) && run.has_timeout_at(at) => Significance::Step,
            Remedy::Heal => Significance::Faults,
            // The test needs a fault, and the restart has served as one.
            Remedy::Restart if faults.first().is_some_and(|first| at < event::time(first.start)) => Significance::None,
            Remedy::Restart if at < end_of_main_phase(spec, run) + AFTERMATH => Significance::Damage,
            Remedy::Restart => Significance::None,
        }
    }
}

impl Sampler<'_> {
    /// Measures the curve. Returns none if the time ends first.
    fn into_curve(mut self, run: &Course) -> Result<Option<Curve>, Failure> {
        let Some(steepest) = self.steepest()? else { return Ok(None) };
        let at = self.times[steepest];
        let jump = self.rise(steepest).map(|(before, after)| Jump {
            seconds: at.as_secs_f64(),
            before,
            after,
            event: event::describe(run, at),
        });

        let odds = |(index, tries): (&usize, &Tries)| Odds { seconds: self.times[*index].as_secs_f64(), tries: *tries };
        let points = self.points.iter().map(odds).collect();
        Ok(Some(Curve { remedy: self.remedy, points, jump, others: self.others }))
    }

    /// Returns the index of the event at which the probability rises most; none if the time ends first.
    fn steepest(&mut self) -> Result<Option<usize>, Failure> {
        let last = self.times.len() - 1;
        let main = self.main_phase.min(self.times[last]);
        let parts = self.resolution.parts;
        let grid = (0..=parts).map(|part| self.times.partition_point(|time| *time <= main * part / parts) - 1);

        for index in grid.chain([last]).collect::<Vec<_>>() {
            if !self.measure(index)? {
                return Ok(None);
            }
        }

        let indices: Vec<usize> = self.points.keys().copied().collect();
        let steepest = indices.windows(2).rev().max_by_key(|pair| self.gain(pair[0], pair[1]));
        let Some(&[mut low, mut high]) = steepest else { return Ok(Some(0)) };

        while high - low > 1 {
            let middle = low.midpoint(high);
            if !self.measure(middle)? {
                return Ok(None);
            }
            if self.gain(low, middle) >= self.gain(middle, high) { high = middle } else { low = middle }
        }
        Ok(Some(high))
    }

    /// Returns how many more continuations fail from one event than from an earlier one.
    fn gain(&self, earlier: usize, later: usize) -> i64 {
        i64::from(self.points[&later].failed) - i64::from(self.points[&earlier].failed)
    }

    /// Returns the tries just before an event and just after it, if more fail afterwards.
    fn rise(&self, index: usize) -> Option<(Tries, Tries)> {
        let before = index.checked_sub(1)?;
        if self.gain(before, index) > 0 { Some((self.points[&before], self.points[&index])) } else { None }
    }

    /// Runs the continuations of an event. Returns false if the time ends first.
    fn measure(&mut self, index: usize) -> Result<bool, Failure> {
        if self.points.contains_key(&index) {
            return Ok(true);
        }

        // Every moment has the same seeds, which steadies the curve.
        let at = self.times[index];
        let restarts = self.remedy == Remedy::Restart;
        let branches = (0..self.resolution.continuations.into()).map(|seed| Branch { at, seed, restarts });

        let Sampler { spec, symptom, budget, .. } = *self;
        let endings = self.branching.collect(spec, branches, budget, |trial| Ok(Ending::of(&trial, symptom)))?;

        let is_complete = endings.len() == self.resolution.continuations as usize;
        self.points.insert(index, endings.iter().map(|ending| matches!(ending, Ending::SameFailure)).collect());

        for ending in endings {
            if let Ending::Other(reason) = ending {
                OtherEndings::count(&mut self.others, reason);
            }
        }
        Ok(is_complete)
    }
}
