//! The fields of an operation that most operations lack or that differ in length, packed into bytes.

use serde_json::Value;

use crate::{Event, Kind, text};

/// The kind of a packed text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// The value of the call, as JSON or a bare word.
    Argument,
    /// The value of the completion, likewise.
    Result,
    /// The value of both.
    Value,
    /// Marks that the next value is plain text. It has no text itself.
    PlainText,
    Node,
    Error,
    Version,
    /// The name of a field that the schema does not know. Its text follows.
    ExtraName,
    ExtraText,
    /// The line of the completion, if that has a row of its own.
    EndLine,
    /// The id that pairs a call with its completion.
    Bond,
    /// The value that a `cas` has if its column `expected` counts. It follows the value that it has otherwise.
    WithExpected,
    /// The cell of a column `result` that may not have the answers. It follows the value that the completion has otherwise.
    UnnamedResult,
    /// The same once it is certain that it has none, if the column is kept.
    UnusedResult,
    /// The `true` or `false` that an update has returned. It follows the value that the completion has otherwise.
    Flag,
    /// The process that pairs a call with its completion, if its client has a name.
    Process,
    /// The time of the call as it is written, if it was adjusted to the order of the rows.
    WrittenStart,
    WrittenEnd,
}

const DETAILS: [Detail; 18] = [
    Detail::Argument,
    Detail::Result,
    Detail::Value,
    Detail::PlainText,
    Detail::Node,
    Detail::Error,
    Detail::Version,
    Detail::ExtraName,
    Detail::ExtraText,
    Detail::EndLine,
    Detail::Bond,
    Detail::WithExpected,
    Detail::UnnamedResult,
    Detail::UnusedResult,
    Detail::Flag,
    Detail::Process,
    Detail::WrittenStart,
    Detail::WrittenEnd,
];

/// Appends a text behind its kind and its length.
pub(super) fn pack(bytes: &mut Vec<u8>, detail: Detail, text: &str) {
    bytes.push(detail as u8);
    bytes.extend((text.len() as u32).to_le_bytes());
    bytes.extend(text.as_bytes());
}

pub(super) fn pack_extra(bytes: &mut Vec<u8>, name: &str, text: &str) {
    pack(bytes, Detail::ExtraName, name);
    pack(bytes, Detail::ExtraText, text);
}

pub(super) fn unpack(mut bytes: &[u8]) -> impl Iterator<Item = (Detail, &str)> {
    std::iter::from_fn(move || {
        let ([detail, length @ ..], rest) = bytes.split_first_chunk::<5>()?;
        let (text, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        bytes = rest;
        Some((DETAILS[usize::from(*detail)], std::str::from_utf8(text).ok()?))
    })
}

/// Gives all texts of one kind another kind.
pub(super) fn relabel(mut bytes: &mut [u8], old: Detail, new: Detail) {
    while let Some((head, rest)) = std::mem::take(&mut bytes).split_first_chunk_mut::<5>() {
        let [detail, length @ ..] = head;
        if *detail == old as u8 {
            *detail = new as u8;
        }
        bytes = &mut rest[u32::from_le_bytes(*length) as usize..];
    }
}

/// Returns true if one value stands for both the argument and the answer.
pub(super) fn has_one_value(bytes: &[u8]) -> bool {
    let has = |wanted: &[Detail]| unpack(bytes).any(|(detail, _)| wanted.contains(&detail));
    has(&[Detail::Value]) && !has(&[Detail::Argument, Detail::Result, Detail::Flag])
}

/// Sets the packed fields of an event whose type is set, and reuses its memory.
pub(super) fn fill(bytes: &[u8], event: &mut Event) {
    let is_call = event.kind == Kind::Invoke;
    let (mut has_value, mut is_plain) = (false, false);
    let (mut node, mut error, mut extra_name) = ("", "", "");
    event.version = None;
    event.extra.clear();

    for (detail, text) in unpack(bytes) {
        match detail {
            Detail::PlainText => is_plain = true,
            Detail::Argument | Detail::Result | Detail::Value | Detail::Flag => {
                let is_plain = std::mem::take(&mut is_plain);
                if detail == Detail::Value || is_call == (detail == Detail::Argument) {
                    has_value = true;
                    fill_value(&mut event.value, text, is_plain);
                }
            }
            Detail::UnnamedResult | Detail::UnusedResult => {
                is_plain = false;
                if detail == Detail::UnusedResult && !is_call && !text.is_empty() {
                    event.extra.push(("unused-result".to_owned(), text.to_owned()));
                }
            }
            Detail::Node => node = text,
            Detail::Error if !is_call => error = text,
            Detail::Version if !is_call => event.version = text.parse().ok(),
            Detail::ExtraName => extra_name = text,
            Detail::ExtraText if event.extra_field(extra_name).is_none() => {
                event.extra.push((extra_name.to_owned(), text.to_owned()));
            }
            // A completion may name further causes.
            Detail::ExtraText if extra_name == "after" => {
                let causes = event.extra.iter_mut().filter(|(name, causes)| name == extra_name && causes != text);
                causes.for_each(|(_, causes)| *causes = format!("{causes} {text}"));
            }
            _ => {}
        }
    }

    if !has_value {
        event.value = Value::Null;
    }
    text::refill_optional(&mut event.node, node);
    text::refill_optional(&mut event.error, error);
}

/// Returns the value of the first detail of this kind.
pub(super) fn value_of(bytes: &[u8], wanted: Detail) -> Option<Value> {
    let mut is_plain = false;
    for (detail, text) in unpack(bytes) {
        if detail == wanted {
            let mut value = Value::Null;
            fill_value(&mut value, text, is_plain);
            return Some(value);
        }
        is_plain = detail == Detail::PlainText;
    }
    None
}

fn fill_value(value: &mut Value, written: &str, is_plain: bool) {
    match value {
        Value::String(place) if is_plain => text::refill(place, written),
        _ if is_plain => *value = written.into(),
        _ => text::refill_value(value, written).expect("the value was parsed when it was read"),
    }
}
