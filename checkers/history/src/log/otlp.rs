//! Spans in the JSON encoding of OpenTelemetry's protocol, as the Collector's file exporter writes them.
//!
//! The messages are defined by `trace.proto` and `common.proto` of github.com/open-telemetry/opentelemetry-proto. A span
//! becomes a record with its own members, its attributes, and those of its resource.

use serde_json::{Map, Value};

const RESOURCE_SPANS: &str = "resourceSpans";
/// The members of a span that are taken as they are.
const MEMBERS: [&str; 6] = ["name", "traceId", "spanId", "parentSpanId", "startTimeUnixNano", "endTimeUnixNano"];
/// The beginning of the attributes in Grudge's own export.
const OWN_PREFIX: &str = "grudge.";

/// The column with the value in a span that an SDK has printed. As in OTLP, its text may stand for any value.
pub(super) const PRINTED_VALUE: &str = "attributes.history.value";

pub(super) fn has_spans(object: &Map<String, Value>) -> bool {
    object.contains_key(RESOURCE_SPANS)
}

pub(super) fn spans(traces: &Map<String, Value>) -> impl Iterator<Item = Map<String, Value>> {
    items(&traces[RESOURCE_SPANS]).flat_map(|resource| {
        items(&resource["scopeSpans"]).flat_map(move |scope| {
            let is_own = scope["scope"]["name"] == "grudge";
            items(&scope["spans"]).filter_map(move |span| match is_own {
                true => own_record(span),
                false => Some(record(span, &resource["resource"])),
            })
        })
    })
}

fn record(span: &Value, resource: &Value) -> Map<String, Value> {
    let mut record: Map<String, Value> = pairs(&resource["attributes"]).collect();
    record.extend(MEMBERS.map(|name| (name.to_owned(), span[name].clone())));

    // The protocol writes enums as numbers, and some programs write their names.
    let code = &span["status"]["code"];
    let status = match (code.as_u64(), code.as_str()) {
        (Some(1), _) | (_, Some("STATUS_CODE_OK")) => "ok",
        (Some(2), _) | (_, Some("STATUS_CODE_ERROR")) => "error",
        _ => "unset",
    };
    record.insert("status".to_owned(), status.into());

    let links: Vec<Value> = items(&span["links"]).map(|link| link["spanId"].clone()).collect();
    if !links.is_empty() {
        record.insert("links".to_owned(), links.into());
    }

    // A mapping that names `status` means the attribute, if there is one.
    record.extend(pairs(&span["attributes"]));
    record
}

/// Returns the operation of a span of Grudge's export; none for the spans of faults and of the whole run.
fn own_record(span: &Value) -> Option<Map<String, Value>> {
    let attributes = pairs(&span["attributes"]);
    let fields = attributes.filter_map(|(key, value)| Some((key.strip_prefix(OWN_PREFIX)?.to_owned(), value)));
    let times = ["startTimeUnixNano", "endTimeUnixNano"].map(|name| (name.to_owned(), span[name].clone()));

    let record: Map<String, Value> = fields.chain(times).collect();
    record.contains_key("outcome").then_some(record)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Reads a list of `KeyValue`.
fn pairs(list: &Value) -> impl Iterator<Item = (String, Value)> {
    items(list).filter_map(|pair| Some((pair["key"].as_str()?.to_owned(), plain(&pair["value"]))))
}

/// Reads an `AnyValue`, an object whose one member names its type.
fn plain(any: &Value) -> Value {
    let Some((kind, value)) = any.as_object().and_then(|any| any.iter().next()) else { return Value::Null };
    match kind.as_str() {
        // Integers of 64 bits are written as text.
        "intValue" => {
            value.as_str().and_then(|text| text.parse::<i64>().ok()).map_or_else(|| value.clone(), Value::from)
        }
        "arrayValue" => items(&value["values"]).map(plain).collect(),
        "kvlistValue" => Value::Object(pairs(&value["values"]).collect()),
        _ => value.clone(),
    }
}
