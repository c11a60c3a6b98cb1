//! The fields of an object of JSON, in their order, even if its end was cut off.

use std::fmt;

use grudge_console::names::shortened;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// The length to which a name is shortened, since each field of a nested object repeats it.
const MAX_NAME_CHARS: usize = 100;

/// A value that is no object. The names of the objects around it are part of its name, as in `err.message`.
#[derive(Debug)]
pub(super) struct Field {
    pub name: String,
    pub value: String,
}

/// Returns the fields of a line that is an object, or the beginning of one that ends with `…`.
pub(super) fn of(line: &str) -> Option<Vec<Field>> {
    let line = Some(line.trim()).filter(|line| line.starts_with('{'))?;
    let mut fields = Vec::new();

    let Some(beginning) = line.strip_suffix('…') else {
        return read(line, &mut fields).ok().map(|()| fields);
    };

    // The quote completes a string that was cut. The fields before the error at the end are kept.
    let completed = format!("{}…\"", beginning.trim_end_matches('\\'));
    let _ = read(&completed, &mut fields);

    // A number at the very end may have had more digits.
    fields.pop_if(|last| last.value.parse::<f64>().is_ok() && beginning.ends_with(&last.value));
    Some(fields)
}

fn read(text: &str, fields: &mut Vec<Field>) -> serde_json::Result<()> {
    let mut json = serde_json::Deserializer::from_str(text);
    Collector { name: String::new(), fields }.deserialize(&mut json)?;
    json.end()
}

/// Adds the value with this name to the fields as soon as it is read.
struct Collector<'f> {
    name: String,
    fields: &'f mut Vec<Field>,
}

impl Collector<'_> {
    fn add<E>(self, value: impl ToString) -> Result<(), E> {
        self.fields.push(Field { name: self.name, value: value.to_string() });
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Collector<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Collector<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of JSON")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.add(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        self.add(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        self.add(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<(), E> {
        self.add(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.add(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        let mut values = Vec::new();
        while let Some(value) = elements.next_element()? {
            values.push(value);
        }
        self.add(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        while let Some(key) = entries.next_key::<String>()? {
            let name = if self.name.is_empty() { key } else { format!("{}.{key}", self.name) };
            entries.next_value_seed(Collector { name: shortened(&name, MAX_NAME_CHARS), fields: &mut *self.fields })?;
        }
        Ok(())
    }
}
