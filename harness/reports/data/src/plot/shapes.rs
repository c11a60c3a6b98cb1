//! The shapes of a plot, which are drawn as SVG and as pixels. Across, a plot is [`WIDTH`](super::frame::WIDTH) wide;
//! downwards, the unit is a pixel.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use maud::{Markup, Render, html};

/// The periods of one kind of fault, as translucent rectangles behind the data.
pub struct Bands {
    pub colour: String,
    /// The left edge and the width of each.
    pub extents: BTreeSet<(u32, u32)>,
}

/// A labelled line across or down a plot.
pub struct GridLine {
    pub position: f64,
    pub label: String,
}

/// One step along a path.
#[derive(Clone, Copy)]
pub enum Segment {
    Move {
        x: f64,
        y: f64,
    },
    Line {
        x: f64,
        y: f64,
    },
    /// A line to the right. A round cap makes a dot of a short one.
    Right(f64),
}

impl Segment {
    /// The shortest line that all browsers draw.
    pub(super) const DOT: Segment = Segment::Right(0.1);
}

/// A path with round caps, which keeps its width when the plot is stretched.
pub struct Stroke {
    pub colour: &'static str,
    pub width: u32,
    pub path: Vec<Segment>,
}

impl Render for Stroke {
    fn render(&self) -> Markup {
        // A report has thousands of segments, so their numbers are kept short.
        let tenths = |number: f64| (number * 10.0).round() / 10.0;

        let mut path = String::new();
        for segment in &self.path {
            let _ = match *segment {
                Segment::Move { x, y } => write!(path, "M{x:.0} {}", tenths(y)),
                Segment::Line { x, y } => write!(path, "L{x:.0} {}", tenths(y)),
                Segment::Right(length) => write!(path, "h{}", tenths(length).to_string().trim_start_matches('0')),
            };
        }

        html! {
            path d=(path) fill="none" stroke=(self.colour) stroke-width=(self.width) stroke-linecap="round"
                stroke-linejoin="round" vector-effect="non-scaling-stroke" {}
        }
    }
}

/// All that a plot of operations shows.
pub struct Shapes {
    pub bands: Vec<Bands>,
    pub strokes: Vec<Stroke>,
    /// The horizontal lines.
    pub levels: Vec<GridLine>,
    /// The vertical lines.
    pub ticks: Vec<GridLine>,
    /// The position of a violation. Only the report of a run has one.
    pub moment: Option<f64>,
}
