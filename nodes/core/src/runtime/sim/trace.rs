//! The last events of a run, kept as values and formatted only when needed.

use std::collections::VecDeque;
use std::fmt::Write as _;

use super::clock::{ClockId, Jump};
use super::disk::DiskFaults;
use super::network::DirectedLink;
use super::options::Packets;
use super::world::Death;
use crate::replica::failpoint::Failpoint;
use crate::replica::{ClientId, NodeId, Replica, ReplicaEvent, Time};

/// Maximum length of an entry in characters; longer ones are truncated.
const MAX_ENTRY_CHARS: usize = 240;

pub(super) enum TraceLine<R: Replica> {
    Tick,
    Message { from: NodeId, message: R::Message },
    Lost { to: NodeId },
    Request { client: ClientId, request: R::Request },
    Reply { client: ClientId, reply: R::Reply },
    Persisted(u64),
    Event(ReplicaEvent),
    Halted(Failpoint),
    Died(Death),
    Started { incarnation: u64, records: usize },
    Paused,
    Resumed,
    Cut(Vec<DirectedLink>),
    Healed,
    Packets(Vec<DirectedLink>, Option<Packets>),
    ClockRate(ClockId, i64),
    ClockJump(ClockId, Jump),
    ClocksRight,
    Disk(DiskFaults),
}

pub(super) struct Trace<R: Replica> {
    lines: VecDeque<(Time, Option<NodeId>, TraceLine<R>)>,
    capacity: usize,
}

impl<R: Replica> Trace<R> {
    pub(super) fn new(capacity: usize) -> Self {
        Trace { lines: VecDeque::new(), capacity }
    }

    /// Records an event of a node, or of the network. `line` is called only if lines are kept.
    pub(super) fn note(&mut self, now: Time, node: Option<NodeId>, line: impl FnOnce() -> TraceLine<R>) {
        if self.capacity == 0 {
            return;
        }

        if self.lines.len() >= self.capacity {
            self.lines.pop_front();
        }
        self.lines.push_back((now, node, line()));
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for (at, node, line) in &self.lines {
            let who = node.map_or_else(|| "net".to_owned(), |node| node.to_string());
            let mut entry = line.text();
            if let Some((cut, _)) = entry.char_indices().nth(MAX_ENTRY_CHARS) {
                entry.truncate(cut);
                entry.push('…');
            }

            writeln!(text, "{:>12.6}s {who:<4} {entry}", at.as_secs_f64()).expect("a String takes all text");
        }

        text
    }
}

impl<R: Replica> TraceLine<R> {
    fn text(&self) -> String {
        match self {
            TraceLine::Tick => "tick".to_owned(),
            TraceLine::Message { from, message } => format!("<- {from} {message:?}"),
            TraceLine::Lost { to } => format!("-> {to} lost"),
            TraceLine::Request { client, request } => format!("asked by c{}: {request:?}", client.0),
            TraceLine::Reply { client, reply } => format!("answers c{}: {reply:?}", client.0),
            TraceLine::Persisted(upto) => format!("persisted up to {upto}"),
            TraceLine::Event(event) => format!("** {event:?}"),
            TraceLine::Halted(point) => format!("** halted at {point:?}"),
            TraceLine::Died(death) => format!("** dead: {death:?}"),
            TraceLine::Started { incarnation, records } => {
                format!("** life {incarnation} starts with {records} records")
            }
            TraceLine::Paused => "** paused".to_owned(),
            TraceLine::Resumed => "** resumed".to_owned(),
            TraceLine::Cut(cuts) => format!("** cut {}", links(cuts)),
            TraceLine::Healed => "** healed".to_owned(),
            TraceLine::Packets(cuts, Some(packets)) => format!("** {packets:?} on {}", links(cuts)),
            TraceLine::Packets(cuts, None) => format!("** packets as usual on {}", links(cuts)),
            TraceLine::ClockRate(which, ppm) => format!("** {which:?} clock runs {ppm:+} ppm"),
            TraceLine::ClockJump(which, by) => format!("** {which:?} clock jumps: {by:?}"),
            TraceLine::ClocksRight => "** clocks are right".to_owned(),
            TraceLine::Disk(faults) => format!("** disk: {faults:?}"),
        }
    }
}

fn links(links: &[DirectedLink]) -> String {
    let links: Vec<String> = links.iter().map(|link| format!("{}->{}", link.from, link.to)).collect();
    links.join(" ")
}
