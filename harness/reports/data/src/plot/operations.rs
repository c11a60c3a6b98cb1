//! Latencies and rates of operations.

use std::collections::BTreeSet;

use grudge_checkers_history::{Operation, Outcome};

use super::frame::{AMBER, BLUE, GREEN, Plot, RED, Tick, TimeAxis, VIOLET, WIDTH, round_step, ticks};
use super::seconds;
use super::shapes::{GridLine, Segment, Stroke};
use crate::summary::nanoseconds;

const HEIGHT: u32 = 180;
/// The side of a cell in which all operations of one outcome are a single dot.
const CELL: usize = 2;
/// The maximum number of intervals that rates and quantiles are computed for.
const MAX_INTERVALS: f64 = 150.0;
const OUTCOMES: [(Outcome, &str, &str); 3] =
    [(Outcome::Ok, "ok", GREEN), (Outcome::Fail, "fail", AMBER), (Outcome::Info, "info", VIOLET)];

/// An operation that has ended.
struct Sample {
    second: f64,
    /// The common logarithm of its latency in milliseconds.
    magnitude: f64,
    outcome: Outcome,
}

/// Plots the latency of each operation, quantiles of the successful ones, and the rate.
pub fn of_operations(axis: &TimeAxis<'_>, calls: &[Operation<'_>]) -> [Plot; 3] {
    let samples = samples(axis, calls.iter());
    let scale = LatencyScale::of(&samples);
    [dots(axis, &samples, &scale), quantiles(axis, &samples, &scale), rate(axis, &samples)]
}

/// Plots the latency of each call of the operation `f`.
pub fn of_operation(axis: &TimeAxis<'_>, calls: &[Operation<'_>], f: &str) -> Plot {
    let samples = samples(axis, calls.iter().filter(|call| call.f() == f));
    Plot { title: format!("Latency of each {f}"), ..dots(axis, &samples, &LatencyScale::of(&samples)) }
}

fn samples<'c>(axis: &TimeAxis<'_>, calls: impl Iterator<Item = &'c Operation<'c>>) -> Vec<Sample> {
    let sample = |call: &Operation<'_>| {
        // The lower bound keeps the logarithm finite for an operation that took no time.
        let magnitude = (nanoseconds(call)? as f64 / 1e6).max(0.01).log10();
        Some(Sample { second: seconds(call.invoke.time), magnitude, outcome: call.outcome() })
    };
    calls.filter_map(sample).filter(|sample| axis.contains(sample.second)).collect()
}

/// A logarithmic scale between two powers of ten.
struct LatencyScale {
    low: f64,
    high: f64,
}

impl LatencyScale {
    fn of(samples: &[Sample]) -> LatencyScale {
        let magnitudes = samples.iter().map(|sample| sample.magnitude);
        LatencyScale {
            low: magnitudes.clone().fold(0.0, f64::min).floor(),
            high: (magnitudes.fold(0.0, f64::max) + 0.1).ceil(),
        }
    }

    fn y(&self, magnitude: f64) -> f64 {
        (self.high - magnitude) / (self.high - self.low) * f64::from(HEIGHT)
    }

    fn levels(&self) -> Vec<GridLine> {
        let label = |power| {
            if power < 3 { format!("{} ms", 10_f64.powi(power)) } else { format!("{} s", 10_f64.powi(power - 3)) }
        };
        (self.low as i32..self.high as i32)
            .map(|power| GridLine { position: self.y(power.into()), label: label(power) })
            .collect()
    }
}

fn by_outcome(plot: Plot) -> Plot {
    Plot { legend: OUTCOMES.map(|(_, name, colour)| (name, colour)).into(), ..plot }
}

fn dots(axis: &TimeAxis<'_>, samples: &[Sample], scale: &LatencyScale) -> Plot {
    let layer = |outcome| {
        let mut cells = vec![[false; WIDTH as usize / CELL + 1]; HEIGHT as usize / CELL + 1];
        for sample in samples.iter().filter(|sample| sample.outcome == outcome) {
            cells[scale.y(sample.magnitude) as usize / CELL][axis.x(sample.second) as usize / CELL] = true;
        }

        let mut path = Vec::new();
        for (row, cells) in cells.iter().enumerate() {
            let mut column = 0;

            // Adjacent cells are drawn as one line, which keeps the path short.
            for run in cells.chunk_by(bool::eq) {
                if run[0] {
                    path.push(Segment::Move { x: (column * CELL) as f64, y: (row * CELL) as f64 });
                    path.push(Segment::Right(((run.len() - 1) * CELL) as f64 + 0.1));
                }
                column += run.len();
            }
        }

        path
    };

    let strokes = OUTCOMES.map(|(outcome, _, colour)| Stroke { colour, width: 3, path: layer(outcome) });
    by_outcome(axis.chart("Latency of each operation", HEIGHT, scale.levels(), strokes.into()))
}

