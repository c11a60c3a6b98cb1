//! Periods beside the operations of a time line: faults as bands across all rows, and the times in which a lock was held.

use std::fmt::Write as _;

use grudge_checkers_history::Kind;

use super::{BAR, Bar, Drawing, LETTER, LINE, MARGIN, cut, escape};

/// The number of letters of a band's label.
const MAX_LABEL_LETTERS: usize = 80;

/// A period that is drawn behind the operations, such as a fault.
#[derive(Clone, Debug)]
pub struct Band {
    /// Its beginning, in the time of the events.
    pub start: u64,
    /// Its end; none if it lasted to the end of the history.
    pub end: Option<u64>,
    /// The words above it.
    pub label: String,
    /// Its colour, as red, green and blue.
    pub colour: (u8, u8, u8),
}

impl Drawing<'_> {
    /// Returns the times at which bands begin or end between an event and the one before it, in their order.
    pub(super) fn edges_before(&self, event: usize) -> Vec<u64> {
        let Some([before, own]) = self.events.get(event - 1..=event) else { return Vec::new() };

        let edges = self.bands.iter().flat_map(|band| [Some(band.start), band.end]).flatten();
        let mut edges: Vec<u64> = edges.filter(|time| (before.time..own.time).contains(time)).collect();
        edges.sort_unstable();
        edges
    }

    /// Returns the position of an edge: between the two events that surround it, or at a border of the drawing.
    fn position_of(&self, time: u64) -> usize {
        let next = self.events.iter().position(|event| event.time > time).unwrap_or(self.events.len());
        if next == 0 {
            return self.columns[0] - LETTER;
        }

        let edges = self.edges_before(next);
        let Some(nth) = edges.iter().position(|edge| *edge == time) else { return self.columns[next] };
        self.columns[next - 1] + (self.columns[next] - self.columns[next - 1]) * (nth + 1) / (edges.len() + 1)
    }

    /// Draws the bands, each with its label in a line of its own. Returns the right edge of the longest label.
    pub(super) fn draw_bands(&mut self) -> usize {
        let mut right_edge = 0;
        for (line, band) in self.bands.iter().enumerate() {
            let x = self.position_of(band.start);
            let width = self.position_of(band.end.unwrap_or(u64::MAX)).saturating_sub(x).max(2);
            let y = MARGIN + line * LINE;
            let height = self.top(self.rows) - MARGIN - y;

            let (red, green, blue) = band.colour;
            let colour = format!("#{red:02x}{green:02x}{blue:02x}");
            let label = cut(&band.label, MAX_LABEL_LETTERS);
            right_edge = right_edge.max(x + LETTER * (label.chars().count() + 1));

            let _ = writeln!(
                self.svg,
                "<g class=\"band\"><rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" fill=\"{colour}\" \
                 fill-opacity=\".09\"/><path d=\"M{x} {y}h{width}\" stroke=\"{colour}\" stroke-width=\"2\"/>\
                 <text x=\"{x}\" y=\"{y}\" dx=\"4\" dy=\"13\" font-size=\"12\">{}</text></g>",
                escape(&label)
            );
        }
        right_edge
    }

    /// Draws the time from each successful `acquire` to the next `release` of its process, or to the right edge.
    pub(super) fn draw_holders(&mut self) {
        let has_acquired =
            |bar: &&Bar<'_>| bar.invoke.f == "acquire" && bar.end.is_some_and(|end| end.1.kind == Kind::Ok);

        for bar in self.bars.iter().filter(has_acquired) {
            let releases = |next: &&Bar<'_>| next.row == bar.row && next.call > bar.call && next.invoke.f == "release";
            let until = self.bars.iter().find(releases).map_or(self.events.len(), |release| release.call);

            let x = self.right(bar);
            let y = self.top(bar.row) + BAR - 2;
            let end = self.columns[until];
            let _ = writeln!(
                self.svg,
                "<path class=\"held\" d=\"M{x} {y}H{end}\" stroke=\"#4c84e0\" stroke-width=\"5\">\
                 <title>holds the lock</title></path>"
            );
        }
    }
}
