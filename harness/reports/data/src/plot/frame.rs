//! The frame that all plots share: the time axis, the bands of faults, and the moment of a violation.
//!
//! Data is drawn [`WIDTH`] wide and stretched to the page. Text is placed by percentages, so it keeps its size on a
//! phone.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use grudge_cluster::fault::FaultKind;
use maud::{Markup, html};

use super::shapes::{Bands, GridLine, Shapes, Stroke};
use crate::summary::FaultSpan;

pub(super) const WIDTH: f64 = 1000.0;
/// The height of the labels below a plot.
pub(super) const FOOT: u32 = 20;

// Colours of medium brightness, which show on a light and on a dark page.
pub(super) const GREEN: &str = "#2ea067";
pub(super) const AMBER: &str = "#dc911e";
pub const RED: &str = "#d6485c";
pub(super) const BLUE: &str = "#4c84e0";
pub(super) const VIOLET: &str = "#a958d6";
pub(super) const GREY: &str = "#8a919c";

/// Returns the colour of a fault; grey for a kind that this version does not know.
pub fn fault_colour(kind: &str) -> (u8, u8, u8) {
    FaultKind::named(kind).map_or((150, 150, 150), |kind| kind.about().colour)
}

/// Returns that colour as CSS writes it.
pub fn band_colour(kind: &str) -> String {
    let (red, green, blue) = fault_colour(kind);
    format!("#{red:02x}{green:02x}{blue:02x}")
}

/// A drawing with its caption.
pub struct Plot {
    pub title: String,
    /// Names with their colours.
    pub legend: Vec<(&'static str, &'static str)>,
    pub height: u32,
    pub shapes: Shapes,
    /// Further data that a PNG cannot show, such as boxes with tooltips.
    pub svg_only: Markup,
}

impl Plot {
    /// Draws it as SVG, without its caption.
    pub fn svg(&self) -> Markup {
        let Shapes { bands, strokes, levels, ticks, moment } = &self.shapes;
        let height = self.height - FOOT;
        let percent = |x: f64| format!("{:.2}%", x / WIDTH * 100.0);

        html! {
            svg xmlns="http://www.w3.org/2000/svg" role="img" aria-label=(self.title) width="100%" height=(self.height)
                font-family="sans-serif" font-size="12" fill="currentColor" {
                svg width="100%" height=(height) viewBox={ "0 0 " (WIDTH) " " (height) } preserveAspectRatio="none" {
                    @for Bands { colour, extents } in bands {
                        path fill=(colour) fill-opacity=".16"
                            d={ @for (x, width) in extents { "M" (x) " 0h" (width) "v" (height) "H" (x) "z" } } {}
                    }
                    @for stroke in strokes { (stroke) }
                    (self.svg_only)
                }
                @for GridLine { position: y, label } in levels {
                    line x2="100%" y1=(y.round()) y2=(y.round()) stroke=(GREY) stroke-opacity=".3" {}
                    text.level x="3" y=(y.round() - 3.0) { (label) }
                }
                @for GridLine { position, label } in ticks {
                    @let x = percent(*position);
                    line x1=(x) x2=(x) y2=(height + 12) stroke=(GREY) stroke-opacity=".3" {}
                    text x=(x) dx="3" y=(height + 14) { (label) }
                }
                @if let Some(x) = moment.map(percent) {
                    line.moment x1=(x) x2=(x) y2=(height) stroke="currentColor" stroke-width="2" stroke-dasharray="4 3" {}
                }
            }
        }
    }
}

/// The time that plots show, with what is marked in all of them.
pub struct TimeAxis<'a> {
    /// In seconds; not empty.
    pub span: Range<f64>,
    pub faults: &'a [FaultSpan],
    pub moment: Option<f64>,
}

impl TimeAxis<'_> {
    pub fn length(&self) -> f64 {
        self.span.end - self.span.start
    }

    pub fn x(&self, second: f64) -> f64 {
        ((second - self.span.start) / self.length()).clamp(0.0, 1.0) * WIDTH
    }

    pub(super) fn contains(&self, second: f64) -> bool {
        self.span.start <= second && second <= self.span.end
    }

    /// Returns the left edge and the width of a period, if any of it is shown.
    pub(super) fn extent(&self, start: f64, end: Option<f64>) -> Option<(u32, u32)> {
        let end = end.unwrap_or(self.span.end);
        let [left, right] = [start, end].map(|second| self.x(second).round() as u32);
        (start <= self.span.end && end >= self.span.start).then(|| (left, right.saturating_sub(left).max(1)))
    }

    /// Returns the extents of the faults that are shown, by kind.
    pub fn bands(&self) -> BTreeMap<&str, BTreeSet<(u32, u32)>> {
        let mut bands = BTreeMap::<_, BTreeSet<_>>::new();
        for span in self.faults.iter().filter(|span| span.was_in_force()) {
            if let Some(extent) = self.extent(span.start, span.end) {
                bands.entry(span.kind.as_str()).or_default().insert(extent);
            }
        }

        bands
    }

    /// Returns the marks of the time axis. One near the right edge has no room for its label.
    fn ticks(&self) -> Vec<GridLine> {
        let line = |Tick { value, text }| GridLine { position: self.x(value), label: format!("{text} s") };
        ticks(&self.span, 7.0).map(line).filter(|tick| tick.position < 0.93 * WIDTH).collect()
    }

    /// Puts lines into a frame of that height. Each of `levels` is a horizontal line with a label above it.
    pub fn chart(&self, title: &'static str, height: u32, levels: Vec<GridLine>, strokes: Vec<Stroke>) -> Plot {
        let bands = self.bands().into_iter().map(|(kind, extents)| Bands { colour: band_colour(kind), extents });
        let moment = self.moment.map(|second| self.x(second));
        let shapes = Shapes { bands: bands.collect(), strokes, levels, ticks: self.ticks(), moment };

        Plot { title: title.to_owned(), legend: Vec::new(), height: height + FOOT, shapes, svg_only: Markup::default() }
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
pub(super) fn round_step(min: f64) -> f64 {
    let power = 10_f64.powf(min.log10().floor());
    [1.0, 2.0, 5.0].map(|factor| factor * power).into_iter().find(|step| *step >= min).unwrap_or(10.0 * power)
}

/// A round number on an axis.
pub(super) struct Tick {
    pub value: f64,
    pub text: String,
}

/// Returns at most `max_ticks` round numbers in a range.
pub(super) fn ticks(range: &Range<f64>, max_ticks: f64) -> impl Iterator<Item = Tick> {
    let step = round_step((range.end - range.start) / max_ticks);
    let decimals = (-step.log10()).ceil().max(0.0) as usize;

    let first = (range.start / step).ceil() as u64;
    let end = (range.end / step).ceil() as u64;
    let values = (first..end).map(move |nth| nth as f64 * step);
    values.map(move |value| Tick { value, text: format!("{value:.decimals$}") })
}
