//! The section with the messages around a counterexample, as a Lamport diagram. Only Maelstrom's nodes have them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use grudge_checkers::history::{Kind, Process};
use grudge_checkers::verdict::Witness;
use maud::{Markup, html};

use super::view::RunView;
use crate::console::names::shortened;
use crate::console::text::plain;
use crate::report::plot::seconds;
use crate::store::messages::{self, FILE_NAME, Fate, MessageRecord};

/// The most operations of a counterexample whose messages are shown: its first one, and its last ones.
const MAX_OPERATIONS: usize = 5;

/// The number of messages that are shown from the beginning of an operation on, and before a moment.
const FROM_BEGINNING: usize = 12;
const BEFORE_MOMENT: usize = 30;

/// The seconds after an operation in which it may still cause messages, as a broadcast does.
const AFTERMATH: f64 = 0.5;

// The sizes of the drawing, in pixels.
const MARGIN: usize = 130;
const LANE: usize = 150;
const ROW: usize = 15;
const HEADING: usize = 34;

/// The messages of one operation.
struct Window {
    /// The times of its invocation and completion.
    span: RangeInclusive<f64>,
    /// The first ones from its invocation on, by their ids.
    first: BTreeMap<u64, MessageRecord>,
    /// The last one to a client before its completion, which is usually its reply.
    reply: Option<MessageRecord>,
}

impl Window {
    fn offer(&mut self, message: &MessageRecord) {
        if (*self.span.start()..=self.span.end() + AFTERMATH).contains(&message.sent) {
            self.first.insert(message.id, message.clone());
            if self.first.len() > FROM_BEGINNING {
                self.first.pop_last();
            }
        }
        if is_client(&message.to) && self.span.contains(&message.ended) {
            self.reply = Some(message.clone());
        }
    }
}

fn is_client(party: &str) -> bool {
    party.starts_with('c')
}

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Some(witness) = run.results.witness().filter(|_| run.results.messages.is_some()) else {
        return Markup::default();
    };

    let chosen = choose(run, witness);
    if chosen.is_empty() {
        return Markup::default();
    }

    html! {
        section {
            h2 { "Messages around the counterexample" }
            .wide { (diagram(&chosen, run.results.spec.nodes)) }
            p.quiet {
                "Time runs down, one step for each message that is sent or received. A cross marks a message that was \
                 lost. Point at a message for its body; " a href=(FILE_NAME) { (FILE_NAME) } " has all of them."
            }
        }
    }
}

/// Chooses the messages of the counterexample's operations; if it has none, the last ones before its moment.
fn choose(run: &RunView<'_>, witness: &Witness) -> Vec<MessageRecord> {
    let mut windows = windows(witness);
    let moment = run.results.moment().unwrap_or(f64::MAX);
    let mut last = VecDeque::new();

    for message in messages::read(run.folder) {
        windows.iter_mut().for_each(|window| window.offer(&message));
        if windows.is_empty() && message.sent <= moment {
            last.push_back(message);
            last.drain(..last.len().saturating_sub(BEFORE_MOMENT));
        }
    }

    let of_windows = windows.into_iter().flat_map(|window| window.first.into_values().chain(window.reply));
    let by_id: BTreeMap<u64, MessageRecord> = of_windows.chain(last).map(|message| (message.id, message)).collect();
    by_id.into_values().collect()
}

fn windows(witness: &Witness) -> Vec<Window> {
    let events = &witness.events;
    let invocations =
        events.iter().enumerate().filter(|(_, it)| it.kind == Kind::Invoke && it.process != Process::Nemesis);
    let mut windows: Vec<Window> = invocations
        .map(|(place, invocation)| {
            let completion = events[place + 1..].iter().find(|event| event.process == invocation.process);
            let span = seconds(invocation.time)..=seconds(completion.unwrap_or(invocation).time);
            Window { span, first: BTreeMap::new(), reply: None }
        })
        .collect();

    if windows.len() > MAX_OPERATIONS {
        windows.drain(1..=windows.len() - MAX_OPERATIONS);
    }
    windows
}

