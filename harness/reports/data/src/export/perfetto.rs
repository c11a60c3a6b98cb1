//! Perfetto's trace format. The messages are the part of `perfetto_trace.proto` that track events need.

use std::collections::HashMap;
use std::io::Write;

use anyhow::Result;
use grudge_checkers_history::{Event, Kind, Process};
use grudge_store::lanes::{self, LaneEvent};
use prost::Message;

use super::source::{ExportSource, ExportedFault, HistoryEnd};

/// A file is any number of these, one after the other.
#[derive(Message)]
struct Trace {
    #[prost(message, required, tag = "1")]
    packet: TracePacket,
}

#[derive(Message)]
struct TracePacket {
    #[prost(uint64, optional, tag = "8")]
    timestamp: Option<u64>,
    #[prost(uint32, tag = "10")]
    trusted_packet_sequence_id: u32,
    #[prost(message, optional, tag = "11")]
    track_event: Option<TrackEvent>,
    #[prost(message, optional, tag = "60")]
    track_descriptor: Option<TrackDescriptor>,
}

#[derive(Message)]
struct TrackDescriptor {
    #[prost(uint64, tag = "1")]
    uuid: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(uint64, optional, tag = "5")]
    parent_uuid: Option<u64>,
}

#[derive(Message)]
struct TrackEvent {
    #[prost(message, repeated, tag = "4")]
    debug_annotations: Vec<DebugAnnotation>,
    #[prost(int32, tag = "9")]
    r#type: i32,
    #[prost(uint64, tag = "11")]
    track_uuid: u64,
    #[prost(string, tag = "23")]
    name: String,
}

#[derive(Message)]
struct DebugAnnotation {
    #[prost(string, required, tag = "6")]
    string_value: String,
    #[prost(string, tag = "10")]
    name: String,
}

// Values of the enum `TrackEvent.Type`.
const SLICE_BEGIN: i32 = 1;
const SLICE_END: i32 = 2;
const INSTANT: i32 = 3;

struct TraceWriter<'a> {
    sink: &'a mut dyn Write,
    /// The id of each track, by its parent and its name.
    tracks: HashMap<(Option<u64>, String), u64>,
    buffer: Vec<u8>,
}

pub(super) fn write(source: &ExportSource<'_>, sink: &mut dyn Write) -> Result<()> {
    let mut trace = TraceWriter { sink, tracks: HashMap::new(), buffer: Vec::new() };

    let end = write_operations(&mut trace, source)?;
    write_faults(&mut trace, &end)?;
    write_lanes(&mut trace, &source.lanes, end.time)
}

/// Writes a slice for each operation, on the track of its process.
fn write_operations(trace: &mut TraceWriter<'_>, source: &ExportSource<'_>) -> Result<HistoryEnd> {
    let mut tracks: HashMap<u64, u64> = HashMap::new();

    source.events(|event| {
        let Process::Client(number) = event.process else { return Ok(()) };

        // A slice must end on the track where it began, so a process stays under the node of its first event.
        let track = match tracks.get(&number).copied() {
            Some(track) => track,
            None => {
                let group = event.node.as_deref().unwrap_or("clients");
                let track = trace.track(group, format!("process {number}"))?;
                tracks.insert(number, track);
                track
            }
        };

        trace.event(track, event.time, operation(event))
    })
}

/// Writes a slice for each fault.
fn write_faults(trace: &mut TraceWriter<'_>, end: &HistoryEnd) -> Result<()> {
    for ExportedFault { span: fault, start, stop } in end.faults() {
        // Faults overlap, but the slices of one track must nest, so each fault has a track of its own.
        let track = trace.track("faults", format!("fault {}", fault.number))?;
        let receipt = fault.receipt_json().to_string();

        trace.event(track, start, event(SLICE_BEGIN, &fault.drawn, [("receipt", Some(receipt))]))?;
        trace.event(track, stop, event(SLICE_END, "", []))?;
    }

    Ok(())
}

/// Writes the roles of the nodes as slices, and their other events as instants.
fn write_lanes(trace: &mut TraceWriter<'_>, events: &[LaneEvent], end_time: u64) -> Result<()> {
    for (role, until) in lanes::roles(events) {
        let track = trace.track(&role.node, "role".to_owned())?;

        // A role may begin after the last event of the history, and its slice must not end before it begins.
        let until = until.unwrap_or(end_time).max(role.time);
        trace.event(track, role.time, event(SLICE_BEGIN, &role.words(), []))?;
        trace.event(track, until, event(SLICE_END, "", []))?;
    }

    for mark in events.iter().filter(|event| !event.kind.is_role()) {
        let track = trace.track(&mark.node, mark.kind.name())?;
        trace.event(track, mark.time, event(INSTANT, &mark.text, []))?;
    }

    Ok(())
}

/// Converts an invocation to the beginning of a slice, and a completion to its end.
fn operation(row: &Event) -> TrackEvent {
    if row.kind == Kind::Invoke {
        let argument = (!row.value.is_null()).then(|| row.value.to_string());
        return event(SLICE_BEGIN, &row.f, [("key", row.key.clone()), ("argument", argument)]);
    }

    let outcome = Some(row.kind.name().to_owned());
    let result = (row.kind == Kind::Ok).then(|| row.value.to_string());
    event(SLICE_END, "", [("outcome", outcome), ("result", result), ("error", row.error.clone())])
}

/// Creates an event without a track. The fields that have a value become its annotations.
fn event<const N: usize>(r#type: i32, name: &str, fields: [(&str, Option<String>); N]) -> TrackEvent {
    let fields = fields
        .into_iter()
        .filter_map(|(name, text)| Some(DebugAnnotation { string_value: text?, name: name.to_owned() }));
    TrackEvent { debug_annotations: fields.collect(), r#type, track_uuid: 0, name: name.to_owned() }
}

impl TraceWriter<'_> {
    /// Returns the id of the track `name` within `group`.
    fn track(&mut self, group: &str, name: String) -> Result<u64> {
        let parent = self.ensure_track(None, group.to_owned())?;
        self.ensure_track(Some(parent), name)
    }

    /// Returns the id of a track, and writes its descriptor if this is its first use.
    fn ensure_track(&mut self, parent_uuid: Option<u64>, name: String) -> Result<u64> {
        let next = self.tracks.len() as u64 + 1;
        let uuid = *self.tracks.entry((parent_uuid, name.clone())).or_insert(next);

        if uuid == next {
            self.packet(TracePacket {
                track_descriptor: Some(TrackDescriptor { uuid, name, parent_uuid }),
                ..TracePacket::default()
            })?;
        }

        Ok(uuid)
    }

    fn event(&mut self, track_uuid: u64, time: u64, event: TrackEvent) -> Result<()> {
        self.packet(TracePacket {
            timestamp: Some(time),
            track_event: Some(TrackEvent { track_uuid, ..event }),
            ..TracePacket::default()
        })
    }

    fn packet(&mut self, packet: TracePacket) -> Result<()> {
        // There is one writer, so all packets belong to one sequence.
        let packet = TracePacket { trusted_packet_sequence_id: 1, ..packet };

        self.buffer.clear();
        Trace { packet }.encode(&mut self.buffer)?;
        Ok(self.sink.write_all(&self.buffer)?)
    }
}
