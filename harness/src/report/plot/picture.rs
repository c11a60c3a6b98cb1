//! Plots as a file of their own: SVG or PNG.

use anyhow::{Result, ensure};
use grudge_checkers::history::History;
use maud::html;
use noto_sans_mono_bitmap::FontWeight;

use super::frame::{Plot, TimeAxis, WIDTH, band_colour};
use super::png::{Canvas, INK, Point};
use super::{of_operations, seconds};
use crate::report::summary;

const MARGIN: u32 = 16;
const CAPTION: u32 = 30;

/// The plots of any history, with the kinds of its faults.
pub(crate) struct HistoryPlots {
    pub plots: [Plot; 3],
    kinds: Vec<String>,
}

impl HistoryPlots {
    /// Plots a history from its first event on.
    pub(crate) fn of(mut history: History) -> Result<HistoryPlots> {
        let times = history.events.iter().map(|event| event.time);
        let first = times.clone().min().unwrap_or(0);
        let last = times.max().unwrap_or(0);
        ensure!(first < last, "it has no times, so there is nothing to plot");
        history.events.iter_mut().for_each(|event| event.time -= first);

        let axis = TimeAxis { span: 0.0..seconds(last - first), faults: &summary::faults(&history), moment: None };
        Ok(HistoryPlots {
            plots: of_operations(&axis, &history.operations()?),
            kinds: axis.bands().into_keys().map(str::to_owned).collect(),
        })
    }

    /// Draws some of its plots below each other, with their captions, as SVG.
    pub(crate) fn svg(&self, plots: &[Plot]) -> String {
        let layout = Layout::of(plots);
        let picture = html! {
            svg xmlns="http://www.w3.org/2000/svg" width=(layout.width) height=(layout.height)
                font-family="sans-serif" font-size="13" color=(INK) {
                rect width="100%" height="100%" fill="#fff" {}
                @for Row { plot, caption_baseline, top } in &layout.rows {
                    text x=(MARGIN) y=(caption_baseline) {
                        tspan font-weight="bold" { (plot.title) }
                        @for (name, colour) in &plot.legend { tspan dx="14" fill=(colour) { "● " } (name) }
                    }
                    svg x=(MARGIN) y=(top) width=(WIDTH) height=(plot.height) { (plot.svg()) }
                }
                text y=(layout.legend_baseline) {
                    @for kind in &self.kinds { tspan dx="16" fill=(band_colour(kind)) { "■ " } (kind.escape_debug()) }
                }
            }
        };
        picture.into_string()
    }

    /// Draws the same picture of all its plots as a PNG.
    pub(crate) fn png(&self) -> Result<Vec<u8>> {
        let layout = Layout::of(&self.plots);
        let mut canvas = Canvas::new(layout.width, layout.height)?;
        let at_margin = |y: u32| Point { x: f64::from(MARGIN), y: f64::from(y) };

        for Row { plot, caption_baseline, top } in layout.rows {
            let mut pen = canvas.text(at_margin(caption_baseline), &plot.title, FontWeight::Bold);
            for (name, colour) in &plot.legend {
                pen = canvas.legend_entry(pen, colour, name);
            }
            canvas.plot(at_margin(top), plot);
        }

        let mut pen = Point { x: 0.0, y: f64::from(layout.legend_baseline) };
        for kind in &self.kinds {
            pen = canvas.legend_entry(pen, &band_colour(kind), &kind.escape_default().to_string());
        }

        canvas.encode()
    }
}

/// The places of plots below each other, each with a caption above it, and of the legend of faults below them all.
struct Layout<'a> {
    rows: Vec<Row<'a>>,
    legend_baseline: u32,
    width: u32,
    height: u32,
}

struct Row<'a> {
    plot: &'a Plot,
    caption_baseline: u32,
    top: u32,
}

impl Layout<'_> {
    fn of(plots: &[Plot]) -> Layout<'_> {
        let mut rows = Vec::new();
        let mut top = CAPTION;
        for plot in plots {
            rows.push(Row { plot, caption_baseline: top - 8, top });
            top += plot.height + CAPTION;
        }

        Layout { rows, legend_baseline: top - 10, width: WIDTH as u32 + 2 * MARGIN, height: top }
    }
}
