//! A counterexample as a time line: a row for each process, a bar for each operation from its call to its return, and an
//! arrow where one returned before another began.
//!
//! The columns are the events in their order and not their times, so that operations of a second do not hide operations of
//! a microsecond. An operation without a known end extends to the right edge.

mod gap;
mod periods;
mod repairs;

use std::fmt::Write as _;

use grudge_checkers_core::mentions;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_core::xml::escape;
use grudge_checkers_history::{Event, Kind};
pub use periods::Band;
use repairs::Repairs;
use serde_json::Value;

use crate::checker::Checker;

// All in the SVG's own units.
const MARGIN: usize = 10;
const LETTER: usize = 8;
const BAR: usize = 26;
const PITCH: usize = 56;
const LINE: usize = 18;
/// The least distance between two events.
const GAP: usize = 52;
/// The number of letters of an operation that are shown in its bar, and in its details.
const MAX_BAR_LETTERS: usize = 60;
const MAX_DETAIL_LETTERS: usize = 100;
/// A later time, in nanoseconds, is a date. Such times are shown as seconds since the first event.
const MAX_TIME_OF_RUN: u64 = 100_000_000_000_000;
/// More operations get no arrows, which could not be told apart.
const MAX_BARS_WITH_ARROWS: usize = 30;

/// The details of a bar are shown while it has the pointer, or else the focus.
const STYLE: &str = "<style>.operation .details,svg:has(.operation:hover) .operation:not(:hover) .details{display:none}\
                     .operation:hover .details,.operation:focus .details{display:inline}.operation:focus{outline:none}\
                     .operation:hover rect,.operation:focus rect{stroke:currentColor;stroke-width:3}</style>";

/// An operation in the drawing.
struct Bar<'w> {
    row: usize,
    call: usize,
    invoke: &'w Event,
    /// The column and the event of its completion, unless its outcome is unknown.
    end: Option<(usize, &'w Event)>,
    /// Its result around an element that is missing from it.
    gap: Option<String>,
}

struct Drawing<'w> {
    events: &'w [Event],
    bands: &'w [Band],
    bars: Vec<Bar<'w>>,
    /// The position of each event, and the right edge.
    columns: Vec<usize>,
    rows: usize,
    repairs: Repairs,
    svg: String,
}

/// Draws the events of a counterexample as an SVG.
#[must_use]
pub fn svg(witness: &Witness) -> String {
    explained(witness, None)
}

/// The same. For a checker of linearizability it also marks the operation that does not fit, numbers the linearization
/// points of the others, and says which results would have been legal among these operations.
#[must_use]
pub fn explained(witness: &Witness, checker: Option<Checker>) -> String {
    with_bands(witness, checker, &[])
}

/// Draws what [`explained`] does, and these bands behind it.
#[must_use]
pub fn with_bands(witness: &Witness, checker: Option<Checker>, bands: &[Band]) -> String {
    with_wrong_answer(witness, checker, bands, None)
}

