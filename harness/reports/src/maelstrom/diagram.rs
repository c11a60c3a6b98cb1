//! Draws messages as a Lamport diagram, with marks for operations, faults and gaps.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::messages::{Fate, MessageRecord};
use maud::{Markup, Render, html};

use super::is_client;
use crate::Results;

/// The name of the lane that all clients share.
const CLIENTS: &str = "clients";

/// The number of characters to which the label of a message is shortened.
const MAX_LABEL_CHARS: usize = 140;

// The sizes of the drawing, in pixels.
const MARGIN: usize = 115;
const LANE: usize = 64;
const ROW: usize = 16;
const HEADING: usize = 26;
const CHARACTER: usize = 7;

/// Messages and marks, which are drawn in the order of their times.
pub(crate) struct Diagram {
    pub(super) messages: Vec<MessageRecord>,
    /// The ids of the messages that stand out.
    pub(super) emphasized: BTreeSet<u64>,
    pub(super) marks: Vec<Mark>,
    /// The node that the program knows as `n0`, if there is one.
    node_zero: Option<String>,
}

/// A line of text across all lanes.
pub(super) struct Mark {
    pub second: f64,
    pub kind: MarkKind,
    pub text: String,
}

#[derive(Clone, Copy)]
pub(super) enum MarkKind {
    Operation,
    Fault,
    Gap,
}

/// Something that happens at one time, by its position in the messages or the marks.
#[derive(Clone, Copy, PartialEq)]
enum Step {
    Departure(usize),
    Arrival(usize),
    Mark(usize),
}

/// The vertical positions of all that is drawn.
struct Heights {
    departures: Vec<usize>,
    arrivals: Vec<usize>,
    marks: Vec<usize>,
    bottom: usize,
}

