//! OpenTelemetry's file format: each line is a `TracesData` in the JSON encoding of OTLP, where ids are hexadecimal,
//! integers of 64 bits are texts, and enums are numbers.

use std::io::Write;

use anyhow::Result;
use grudge_checkers_history::Kind;
use grudge_store::json;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::source::{ExportSource, ExportedCall, ExportedFault};

/// Keeps lines short, because a collector reads at most 1 MiB of a line by default.
const MAX_SPANS_PER_LINE: usize = 256;
/// The id of the span of the whole run.
const ROOT_SPAN_ID: &str = "ffffffffffffffff";

// Values of OTLP's enums `SpanKind` and `StatusCode`.
const KIND_INTERNAL: u8 = 1;
const KIND_CLIENT: u8 = 3;
const STATUS_OK: u8 = 1;
const STATUS_ERROR: u8 = 2;

struct SpanWriter<'a> {
    source: &'a ExportSource<'a>,
    sink: &'a mut dyn Write,
    trace_id: String,
    /// The number of spans so far, which is also the id of the last one.
    spans: u64,
    /// The spans of the next line.
    batch: Vec<Value>,
}

pub(super) fn write(source: &ExportSource<'_>, sink: &mut dyn Write) -> Result<()> {
    let mut writer = SpanWriter { source, sink, trace_id: trace_id(source), spans: 0, batch: Vec::new() };
    let end = source.calls(|call| writer.add_call(&call))?;

    for ExportedFault { span: fault, start, stop } in end.faults() {
        let kind = attribute("grudge.fault", &fault.kind);
        let receipt = attribute("grudge.receipt", &fault.receipt_json().to_string());

        let span = writer.add(&fault.drawn, start, stop)?;
        span["attributes"] = vec![kind, receipt].into();
    }

    // The root span comes last, because its end is not known before.
    let root = writer.add(&source.name, 0, end.time)?;
    root["spanId"] = ROOT_SPAN_ID.into();
    root["parentSpanId"] = "".into();

    writer.flush()
}

/// Derives the 16 bytes of a trace id from the name and start of the run, so that each export of it has the same id.
fn trace_id(source: &ExportSource<'_>) -> String {
    let hash = Sha256::digest(format!("{} {}", source.name, source.started));
    hash[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

impl SpanWriter<'_> {
    /// Adds the span of an operation. One that never completed has no duration.
    fn add_call(&mut self, call: &ExportedCall<'_>) -> Result<()> {
        let end = call.completion.unwrap_or(call.invoke).time;
        let status = if call.outcome() == Kind::Ok { STATUS_OK } else { STATUS_ERROR };

        let process = ("process", Some(call.invoke.process.to_string()));
        let fields = call.texts().into_iter().chain([process]);
        let attributes = fields.filter_map(|(name, text)| Some(attribute(&format!("grudge.{name}"), &text?)));

        let span = self.add(&call.invoke.f, call.invoke.time, end)?;
        span["attributes"] = attributes.collect();
        span["kind"] = KIND_CLIENT.into();
        span["status"]["code"] = status.into();
        Ok(())
    }

    /// Adds a child of the root span, and returns it so that the caller can set further fields.
    fn add(&mut self, name: &str, start: u64, end: u64) -> Result<&mut Value> {
        if self.batch.len() == MAX_SPANS_PER_LINE {
            self.flush()?;
        }

        // A history counts from the start of the run, OTLP from the Unix epoch.
        let origin = self.source.started.as_nanosecond();
        let start = (origin + i128::from(start)).to_string();
        let end = (origin + i128::from(end)).to_string();

        self.spans += 1;
        self.batch.push(json!({
            "traceId": self.trace_id, "spanId": format!("{:016x}", self.spans), "parentSpanId": ROOT_SPAN_ID,
            "name": name, "kind": KIND_INTERNAL, "startTimeUnixNano": start, "endTimeUnixNano": end,
        }));
        Ok(self.batch.last_mut().expect("it was just added"))
    }

    /// Writes the batch as one line.
    fn flush(&mut self) -> Result<()> {
        let resource = json!({ "attributes": [attribute("service.name", &self.source.name)] });
        let mut line =
            json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "scope": { "name": "grudge" } }] }] });
        line["resourceSpans"][0]["scopeSpans"][0]["spans"] = std::mem::take(&mut self.batch).into();

        self.sink.write_all(json::compact(&line)?.as_bytes())?;
        Ok(writeln!(self.sink)?)
    }
}

fn attribute(key: &str, text: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": text } })
}
