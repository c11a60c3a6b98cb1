//! Protobuf's mapping to JSON, from text to bytes and back. No tree of values is built on the way, since that would
//! take a hundred times the memory of a message with many small parts.
//!
//! It covers the kinds of fields that the API has. See <https://protobuf.dev/programming-guides/json/>.

use std::fmt;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use base64::write::EncoderWriter;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

/// Appends the message that an object stands for. As in etcd, unknown fields are ignored.
pub(super) fn to_protobuf(kind: &MessageDescriptor, text: &[u8], out: &mut Vec<u8>) -> serde_json::Result<()> {
    let mut deserializer = serde_json::Deserializer::from_slice(text);
    deserializer.deserialize_map(MessageWriter { kind, out })?;
    deserializer.end()
}

struct MessageWriter<'a> {
    kind: &'a MessageDescriptor,
    out: &'a mut Vec<u8>,
}

impl<'de> Visitor<'de> for MessageWriter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object with the fields of {}", self.kind.name())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            match self.kind.get_field_by_name(&name).or_else(|| self.kind.get_field_by_json_name(&name)) {
                Some(field) => {
                    map.next_value_seed(FieldWriter { field: &field, is_list: field.is_list(), out: self.out })?
                }
                None => _ = map.next_value::<IgnoredAny>()?,
            }
        }
        Ok(())
    }
}

struct FieldWriter<'a> {
    field: &'a FieldDescriptor,
    /// Set if a list is due, and not one of its items.
    is_list: bool,
    out: &'a mut Vec<u8>,
}

impl FieldWriter<'_> {
    /// Returns the kind of the single value that is due.
    fn kind(&self) -> Option<Kind> {
        (!self.is_list).then(|| self.field.kind())
    }

    fn invalid<E: Error>(&self) -> E {
        E::custom(format!("invalid value for {}", self.field.name()))
    }

    fn put_number(self, number: u64) {
        encode_key(self.field.number(), WireType::Varint, self.out);
        encode_varint(number, self.out);
    }

    fn put_bytes(self, bytes: &[u8]) {
        encode_key(self.field.number(), WireType::LengthDelimited, self.out);
        encode_varint(bytes.len() as u64, self.out);
        self.out.extend(bytes);
    }

    fn put_integer<E: Error>(self, number: i128) -> Result<(), E> {
        let bits = match self.kind() {
            Some(Kind::Int64) => i64::try_from(number).ok().map(i64::cast_unsigned),
            Some(Kind::Uint64) => u64::try_from(number).ok(),
            Some(Kind::Enum(_)) => i32::try_from(number).ok().map(|number| i64::from(number).cast_unsigned()),
            _ => None,
        };
        bits.ok_or_else(|| self.invalid()).map(|bits| self.put_number(bits))
    }
}

impl<'de> DeserializeSeed<'de> for FieldWriter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for FieldWriter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a value for {}", self.field.name())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        if self.kind() != Some(Kind::Bool) {
            return Err(self.invalid());
        }

        self.put_number(value.into());
        Ok(())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<(), E> {
        self.put_integer(number.into())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<(), E> {
        self.put_integer(number.into())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        match self.kind() {
            Some(Kind::String) => self.put_bytes(text.as_bytes()),

            Some(Kind::Bytes) => {
                // The command `base64` breaks its lines.
                let text = text.replace(['\r', '\n'], "");
                let bytes = STANDARD.decode(&text).or_else(|_| URL_SAFE.decode(&text));
                let bytes = bytes.map_err(|_| E::custom(format!("{} is not base64", self.field.name())))?;
                self.put_bytes(&bytes);
            }

            // A name that is unknown must not count as the default, which may be its opposite.
            Some(Kind::Enum(names)) => {
                let unknown = || E::custom(format!("unknown value {text:?} for enum {}", names.full_name()));
                return self.put_integer(names.get_value_by_name(text).ok_or_else(unknown)?.number().into());
            }

            _ => return text.parse().map_err(|_| self.invalid()).and_then(|number| self.put_integer(number)),
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if !self.is_list {
            return Err(self.invalid());
        }

        while items.next_element_seed(FieldWriter { field: self.field, is_list: false, out: self.out })?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        let Some(Kind::Message(kind)) = self.kind() else { return Err(self.invalid()) };
        let mut nested = Vec::new();
        MessageWriter { kind: &kind, out: &mut nested }.visit_map(map)?;

        self.put_bytes(&nested);
        Ok(())
    }
}

/// Appends the object for a message that this process has encoded, in which the items of a list follow each other.
/// Returns none for any other bytes.
pub(super) fn to_json(kind: &MessageDescriptor, mut message: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let mut last: Option<FieldDescriptor> = None;
    let end_of =
        |field: &Option<FieldDescriptor>| if field.as_ref().is_some_and(FieldDescriptor::is_list) { "]" } else { "" };

    out.push(b'{');
    while !message.is_empty() {
        let field = kind.get_field(decode_key(&mut message).ok()?.0)?;

        if last.as_ref() == Some(&field) {
            out.push(b',');
        } else {
            let comma = if last.is_some() { "," } else { "" };
            let start = if field.is_list() { "[" } else { "" };
            write!(out, "{}{comma}\"{}\":{start}", end_of(&last), field.name()).ok()?;
        }

        put_value(&field.kind(), &mut message, out)?;
        last = Some(field);
    }
    write!(out, "{}}}", end_of(&last)).ok()
}

fn put_value(kind: &Kind, message: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    // The number is the value itself, or the length of its bytes.
    let number = decode_varint(message).ok()?;
    let mut bytes = || message.split_off(..usize::try_from(number).ok()?);

    match kind {
        // Numbers of 64 bits are strings, since JavaScript would round them.
        Kind::Int64 => write!(out, "\"{}\"", number.cast_signed()).ok(),
        Kind::Uint64 => write!(out, "\"{number}\"").ok(),
        Kind::Uint32 => write!(out, "{number}").ok(),
        Kind::Bool => write!(out, "{}", number != 0).ok(),
        Kind::Enum(names) => write!(out, "\"{}\"", names.get_value(number as i32)?.name()).ok(),
        Kind::String => serde_json::to_writer(out, str::from_utf8(bytes()?).ok()?).ok(),
        Kind::Message(nested) => to_json(nested, bytes()?, out),

        Kind::Bytes => {
            out.push(b'"');
            let mut encoder = EncoderWriter::new(out, &STANDARD);
            encoder.write_all(bytes()?).ok()?;
            encoder.finish().ok()?.write_all(b"\"").ok()
        }
        _ => None,
    }
}