impl Diagram {
    /// Creates the diagram of these messages, with the faults that were in force during them.
    pub(super) fn of(results: &Results, messages: Vec<MessageRecord>) -> Diagram {
        let options = results.spec.system.known().and_then(|system| system.maelstrom.clone());
        let node_zero = options.filter(|options| options.from_zero).map(|_| format!("n{}", results.spec.nodes));

        let first = messages.iter().map(|message| message.sent).reduce(f64::min);
        let last = messages.iter().map(|message| message.ended).reduce(f64::max);
        let mut diagram = Diagram { messages, emphasized: BTreeSet::new(), marks: Vec::new(), node_zero };
        if let Some((first, last)) = first.zip(last) {
            diagram.mark_faults(results, &(first..=last));
        }
        diagram
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns the id by which the program knows a node of the history.
    pub(super) fn program_name(&self, node: &str) -> String {
        if self.node_zero.as_deref() == Some(node) { "n0" } else { node }.to_owned()
    }

    /// Marks the beginnings and ends of the faults that were in force in a span of time.
    pub(super) fn mark_faults(&mut self, results: &Results, span: &RangeInclusive<f64>) {
        for fault in results.faults.iter().filter(|fault| fault.overlaps(*span.start(), *span.end())) {
            let text = format!("fault {} begins: {}", fault.number, fault.in_words());
            self.marks.push(Mark { second: fault.start, kind: MarkKind::Fault, text });

            if let Some(second) = fault.end.filter(|end| span.contains(end)) {
                let text = format!("fault {} ends ({})", fault.number, fault.kind);
                self.marks.push(Mark { second, kind: MarkKind::Fault, text });
            }
        }
    }

    /// Returns the names of the lanes: clients first, and `n2` before `n10`.
    fn lanes(&self) -> Vec<&str> {
        let parties = self.messages.iter().flat_map(|message| [lane_of(&message.from), lane_of(&message.to)]);
        let mut lanes: Vec<&str> = BTreeSet::from_iter(parties).into_iter().collect();
        lanes.shared_sort_by_key(|lane| (*lane != CLIENTS, lane.len()));
        lanes
    }

    fn heights(&self) -> Heights {
        let mut steps: Vec<(f64, Step)> = Vec::new();
        for (position, message) in self.messages.iter().enumerate() {
            steps.extend([(message.sent, Step::Departure(position)), (message.ended, Step::Arrival(position))]);
        }
        steps.extend(self.marks.iter().enumerate().map(|(position, mark)| (mark.second, Step::Mark(position))));
        steps.shared_sort_by(|(one, _), (other, _)| one.total_cmp(other));

        let of_messages = vec![0; self.messages.len()];
        let marks = vec![0; self.marks.len()];
        let mut heights = Heights { departures: of_messages.clone(), arrivals: of_messages, marks, bottom: HEADING };
        let mut previous = None;

        for (_, step) in steps {
            // A message that arrives before anything else happens takes one row.
            let is_direct = matches!(step, Step::Arrival(position) if previous == Some(Step::Departure(position)));
            heights.bottom += if is_direct { 0 } else { ROW };
            match step {
                Step::Departure(position) => heights.departures[position] = heights.bottom,
                Step::Arrival(position) => heights.arrivals[position] = heights.bottom,
                Step::Mark(position) => heights.marks[position] = heights.bottom,
            }
            previous = Some(step);
        }

        heights.bottom += ROW;
        heights
    }

    fn heading(&self, lane: &str) -> String {
        match &self.node_zero {
            Some(node) if lane == "n0" => format!("n0={node}"),
            _ => plain(lane),
        }
    }
}

impl Render for Diagram {
    fn render(&self) -> Markup {
        let lanes = self.lanes();
        let x = |party: &str| MARGIN + LANE * lanes.iter().position(|lane| *lane == lane_of(party)).unwrap_or_default();
        let Heights { departures, arrivals, marks, bottom } = self.heights();

        let labels: Vec<String> = self.messages.iter().map(label).collect();
        let right = MARGIN + LANE * lanes.len() - LANE / 2;
        let label_ends = labels.iter().map(|label| right + CHARACTER * label.chars().count());
        let mark_ends = self.marks.iter().map(|mark| MARGIN + CHARACTER * mark.text.chars().count());
        let width = label_ends.chain(mark_ends).max().unwrap_or(right);

        html! {
            svg.messages width=(width) height=(bottom) role="img" aria-label="Lamport diagram of the messages" {
                @for lane in &lanes {
                    text.party x=(x(lane)) y=(HEADING - ROW / 2) { (self.heading(lane)) }
                    line.lane x1=(x(lane)) x2=(x(lane)) y1=(HEADING) y2=(bottom) {}
                }
                @for (mark, y) in self.marks.iter().zip(marks) { (draw_mark(mark, y, width)) }
                @for (position, message) in self.messages.iter().enumerate() {
                    @let y = departures[position];
                    g.delivered[message.fate == Fate::Delivered].lost[message.fate != Fate::Delivered]
                        .own[self.emphasized.contains(&message.id)] {
                        @if labels[position].ends_with('…') { title { (plain(&message.body)) } }
                        text.time y=(y + 4) { (format!("{:.6} s", message.sent)) }
                        (arrow(message.fate, [x(&message.from), y], [x(&message.to), arrivals[position]]))
                        text x=(right) y=(y + 4) { (labels[position]) }
                    }
                }
            }
        }
    }
}

fn lane_of(party: &str) -> &str {
    if is_client(party) { CLIENTS } else { party }
}

fn draw_mark(mark: &Mark, y: usize, width: usize) -> Markup {
    let class = match mark.kind {
        MarkKind::Operation => "of-operation",
        MarkKind::Fault => "of-fault",
        MarkKind::Gap => "of-gap",
    };

    html! {
        g class=(class) {
            rect y=(y - ROW / 2) width=(width) height=(ROW) {}
            text.time y=(y + 4) { (format!("{:.6} s", mark.second)) }
            text x=(MARGIN - LANE / 4) y=(y + 4) { (plain(&mark.text)) }
        }
    }
}

fn arrow(fate: Fate, [x1, y1]: [usize; 2], [x2, y2]: [usize; 2]) -> Markup {
    html! {
        line x1=(x1) y1=(y1) x2=(x2) y2=(y2) {}
        @if fate == Fate::Delivered {
            circle cx=(x2) cy=(y2) r="3" {}
        } @else {
            path d=(format!("M{x2} {y2}m-5 -5l10 10m0 -10l-10 10")) {}
        }
    }
}

/// Returns the parties, type and fate of a message, and its other values. Short ones come first, so that a list of
/// entries does not push a `term` out.
fn label(message: &MessageRecord) -> String {
    let fate = match message.fate {
        Fate::Delivered => "",
        Fate::Partitioned => " (lost in a partition)",
        Fate::Dropped => " (dropped by a fault)",
        Fate::Undeliverable => " (its recipient was not there)",
    };

    let mut fields = message.fields();
    fields.retain(|(key, _)| key != "type");
    fields.shared_sort_by_key(|(key, value)| {
        (value.is_array() || value.is_object(), key == "msg_id" || key == "in_reply_to")
    });
    let values: Vec<String> = fields.iter().map(|(key, value)| format!(" {key}={value}")).collect();

    let rest = if message.whole_body().is_some() { "" } else { " …" };
    let label = format!("{}→{} {}{fate}{}{rest}", message.from, message.to, message.kind, values.concat());
    plain(&shortened(&label, MAX_LABEL_CHARS))
}
