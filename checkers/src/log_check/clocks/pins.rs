//! Shows violations that are shorter than the skew, if clocks are known to run steadily.
//!
//! Each [certain claim](super::flow) pins the difference of two clocks from one side at one time, and the bound on the
//! drift carries that to other times. Shortest paths (Bellman, "On a routing problem", 1958) then give the earliest and
//! the latest time of each event by one clock. What the checker finds between those holds for any such clocks.

use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::OWN_CLOCK;
use grudge_checkers_linearizability::graph::Bounds;
use rustc_hash::FxHashMap;

use super::constraint::NotBefore;
use super::flow::{certain_claims, transfers};
use super::offsets::Stamp;
use super::times::Times;
use crate::log_check::outcome::Outcome;
use crate::log_check::trial::Trial;

/// The most periods into which a log is divided. A clock has one bound in each.
const MAX_PERIODS: i64 = 4096;
/// The nanoseconds by which two clocks may drift apart in a period, unless that makes too many periods.
const DRIFT_PER_PERIOD: f64 = 20_000.0;
/// The most clocks by which the others are measured, one after another.
const MAX_REFERENCES: usize = 32;
/// The most times that bounds are passed on. They hold after any number.
const MAX_ROUNDS: usize = 64;

/// Returns a violation that no clocks explain which gain or lose at most at this rate.
pub(super) fn refute(trial: &Trial<'_>, times: &Times<'_>, drift: f64, bounds: Bounds) -> Option<Outcome> {
    if trial.criterion.profile().order != OrderUse::RealTime {
        return None;
    }

    let pins = Pins::new(times, drift, &certain_claims(times, &transfers(trial)));
    if pins.slacks.is_empty() {
        return None;
    }

    let references = (0..times.clocks.len()).filter(|clock| times.clocks[*clock] != OWN_CLOCK).take(MAX_REFERENCES);
    references.take_while(|_| !bounds.is_over()).find_map(|reference| {
        let [earliest, latest] = [Side::Earliest, Side::Latest].map(|side| pins.distances(reference, side));
        let are_consistent = earliest.iter().zip(&latest).all(|(earliest, latest)| earliest + latest >= 0);

        let distance = |distances: &[i64], op, stamp: Stamp| match times.has_clock(op) {
            true if stamp.clock == reference => 0,
            true => distances[pins.place(stamp)] + pins.wander,
            false => times.order.skew,
        };
        let widest = |op| {
            let [start, end] = [times.start(op), times.end(op)];
            let start_time = start.time.saturating_sub(distance(&earliest, op, start));
            [start_time, end.time.saturating_add(distance(&latest, op, end)).max(start_time)]
        };

        let timeline = are_consistent.then(|| Timeline::widened(trial.log, trial.log.ops(), widest))?;
        Some(trial.on_timeline(&timeline, bounds.half())).filter(Outcome::is_invalid)
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Earliest,
    Latest,
}

/// The certain claims between the clocks in each period. A *place* stands for one clock in one period.
struct Pins<'a> {
    times: &'a Times<'a>,
    periods: usize,
    /// The length of a period.
    length: i64,
    /// The most by which the difference of two clocks changes in it.
    wander: i64,
    /// For the places of an end and of a start, the most by which the offset of the latter exceeds that of the former.
    slacks: FxHashMap<(usize, usize), i64>,
}

impl<'a> Pins<'a> {
    fn new(times: &'a Times<'a>, drift: f64, claims: &[NotBefore]) -> Pins<'a> {
        let rate = 2.0 * drift / (1.0 - drift);

        // An end that is later than this precedes nothing.
        let span = (times.span[1] - times.span[0] + 1).saturating_add(times.skew);
        let periods = ((span as f64 * rate / DRIFT_PER_PERIOD) as i64).clamp(1, MAX_PERIODS);
        let length = span / periods + 1;
        let wander = ((length as f64 * rate).ceil() as i64).min(times.order.skew);

        let mut pins = Pins { times, periods: periods as usize, length, wander, slacks: FxHashMap::default() };
        for claim in claims {
            let least = pins.slacks.entry((pins.place(claim.end), pins.place(claim.start))).or_insert(i64::MAX);
            *least = (claim.written_slack() + wander).min(*least);
        }
        pins
    }

    fn place(&self, Stamp { clock, time }: Stamp) -> usize {
        let period = time.saturating_sub(self.times.span[0]).max(0) / self.length;
        clock * self.periods + (period as usize).min(self.periods - 1)
    }

    /// Returns for each place how much earlier, or later, its times may be by a reference clock.
    fn distances(&self, reference: usize, side: Side) -> Vec<i64> {
        let skew = self.times.order.skew;
        let mut distances = vec![skew; self.times.clocks.len() * self.periods];
        distances[reference * self.periods..][..self.periods].fill(0);

        for _ in 0..MAX_ROUNDS {
            let before = distances.clone();
            for (&(end, start), slack) in &self.slacks {
                let (from, to) = if side == Side::Latest { (end, start) } else { (start, end) };
                distances[to] = distances[to].min(before[from] + slack).max(-skew - 1);
            }

            for of_clock in distances.chunks_mut(self.periods) {
                let forwards = (1..self.periods).map(|period| (period - 1, period));
                for (from, to) in forwards.clone().chain(forwards.rev().map(|(to, from)| (from, to))) {
                    of_clock[to] = of_clock[to].min(of_clock[from] + self.wander);
                }
            }

            if distances == before {
                break;
            }
        }
        distances
    }
}
