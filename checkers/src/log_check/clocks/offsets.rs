//! What is added to the times of each clock: a constant, or a line through its values at a few times, the *knots*.

use std::ops::{Range, RangeInclusive};

/// A time as one clock has written it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Stamp {
    pub(super) clock: usize,
    pub(super) time: i64,
}

/// Some clocks that move by the same step at some knots.
pub(super) struct Direction {
    pub(super) clocks: Vec<usize>,
    pub(super) knots: Range<usize>,
}

#[derive(Clone, Debug)]
pub(in crate::log_check) struct Offsets {
    knots: Vec<i64>,
    /// For each knot, the offset of each clock.
    values: Vec<Vec<i64>>,
    /// The most by which two offsets differ at one time.
    skew: i64,
    /// The most by which an offset changes in a unit of time.
    max_drift: f64,
    /// The longest step. It is short while an estimate is trusted.
    radius: i64,
}

impl Offsets {
    pub(super) fn zero(clocks: usize, first_time: i64, skew: i64, max_drift: f64) -> Offsets {
        Offsets { knots: vec![first_time], values: vec![vec![0; clocks]], skew, max_drift, radius: 2 * skew }
    }

    pub(super) fn go_to(&mut self, offsets: Vec<i64>) {
        self.values.fill(offsets);
    }

    pub(super) fn set_radius(&mut self, radius: i64) {
        self.radius = radius.min(2 * self.skew);
    }

    pub(super) fn clocks(&self) -> usize {
        self.values[0].len()
    }

    pub(super) fn knots(&self) -> &[i64] {
        &self.knots
    }

    /// Returns the knot at or before a time, and how far the time is on the way to the next.
    #[inline]
    fn locate(&self, time: i64) -> (usize, f64) {
        let next = self.knots.partition_point(|knot| *knot <= time);
        if next == 0 || next == self.knots.len() {
            return (next.saturating_sub(1), 0.0);
        }

        let previous = self.knots[next - 1];
        (next - 1, (time - previous) as f64 / (self.knots[next] - previous) as f64)
    }

    #[inline]
    pub(super) fn at(&self, Stamp { clock, time }: Stamp) -> i64 {
        if let [constant] = &self.values[..] {
            return constant[clock];
        }

        let (knot, part) = self.locate(time);
        let value = self.values[knot][clock];
        value + self.values.get(knot + 1).map_or(0, |next| ((next[clock] - value) as f64 * part) as i64)
    }

    #[inline]
    pub(super) fn corrected(&self, stamp: Stamp) -> i64 {
        stamp.time.saturating_add(self.at(stamp))
    }

    pub(super) fn least(&self) -> i64 {
        self.values.iter().flatten().copied().min().unwrap_or(0)
    }

    /// Returns the knot that has most influence at a time.
    pub(super) fn nearest_knot(&self, time: i64) -> usize {
        let (knot, part) = self.locate(time);
        knot + usize::from(part > 0.5)
    }

    /// Returns the part of a step at these knots by which the offset at a time changes.
    #[inline]
    pub(super) fn influence(&self, knots: &Range<usize>, time: i64) -> f64 {
        if knots.len() == self.knots.len() {
            return 1.0;
        }

        let (knot, part) = self.locate(time);
        let share = |knot: usize, share: f64| if knots.contains(&knot) { share } else { 0.0 };
        share(knot, 1.0 - part) + share(knot + 1, part)
    }

    /// Adds a knot without changing any offset; false if there is one at that time.
    pub(super) fn add_knot(&mut self, time: i64) -> bool {
        let Err(place) = self.knots.binary_search(&time) else { return false };
        self.values.insert(place, (0..self.clocks()).map(|clock| self.at(Stamp { clock, time })).collect());
        self.knots.insert(place, time);
        self.keep_skew(place, 1);
        true
    }

    /// Returns the steps in a direction that keep the bound on the drift.
    pub(super) fn steps_within_drift(&self, Direction { clocks, knots }: &Direction) -> RangeInclusive<i64> {
        let mut least = -self.radius;
        let mut most = self.radius;

        for (moved, fixed) in [(knots.start, knots.start.wrapping_sub(1)), (knots.end - 1, knots.end)] {
            let Some(time) = self.knots.get(fixed) else { continue };
            let room = (time.abs_diff(self.knots[moved]) as f64 * self.max_drift) as i64;

            for clock in clocks {
                let gap = self.values[fixed][*clock] - self.values[moved][*clock];
                least = least.max(gap - room);
                most = most.min(gap + room);
            }
        }
        least.min(0)..=most.max(0)
    }

    /// Returns those of them that keep the skew, too.
    pub(super) fn steps(&self, direction: &Direction, is_moved: &[bool]) -> RangeInclusive<i64> {
        let (mut least, mut most) = self.steps_within_drift(direction).into_inner();

        for values in &self.values[direction.knots.clone()] {
            let of = |are_moved: bool| {
                values.iter().zip(is_moved).filter(move |(_, it)| **it == are_moved).map(|(value, _)| *value)
            };
            let gap = |fixed: Option<i64>, moved: Option<i64>| Some(fixed? - moved?);
            least = least.max(gap(of(false).max(), of(true).min()).map_or(0, |gap| gap - self.skew));
            most = most.min(gap(of(false).min(), of(true).max()).map_or(0, |gap| gap + self.skew));
        }
        least.min(0)..=most.max(0)
    }

    /// Makes a step, and returns the other clocks that had to follow to keep the skew.
    pub(super) fn advance(&mut self, Direction { clocks, knots }: &Direction, step: i64) -> Vec<usize> {
        let mut followers = Vec::new();
        for knot in knots.clone() {
            clocks.iter().for_each(|clock| self.values[knot][*clock] += step);
            followers.extend(self.keep_skew(knot, step));
        }
        followers
    }

    /// Moves the clocks that are too far behind after a step in its direction, and returns them.
    fn keep_skew(&mut self, knot: usize, step: i64) -> Vec<usize> {
        let values = &mut self.values[knot];
        let leader = if step > 0 { values.iter().max() } else { values.iter().min() }.copied().unwrap_or(0);

        let mut followers = Vec::new();
        for (clock, value) in values.iter_mut().enumerate().filter(|(_, value)| (leader - **value).abs() > self.skew) {
            *value = leader - step.signum() * self.skew;
            followers.push(clock);
        }
        followers
    }

    /// Moves all clocks alike, so that the first has no offset at first.
    pub(super) fn normalize(&mut self) {
        let origin = self.values[0][0];
        self.values.iter_mut().flatten().for_each(|value| *value -= origin);
    }

    /// Returns the least rate at which clocks must be able to gain or lose for these offsets.
    pub(super) fn drift(&self) -> f64 {
        let rates = self.knots.windows(2).zip(self.values.windows(2)).map(|(times, values)| {
            let changes = || values[0].iter().zip(&values[1]).map(|(before, after)| after - before);

            // Each change may have been rounded by a nanosecond.
            let spread = changes().max().unwrap_or(0) - changes().min().unwrap_or(0) - 2;
            spread as f64 / 2.0 / (times[1] - times[0]) as f64
        });
        rates.fold(0.0, f64::max)
    }
}
