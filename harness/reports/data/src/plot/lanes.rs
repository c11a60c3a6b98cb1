//! A lane for each node, with three rows: its role, its faults, and marks for its log lines and failpoints.

use std::collections::BTreeMap;

use grudge_console::names::shortened;
use grudge_store::lanes::{self, LaneEvent, LaneKind};
use maud::html;

use super::frame::{AMBER, BLUE, GREEN, GREY, Plot, TimeAxis, WIDTH, band_colour};
use super::seconds;
use super::shapes::GridLine;

/// The vertical distance between two lanes.
const PITCH: u32 = 48;
/// The maximum number of boxes in the plot. Those of a row that begin in the same slot are drawn as one.
const MAX_BOXES: usize = 5_000;
const KINDS: [(LaneKind, &str, &str); 6] = [
    (LaneKind::Leader, "leader", GREEN),
    (LaneKind::Follower, "follower", "#a9c4ee"),
    (LaneKind::Leaderless, "no leader", AMBER),
    (LaneKind::Unreachable, "no answer", "#8d6e63"),
    (LaneKind::Failpoint, "failpoint", BLUE),
    (LaneKind::Log, "log line", GREY),
];

/// The colour of a node without a process.
const DOWN: &str = "#4a505a";
/// A role is noticed up to so many seconds after the node has taken it.
const ROLE_DELAY: f64 = 0.15;

/// The position of a row within a lane.
#[derive(Clone, Copy)]
struct Row {
    top: u32,
    height: u32,
}

const ROLES: Row = Row { top: 17, height: 12 };
const FAULTS: Row = Row { top: 30, height: 8 };
const MARKS: Row = Row { top: 39, height: 7 };

struct LaneBox {
    extent: (u32, u32),
    colour: String,
    words: String,
    /// The number of others that it stands for.
    more: usize,
}

pub fn plot(axis: &TimeAxis<'_>, nodes: usize, events: &[LaneEvent]) -> Plot {
    let tops: BTreeMap<_, _> =
        (0..nodes.min(100) as u32).map(|index| (format!("n{}", index + 1), index * PITCH)).collect();

    // Each of the three rows of a lane is divided into slots of this width, with at most one box in each.
    let slot = (3 * tops.len() * WIDTH as usize).div_ceil(MAX_BOXES).max(1) as u32;

    let mut boxes = BTreeMap::new();
    let mut add = |node: &str, row: Row, start: f64, end: Option<f64>, colour: &str, words: &str| {
        let Some(lane) = tops.get(node) else { return };
        let Some(extent) = axis.extent(start, end) else { return };
        let new = LaneBox { extent, colour: colour.to_owned(), words: shortened(words, 140), more: 0 };
        let place = (lane + row.top, row.height, extent.0 / slot);

        // The widest box of a slot stands for all of them.
        let kept = match boxes.remove(&place) {
            Some(old @ LaneBox { more, .. }) => {
                LaneBox { more: more + 1, ..if old.extent.1 < extent.1 { new } else { old } }
            }
            None => new,
        };
        boxes.insert(place, kept);
    };

    let crashes: Vec<_> =
        axis.faults.iter().filter(|span| span.is_crash()).map(|span| (span, span.targets())).collect();
    for (span, nodes) in &crashes {
        nodes.iter().for_each(|node| add(node, ROLES, span.start, span.end, DOWN, &span.in_words()));
    }

    let marks = events.iter().filter(|event| !event.kind.is_role()).map(|mark| (mark, Some(mark.time)));
    for (event, end) in lanes::roles(events).into_iter().chain(marks) {
        let mut start = seconds(event.time);
        let mut end = end.map(seconds);

        // A role ends with its process, and one that was noticed while the node was down begins with the next process.
        let own = crashes.iter().filter(|(_, nodes)| event.kind.is_role() && nodes.contains(&event.node));
        for (span, _) in own {
            if start <= span.start + ROLE_DELAY && event.kind != LaneKind::Unreachable {
                end = Some(end.map_or(span.start, |end| end.min(span.start)));
            } else if start >= span.start {
                start = start.max(span.end.unwrap_or(f64::INFINITY));
            }
        }
        if end.is_some_and(|end| end < start) {
            continue;
        }

        let row = if event.kind.is_role() { ROLES } else { MARKS };
        let colour = KINDS.iter().find(|kind| kind.0 == event.kind).map_or(GREY, |kind| kind.2);
        add(&event.node, row, start, end, colour, &format!("{start:.1} s: {}", event.words()));
    }

    for span in axis.faults.iter().filter(|span| span.was_in_force()) {
        let colour = band_colour(&span.kind);
        let words = span.in_words();
        span.targets().iter().for_each(|node| add(node, FAULTS, span.start, span.end, &colour, &words));
    }

    let data = html! {
        @for ((y, height, _), LaneBox { extent: (x, width), colour, words, more }) in boxes {
            rect x=(x) y=(y) width=(width.saturating_sub(1).max(2)) height=(height) fill=(colour) {
                title { (words) @if more > 0 { " (and " (more) " more)" } }
            }
        }
    };

    let levels: Vec<_> =
        tops.iter().map(|(node, top)| GridLine { position: f64::from(top + ROLES.top), label: node.clone() }).collect();
    let shown = KINDS.iter().filter(|kind| events.iter().any(|event| event.kind == kind.0));

    // Faults have a row of their own here, so they are not drawn as bands.
    let lanes = TimeAxis { span: axis.span.clone(), faults: &[], moment: axis.moment };
    let title = "Nodes: last known role, faults, and what they logged";
    let frame = lanes.chart(title, tops.len() as u32 * PITCH, levels, Vec::new());

    let mut legend: Vec<_> = shown.map(|kind| (kind.1, kind.2)).collect();
    if !crashes.is_empty() {
        legend.push(("down", DOWN));
    }
    Plot { legend, svg_only: data, ..frame }
}
