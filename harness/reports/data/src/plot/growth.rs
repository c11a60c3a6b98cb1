//! A count that grows with another, as the coverage of a search does with its runs.

use maud::Markup;

use super::frame::{BLUE, FOOT, Plot, Tick, WIDTH, ticks};
use super::shapes::{GridLine, Segment, Shapes, Stroke};

const HEIGHT: u32 = 160;

/// Draws a line from the origin through these points, each of which is across and then up.
pub fn growth(title: &str, points: &[(f64, f64)]) -> Plot {
    let right = points.iter().map(|point| point.0).fold(1.0, f64::max);
    let top = 1.1 * points.iter().map(|point| point.1).fold(1.0, f64::max);
    let x = |value: f64| value / right * WIDTH;
    let y = |value: f64| (1.0 - value / top) * f64::from(HEIGHT);

    let mut path = vec![Segment::Move { x: 0.0, y: y(0.0) }];
    path.extend(points.iter().map(|&(across, up)| Segment::Line { x: x(across), y: y(up) }));

    // Counts have no fractions, and a mark near the right edge has no room for its label.
    let marks = |end: f64, most: f64| ticks(&(0.0..end), most.min(end)).collect::<Vec<_>>();
    let levels = marks(top, 4.0).into_iter().map(|Tick { value, text }| GridLine { position: y(value), label: text });
    let across = marks(right, 7.0).into_iter().map(|Tick { value, text }| GridLine { position: x(value), label: text });

    let shapes = Shapes {
        bands: Vec::new(),
        strokes: vec![Stroke { colour: BLUE, width: 2, path }],
        levels: levels.collect(),
        ticks: across.filter(|tick| tick.position < 0.93 * WIDTH).collect(),
        moment: None,
    };
    Plot { title: title.to_owned(), legend: Vec::new(), height: HEIGHT + FOOT, shapes, svg_only: Markup::default() }
}
