//! The one way to write JSON, and to convert between a type and a [`Value`].
//!
//! The code that serde derives is compiled anew for each serializer and each deserializer that a type meets, with that
//! of all types in it. So everything is written by one serializer, and read by [`serde_json::from_slice`].

use std::io::{self, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::ser::{CompactFormatter, Formatter, PrettyFormatter};
use serde_json::{Result, Serializer, Value};

/// Writes a value without white space.
pub fn compact<T: Serialize + ?Sized>(value: &T) -> Result<String> {
    text(value, Layout::Compact)
}

/// Writes a value with indentation, and without a final line break.
pub fn pretty<T: Serialize + ?Sized>(value: &T) -> Result<String> {
    text(value, Layout::Pretty(PrettyFormatter::new()))
}

pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Result<Value> {
    serde_json::from_slice(compact(value)?.as_bytes())
}

pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T> {
    serde_json::from_slice(value.to_string().as_bytes())
}

fn text<T: Serialize + ?Sized>(value: &T, layout: Layout) -> Result<String> {
    let mut serializer = Serializer::with_formatter(Vec::new(), layout);
    value.serialize(&mut serializer)?;
    Ok(String::from_utf8(serializer.into_inner()).expect("JSON is UTF-8"))
}

/// Both formatters as one type.
enum Layout {
    Compact,
    Pretty(PrettyFormatter<'static>),
}

/// Passes on the methods in which the two differ.
macro_rules! delegate {
    ($($method:ident($($first:ident)?)),*) => {
        $(fn $method<W: Write + ?Sized>(&mut self, writer: &mut W $(, $first: bool)?) -> io::Result<()> {
            match self {
                Layout::Compact => CompactFormatter.$method(writer $(, $first)?),
                Layout::Pretty(pretty) => pretty.$method(writer $(, $first)?),
            }
        })*
    };
}

impl Formatter for Layout {
    delegate!(begin_array(), begin_array_value(first), end_array_value(), end_array());
    delegate!(begin_object(), begin_object_key(first), begin_object_value(), end_object_value(), end_object());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_layouts_have_the_bytes_of_serde_json() -> Result<()> {
        let value = serde_json::json!({ "a": [1, 2.0, 0.1, [], {}, [{ "b": null }]], "c: \"d\"": { "e": "f\n" } });
        assert_eq!(compact(&value)?, serde_json::to_string(&value)?);
        assert_eq!(pretty(&value)?, serde_json::to_string_pretty(&value)?);
        assert_eq!(to_value(&value)?, value);
        Ok(())
    }
}
