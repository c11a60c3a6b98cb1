//! Plots as a file of their own: SVG or PNG.

use anyhow::{Result, ensure};
use grudge_checkers_history::History;
use maud::html;

use super::frame::{Plot, TimeAxis, WIDTH, band_colour};
use super::{of_operations, seconds};
use crate::summary;

/// The colour of text.
pub(super) const INK: &str = "#1d2430";

pub(super) const MARGIN: u32 = 16;
const CAPTION: u32 = 30;

/// The plots of any history, with the kinds of its faults.
pub struct HistoryPlots {
    pub plots: [Plot; 3],
    pub(super) kinds: Vec<String>,
}

impl HistoryPlots {
    /// Plots a history from its first event on.
    pub fn of(mut history: History) -> Result<HistoryPlots> {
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
    pub fn svg(&self, plots: &[Plot]) -> String {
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
}

/// The places of plots below each other, each with a caption above it, and of the legend of faults below them all.
pub(super) struct Layout<'a> {
    pub rows: Vec<Row<'a>>,
    pub legend_baseline: u32,
    pub width: u32,
    pub height: u32,
}

pub(super) struct Row<'a> {
    pub plot: &'a Plot,
    pub caption_baseline: u32,
    pub top: u32,
}

impl Layout<'_> {
    pub(super) fn of(plots: &[Plot]) -> Layout<'_> {
        let mut rows = Vec::new();
        let mut top = CAPTION;
        for plot in plots {
            rows.push(Row { plot, caption_baseline: top - 8, top });
            top += plot.height + CAPTION;
        }

        Layout { rows, legend_baseline: top - 10, width: WIDTH as u32 + 2 * MARGIN, height: top }
    }
}