/// Draws what [`with_bands`] does. The operation that it marks is the one which ends with the event of this index.
#[must_use]
pub fn with_wrong_answer(witness: &Witness, checker: Option<Checker>, bands: &[Band], wrong: Option<u64>) -> String {
    let checker = checker.filter(|checker| matches!(checker, Checker::Linearizable(_)));
    let (names, bars) = bars(&witness.events);
    let is_wrong = |bar: &&Bar<'_>| bar.end.is_some_and(|(_, end)| Some(end.index) == wrong);
    let wrong_call = bars.iter().find(is_wrong).map(|bar| bar.call);

    let history = || witness.events.iter().cloned().collect();
    let mut repairs = checker.map(|checker| Repairs::of(&history(), checker, wrong_call)).unwrap_or_default();
    if bars.iter().all(|bar| bar.gap.is_none()) {
        repairs.misfit = repairs.misfit.or(wrong_call);
    }

    let left = MARGIN + LETTER * (names.iter().map(|name| name.chars().count()).max().unwrap_or(0) + 2);
    let mut drawing = Drawing {
        events: &witness.events,
        bands,
        bars,
        columns: vec![left],
        rows: names.len(),
        repairs,
        svg: String::new(),
    };

    drawing.place_columns(witness.events.len());
    let labels_end = drawing.draw_bands();
    let details = drawing.bars.iter().flat_map(Bar::details).map(|line| MARGIN + LETTER * line.chars().count());
    let width = details.chain(drawing.columns.last().copied()).fold(labels_end, usize::max) + MARGIN;
    for (row, name) in names.iter().enumerate() {
        let y = drawing.top(row) + LINE;
        let middle = drawing.top(row) + BAR / 2;
        let _ = writeln!(drawing.svg, r#"<text x="{MARGIN}" y="{y}">{}</text>"#, escape(name));
        let _ =
            writeln!(drawing.svg, r##"<path d="M{left} {middle}H{width}" stroke="#80868f" stroke-opacity=".15"/>"##);
    }

    drawing.draw_times();
    drawing.draw_holders();
    drawing.draw_arrows();
    drawing.draw_bars();
    drawing.draw_points();

    let height = drawing.top(names.len()) + 3 * LINE;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" \
         font-family=\"monospace\" font-size=\"13\" fill=\"currentColor\">\n<desc>{}</desc>{STYLE}\n{}</svg>\n",
        escape(&cut(&mentions::as_clients(&witness.reason), 1000)),
        drawing.svg
    )
}

impl Drawing<'_> {
    fn top(&self, row: usize) -> usize {
        2 * MARGIN + self.bands.len() * LINE + row * PITCH
    }

    /// Makes each bar wide enough for its texts.
    fn place_columns(&mut self, events: usize) {
        for column in 1..=events {
            let ending = self.bars.iter().filter(|bar| bar.end.map_or(events, |end| end.0) == column);
            let letters =
                |bar: &Bar<'_>| bar.text(MAX_BAR_LETTERS).chars().count().max(self.remark(bar).chars().count());
            let needed = ending.map(|bar| self.columns[bar.call] + LETTER * (letters(bar) + 2));
            let gap = GAP + GAP / 2 * self.edges_before(column).len();
            self.columns.push(needed.fold(self.columns[column - 1] + gap, usize::max));
        }
    }

    fn right(&self, bar: &Bar<'_>) -> usize {
        self.columns[bar.end.map_or(self.columns.len() - 1, |end| end.0)]
    }

    /// Returns the line below a bar.
    fn remark(&self, bar: &Bar<'_>) -> String {
        let legal = self.repairs.legal_results.get(&bar.call).map(|values| values.iter().map(Value::to_string));
        let legal = legal.map(|values| format!("could have seen {}", values.collect::<Vec<_>>().join(" or ")));
        let key = bar.invoke.key.as_ref().map(|key| format!("key {}", cut(key, 12)));
        let remarks: Vec<String> = [key, bar.place(), legal].into_iter().flatten().collect();
        cut(&remarks.join(", "), MAX_DETAIL_LETTERS)
    }

    /// Writes the time of each event below its column, if the history has times.
    fn draw_times(&mut self) {
        let y = self.top(self.rows) + MARGIN / 2;
        let origin = self.events.first().map(|first| first.time).filter(|time| *time > MAX_TIME_OF_RUN).unwrap_or(0);
        let has_times = self.events.iter().any(|event| event.time > 0);

        for (event, x) in self.events.iter().zip(&self.columns).filter(|_| has_times) {
            let seconds = event.time.saturating_sub(origin) as f64 / 1e9;
            let _ = writeln!(
                self.svg,
                "<path d=\"M{x} {}v5\" stroke=\"currentColor\"/><text class=\"time\" x=\"{x}\" y=\"{y}\" font-size=\"10\" \
                 text-anchor=\"middle\">{seconds:.3}s</text>",
                y - 15
            );
        }
    }

    fn draw_bars(&mut self) {
        for bar in &self.bars {
            let (colour, dashes) = match bar.end.map(|end| end.1.kind) {
                _ if self.repairs.misfit == Some(bar.call) || bar.gap.is_some() => ("#d6485c", "none"),
                Some(Kind::Ok) => ("#2ea067", "none"),
                Some(_) => ("#dc911e", "none"),
                None => ("#80868f", "4 3"),
            };

            let x = self.columns[bar.call];
            let y = self.top(bar.row);
            let width = self.right(bar) - self.columns[bar.call];
            let text = |x: usize, y: usize, text: &str| format!(r#"<text x="{x}" y="{y}">{}</text>"#, escape(text));
            let below = self.top(self.rows) + MARGIN + LINE;
            let [what, when] = bar.details();
            let texts = text(x + LETTER, y + LINE, &bar.text(MAX_BAR_LETTERS))
                + &text(x + LETTER, y + BAR + 14, &self.remark(bar));
            let title = escape(&format!("{what}; {when}"));
            let details = text(MARGIN, below, &what) + &text(MARGIN, below + LINE, &when);
            let _ = writeln!(
                self.svg,
                "<g class=\"operation\" tabindex=\"0\" role=\"img\"><title>{title}</title><rect x=\"{x}\" y=\"{y}\" \
                 width=\"{width}\" height=\"{BAR}\" rx=\"3\" fill=\"{colour}\" fill-opacity=\".25\" stroke=\"{colour}\" \
                 stroke-dasharray=\"{dashes}\"/>{texts}<g class=\"details\">{details}</g></g>"
            );
        }
    }

    /// Draws the order in real time, without the arrows that others imply.
    fn draw_arrows(&mut self) {
        let precedes =
            |one: &Bar<'_>, other: &Bar<'_>| one.end.is_some_and(|(at, end)| end.kind == Kind::Ok && at < other.call);
        for to in self.bars.iter().filter(|_| self.bars.len() <= MAX_BARS_WITH_ARROWS) {
            let before: Vec<_> = self.bars.iter().filter(|from| precedes(from, to)).collect();
            for from in before.iter().filter(|from| !before.iter().any(|between| precedes(from, between))) {
                let x = self.right(from);
                let y = self.top(from.row) + BAR / 2;
                let end_x = self.columns[to.call];
                let end_y = self.top(to.row) + BAR / 2;

                // The arrow runs along its own row, and bends to the other row just before the call.
                let turn = end_x - GAP;
                let bend = end_x - GAP * 2 / 3;
                let path =
                    format!("M{x} {y}H{turn}C{bend} {y} {bend} {end_y} {} {end_y}h7m-6-4 6 4-6 4", end_x - LETTER);
                let _ = writeln!(self.svg, r#"<path class="arrow" d="{path}" fill="none" stroke="currentColor"/>"#);
            }
        }
    }

    /// Draws each linearization point soon after its call, and after the point before it.
    fn draw_points(&mut self) {
        let ordered: Vec<_> =
            self.repairs.order.iter().filter_map(|call| self.bars.iter().find(|bar| bar.call == *call)).collect();
        let mut x = 0;
        for (bar, number) in ordered.iter().zip(1..) {
            x = x.max(self.columns[bar.call]) + GAP / (ordered.len() + 1);
            let y = self.top(bar.row) - 3;
            let _ = writeln!(
                self.svg,
                "<g class=\"point\"><circle cx=\"{x}\" cy=\"{y}\" r=\"8\" fill=\"#187a48\"/><text x=\"{x}\" y=\"{y}\" dy=\"4\" \
                 font-size=\"11\" text-anchor=\"middle\" fill=\"#fff\">{number}</text></g>"
            );
        }
    }
}

/// Returns the names of the processes in the order of their first calls, and the operations. A completion without a
/// call is left out.
fn bars(events: &[Event]) -> (Vec<String>, Vec<Bar<'_>>) {
    let mut processes = Vec::new();
    let mut bars = Vec::<Bar<'_>>::new();
    for (column, event) in events.iter().enumerate() {
        let last = bars.iter_mut().rfind(|bar| bar.invoke.process == event.process);
        match (event.kind, last) {
            (Kind::Invoke, last) => {
                let row = last.map_or(processes.len(), |bar| bar.row);
                if row == processes.len() {
                    processes.push(row_name(event));
                }
                bars.push(Bar { row, call: column, invoke: event, end: None, gap: None });
            }
            // The time of its effect is unknown, if it has one.
            (Kind::Info, _) | (_, None) => {}
            (_, Some(bar)) => bar.end = bar.end.or(Some((column, event))),
        }
    }

    for index in 0..bars.len() {
        bars[index].gap = gap::in_read(&bars[index], &bars);
    }
    (processes, bars)
}

fn row_name(call: &Event) -> String {
    call.client_name().map_or_else(|| format!("client {}", call.process), |name| cut(name, MAX_BAR_LETTERS))
}

impl Bar<'_> {
    /// Names the node that has answered, and the one that was asked if that has sent the call on.
    fn place(&self) -> Option<String> {
        let asked = self.invoke.node.as_ref();
        let answered = self.end.and_then(|(_, end)| end.node.as_ref()).or(asked)?;
        let via = asked.filter(|asked| *asked != answered).map(|asked| format!(" via {asked}"));
        Some(format!("at {answered}{}", via.unwrap_or_default()))
    }

    /// Formats the call and its result in at most so many letters.
    fn text(&self, letters: usize) -> String {
        let Event { f, value, .. } = self.invoke;
        let call = if value.is_null() { f.clone() } else { format!("{f} {value}") };

        // For these `null` is a result, and not the lack of one.
        let reads = f.starts_with("read") || matches!(f.as_str(), "get" | "dequeue" | "pop" | "poll");
        let text = match self.end.map(|end| end.1) {
            _ if self.gap.is_some() => format!("{call} → {}", self.gap.as_deref().unwrap_or_default()),
            Some(Event { kind: Kind::Fail, error: Some(error), .. }) => format!("failed: {call} ({error})"),
            Some(end) if end.kind == Kind::Fail => format!("failed: {call}"),
            // The result of a transaction repeats its call.
            Some(end) if f == "txn" => transaction(&end.value).unwrap_or_else(|| format!("{f} {}", end.value)),
            Some(end) if reads || end.value != *value => format!("{} → {}", cut(&call, letters * 2 / 3), end.value),
            _ => call,
        };
        cut(&text, letters)
    }

    fn details(&self) -> [String; 2] {
        let at = |event: &Event| format!("{:.6} s (event {})", event.time as f64 / 1e9, event.index);
        let key = self.invoke.key.as_ref().map(|key| format!("key {}, ", cut(key, 20))).unwrap_or_default();
        let end = self.end.map_or("an unknown end".to_owned(), |end| at(end.1));
        [self.text(MAX_DETAIL_LETTERS), format!("{key}from {} to {end}", at(self.invoke))]
    }
}

/// Formats the micro-operations of a transaction: `r 7 [1], append 7 2`.
fn transaction(steps: &Value) -> Option<String> {
    let word = |part: &Value| part.as_str().map_or_else(|| part.to_string(), str::to_owned);
    let step = |step: &Value| Some(step.as_array()?.iter().map(word).collect::<Vec<_>>().join(" "));
    Some(steps.as_array()?.iter().map(step).collect::<Option<Vec<_>>>()?.join(", "))
}

fn cut(text: &str, letters: usize) -> String {
    text.char_indices().nth(letters).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::History;

    use super::*;

    #[test]
    fn a_stale_read_is_shown_with_the_value_that_was_due() {
        let mut history = History::default();
        for (f, argument, result) in [("write", Some(1), 1), ("write", Some(2), 2), ("read", None, 1)] {
            let call = history.call(0, f, argument);
            history.ok(call, result);
        }

        let svg =
            explained(&Witness { key: None, reason: String::new(), events: history.events }, "register".parse().ok());
        assert!(svg.contains(">could have seen 2<"), "{svg}");
        assert_eq!(
            [r#"class="arrow""#, r#"class="point""#, r##"fill="#d6485c""##].map(|it| svg.matches(it).count()),
            [2, 2, 1],
            "{svg}"
        );
    }

    #[test]
    fn a_read_that_lacks_an_element_is_red_and_shows_the_gap() {
        let mut history = History::default();
        let add = history.call(0, "add", 50);
        history.ok(add, 50);
        let read = history.call(1, "read", ());
        history.ok(read, Vec::from_iter((0..100).filter(|element| *element != 50)));

        let svg = svg(&Witness { key: None, reason: String::new(), events: history.events });
        assert!(svg.contains("read → […48 49 (no 50) 51 52…]") && svg.contains(r##"fill="#d6485c""##), "{svg}");
    }

    #[test]
    fn a_band_lies_between_the_events_that_surround_it() {
        let mut history = History::default();
        for _ in 0..2 {
            let call = history.call(0, "read", ());
            history.ok(call, ());
        }
        history.events.iter_mut().zip([1, 2, 8, 9]).for_each(|(event, time)| event.time = time);

        let band = Band { start: 4, end: Some(6), label: "n1 <down>".to_owned(), colour: (0, 0, 0) };
        let svg = with_bands(&Witness { key: None, reason: String::new(), events: history.events }, None, &[band]);

        // The band is drawn first, and then the two bars.
        let number = |rect: &str, name: &str| rect.split(name).nth(1)?.split('"').nth(1)?.parse::<usize>().ok();
        let extent = |rect: &str| Some(number(rect, "x=")?..number(rect, "x=")? + number(rect, "width=")?);
        let [band, first, second] = &Vec::from_iter(svg.split("<rect").skip(1).filter_map(extent))[..] else {
            panic!("{svg}")
        };
        assert!(first.end < band.start && band.end < second.start && svg.contains("n1 &lt;down&gt;"), "{svg}");
    }

    #[test]
    fn a_row_has_the_name_of_its_client() {
        let mut history = History::default();
        let read = history.call(24, "read", ());
        history.ok(read, ());
        history.events[0].extra.push(("process-name".to_owned(), "<ann>".to_owned()));

        let svg = svg(&Witness { key: None, reason: String::new(), events: history.events });
        assert!(svg.contains(">&lt;ann&gt;</text>") && !svg.contains("client 24"), "{svg}");
    }

    #[test]
    fn operations_lie_in_the_rows_of_their_processes() {
        let mut history = History::default();
        let write = history.call(0, "write", "<b>");
        let read = history.call(1, "read", ());
        history.ok(read, ());
        history.info(write);

        let svg = svg(&Witness { key: None, reason: "a & b".to_owned(), events: history.events });
        assert!(svg.contains("<desc>a &amp; b</desc>"), "{svg}");
        assert!(svg.contains("write \"&lt;b&gt;\"</text>") && !svg.contains("<b>"), "{svg}");
        assert!(svg.contains("read → null</text>"), "{svg}");
        assert_eq!(svg.matches(r#"dasharray="4 3""#).count(), 1, "the write has no known end: {svg}");
    }
}
