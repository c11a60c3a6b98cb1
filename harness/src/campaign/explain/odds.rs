//! The probability of a violation over the time of a simulated run, and the event at which it jumps.
//!
//! The run is repeated exactly up to a moment, and continued many times with other delays, losses and effects of
//! crashes. In half of the continuations the faults end at once, in the others at a random later time. The share that
//! still ends in the violation is its probability at that moment. The steepest part of that curve is then halved until
//! it is a single event.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::event;
use crate::campaign::symptom::Symptom;
use crate::campaign::trials::{self, Budget};
use crate::console::exit::Failure;
use crate::report::explanation::{Explanation, Jump, Odds, Tries};
use crate::run::sim::{self, Branch, Study};
use crate::spec::{self, TestSpec};

/// The continuations of each moment.
const CONTINUATIONS: u64 = 24;
/// The number of equal parts into which the run is first divided.
const PARTS: u32 = 12;

/// The curve of a run, as far as it is known.
struct Curve<'a> {
    spec: &'a TestSpec,
    symptom: &'a Symptom,
    jobs: usize,
    budget: Budget,
    /// The times at which anything happens, in order.
    times: Vec<Duration>,
    /// The continuations of some of these, by index.
    points: BTreeMap<usize, Tries>,
}

/// Explains the symptom of a simulated test. Returns none if the time ends first, or the test does not show it.
pub(crate) fn in_simulation(
    spec: &TestSpec,
    symptom: &Symptom,
    jobs: usize,
    budget: Budget,
) -> Result<Option<Explanation>, Failure> {
    let run = sim::study(spec, Study { keeps_activity: true, branch: None })?;
    if !symptom.is_among(&Symptom::all(&run.judgements, 0.0)) {
        return Ok(None);
    }

    let of_faults = run.schedule.faults.iter().flat_map(|fault| [Some(fault.start), fault.stop]).flatten();
    let of_nodes = run.activity.iter().map(|activity| activity.at);
    let mut times: Vec<Duration> = of_faults.map(event::time).chain(of_nodes).chain([Duration::ZERO]).collect();
    times.sort_unstable();
    times.dedup();

    let mut curve = Curve { spec, symptom, jobs, budget, times, points: BTreeMap::new() };
    let steepest = curve.steepest()?;

    let odds = |(index, tries): (&usize, &Tries)| Odds { seconds: curve.times[*index].as_secs_f64(), tries: *tries };
    Ok(steepest.map(|index| Explanation::Odds {
        curve: curve.points.iter().map(odds).collect(),
        jump: curve.rise(index).map(|(before, after)| Jump {
            seconds: curve.times[index].as_secs_f64(),
            before,
            after,
            event: event::describe(&run, curve.times[index]),
        }),
    }))
}

impl Curve<'_> {
    /// Returns the index of the event at which the probability rises most; none if the time ends first.
    fn steepest(&mut self) -> Result<Option<usize>, Failure> {
        let last = self.times.len() - 1;
        let main = spec::to_std(self.spec.time).min(self.times[last]);
        let grid = (0..=PARTS).map(|part| self.times.partition_point(|time| *time <= main * part / PARTS) - 1);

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
        (self.gain(before, index) > 0).then(|| (self.points[&before], self.points[&index]))
    }

    /// Runs the continuations of an event. Returns false if the time ends first.
    fn measure(&mut self, index: usize) -> Result<bool, Failure> {
        if self.points.contains_key(&index) {
            return Ok(true);
        }

        let failures = trials::run(0..CONTINUATIONS, self.jobs, self.budget, |number| {
            let branch = Some(self.branch(self.times[index], number));
            let run = sim::study(self.spec, Study { keeps_activity: false, branch })?;
            Ok(ControlFlow::Continue(self.symptom.is_among(&Symptom::all(&run.judgements, 0.0))))
        })?;

        let is_complete = failures.len() as u64 == CONTINUATIONS;
        self.points.insert(index, failures.into_iter().collect());
        Ok(is_complete)
    }

    /// Returns a continuation. Those with one number make the same choices at every moment, which steadies the curve.
    fn branch(&self, at: Duration, number: u64) -> Branch {
        let mut rng = ChaCha8Rng::seed_from_u64(number);
        let left = spec::to_std(self.spec.time).saturating_sub(at);
        let delay = if number.is_multiple_of(2) { Duration::ZERO } else { left * rng.random_range(1..=100) / 100 };
        Branch { at, seed: rng.random(), heal_at: at + delay + Duration::from_nanos(1) }
    }
}