/// One end of a message.
struct Step {
    second: f64,
    message: usize,
    is_arrival: bool,
}

fn diagram(messages: &[MessageRecord], nodes: usize) -> Markup {
    // Clients share one lane, and `n2` comes before `n10`.
    let lane_name = |party: &str| if is_client(party) { "clients".to_owned() } else { plain(party).to_string() };
    let parties = messages.iter().flat_map(|message| [&message.from, &message.to]);
    let lanes: BTreeSet<_> =
        parties.map(|party| (!is_client(party), lane_name(party).len(), lane_name(party))).collect();
    let lanes: Vec<String> = lanes.into_iter().map(|(_, _, name)| name).collect();
    let x = |party: &str| MARGIN + LANE * lanes.iter().position(|lane| *lane == lane_name(party)).unwrap_or_default();

    let ends = |(message, record): (usize, &MessageRecord)| {
        [
            Step { second: record.sent, message, is_arrival: false },
            Step { second: record.ended, message, is_arrival: true },
        ]
    };
    let mut steps: Vec<Step> = messages.iter().enumerate().flat_map(ends).collect();
    steps.sort_by(|one, other| one.second.total_cmp(&other.second));

    let y_of_row = |row: usize| HEADING + ROW * (row + 1);
    let y = |message, is_arrival| {
        y_of_row(
            steps.iter().position(|step| (step.message, step.is_arrival) == (message, is_arrival)).unwrap_or_default(),
        )
    };
    let width = MARGIN + LANE * (lanes.len() + 1);
    let height = y_of_row(steps.len());

    html! {
        svg.messages width=(width) height=(height) role="img" aria-label="Lamport diagram of the messages" {
            @for (place, lane) in lanes.iter().enumerate() {
                @let x = MARGIN + LANE * place;
                text.party x=(x) y=(HEADING / 2) { (lane) @if lane == "n0" { " (n" (nodes) " above)" } }
                line.lane x1=(x) x2=(x) y1=(HEADING) y2=(height) {}
            }
            @for (index, message) in messages.iter().enumerate() {
                text.time x="0" y=(y(index, false) + 4) { (format!("{:.6} s", message.sent)) }
                (arrow(message, [x(&message.from), y(index, false)], [x(&message.to), y(index, true)]))
            }
        }
    }
}

fn arrow(message: &MessageRecord, [x1, y1]: [usize; 2], [x2, y2]: [usize; 2]) -> Markup {
    let (class, fate) = match message.fate {
        Fate::Delivered => ("delivered", "delivered"),
        Fate::Partitioned => ("lost", "lost in a partition"),
        Fate::Dropped => ("lost", "dropped by a fault"),
        Fate::Undeliverable => ("lost", "its recipient was not there"),
    };

    html! {
        g class=(class) {
            title { (plain(&format!("{} → {}, {fate}: {}", message.from, message.to, message.body))) }
            line x1=(x1) y1=(y1) x2=(x2) y2=(y2) {}
            @if message.fate == Fate::Delivered {
                circle cx=(x2) cy=(y2) r="3" {}
            } @else {
                path d=(format!("M{x2} {y2}m-5 -5l10 10m0 -10l-10 10")) {}
            }
            text x=(x1 + 6) y=(y1 - 2) { (plain(&label(message))) }
        }
    }
}

/// Returns the type of a message, and the beginning of its other values.
fn label(message: &MessageRecord) -> String {
    let body: BTreeMap<String, serde_json::Value> = serde_json::from_slice(message.body.as_bytes()).unwrap_or_default();
    let others = body.iter().filter(|(key, _)| !["type", "msg_id", "in_reply_to"].contains(&key.as_str()));
    let values: String = others.map(|(key, value)| format!(" {key}={value}")).collect::<Vec<_>>().concat();
    shortened(&format!("{}{values}", message.kind), 36)
}