/// Returns the magnitudes of the samples with one outcome, in intervals of equal length.
fn intervals(axis: &TimeAxis<'_>, samples: &[Sample], outcome: Outcome) -> Vec<Vec<f64>> {
    let count = (axis.length() / round_step(axis.length() / MAX_INTERVALS)) as usize;
    let mut intervals = vec![Vec::new(); count];
    for sample in samples.iter().filter(|sample| sample.outcome == outcome) {
        // A sample on the right edge belongs to the last interval.
        let index = (axis.x(sample.second) / WIDTH * count as f64) as usize;
        intervals[index.min(count - 1)].push(sample.magnitude);
    }
    intervals
}

/// Returns a line through one height for each interval, with gaps where there is none.
fn line(heights: impl ExactSizeIterator<Item = Option<f64>>) -> Vec<Segment> {
    let step = WIDTH / heights.len() as f64;
    let mut path = Vec::new();
    let mut after_gap = true;

    for (nth, height) in heights.enumerate() {
        if let Some(y) = height {
            let x = (nth as f64 + 0.5) * step;
            path.push(if after_gap { Segment::Move { x, y } } else { Segment::Line { x, y } });
            // A value between two gaps would not show without it.
            path.push(Segment::DOT);
        }
        after_gap = height.is_none();
    }

    path
}

fn quantiles(axis: &TimeAxis<'_>, samples: &[Sample], scale: &LatencyScale) -> Plot {
    let mut intervals = intervals(axis, samples, Outcome::Ok);
    intervals.iter_mut().for_each(|interval| interval.sort_unstable_by(f64::total_cmp));
    let at =
        |percent| line(intervals.iter().map(|all| all.get::<usize>(all.len() * percent / 100).map(|it| scale.y(*it))));
    let strokes =
        vec![Stroke { colour: GREEN, width: 2, path: at(50) }, Stroke { colour: BLUE, width: 2, path: at(99) }];

    Plot {
        legend: vec![("median", GREEN), ("99th percentile", BLUE)],
        ..axis.chart("Latency of successful operations", HEIGHT, scale.levels(), strokes)
    }
}

fn rate(axis: &TimeAxis<'_>, samples: &[Sample]) -> Plot {
    let rates = OUTCOMES.map(|(outcome, _, colour)| {
        let intervals = intervals(axis, samples, outcome);
        (colour, intervals.iter().map(|all| (all.len() * intervals.len()) as f64 / axis.length()).collect::<Vec<_>>())
    });

    let (y, levels) = linear(rates.iter().flat_map(|(_, rates)| rates).copied(), "/s");
    let strokes = rates.iter().map(|(colour, rates)| {
        let heights = rates.iter().map(|rate| Some(y(*rate)));
        Stroke { colour, width: 2, path: line(heights) }
    });
    by_outcome(axis.chart("Operations per second", HEIGHT, levels, strokes.collect()))
}

/// The time for which a participant was blocked, in seconds.
#[derive(Clone, Copy)]
pub struct Wait {
    pub end: f64,
    pub length: f64,
}

/// Plots waits as ramps, whose height is the time waited so far.
pub fn waits(axis: &TimeAxis<'_>, waits: &[Wait]) -> Plot {
    let (y, levels) = linear(waits.iter().map(|wait| wait.length), " s");
    let bottom = f64::from(HEIGHT);

    let mut drawn = BTreeSet::new();
    let mut path = Vec::new();
    for &Wait { end, length } in waits {
        let ramp = [axis.x(end - length), axis.x(end), y(length)].map(f64::round);
        let [left, right, top] = ramp;

        // Ramps that would cover each other are drawn once.
        if drawn.insert(ramp.map(f64::to_bits)) {
            path.push(Segment::Move { x: left, y: bottom });
            path.push(Segment::Line { x: right, y: top });
            path.push(Segment::Line { x: right, y: bottom });
        }
    }

    axis.chart("Time in doubt", HEIGHT, levels, vec![Stroke { colour: RED, width: 2, path }])
}

/// Returns a scale from zero for these values, and its levels.
fn linear(values: impl Iterator<Item = f64>, unit: &str) -> (impl Fn(f64) -> f64, Vec<GridLine>) {
    let max = values.fold(1.0, f64::max);

    // The scale ends a little above the largest value.
    let y = move |value: f64| (1.0 - value / max / 1.12) * f64::from(HEIGHT);
    let level = |Tick { value, text }| GridLine { position: y(value), label: text + unit };
    let levels: Vec<GridLine> = ticks(&(0.0..max), 5.0).map(level).collect();

    (y, levels)
}
