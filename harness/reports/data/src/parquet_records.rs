//! The rows of a Parquet file as records.

use std::fs::File;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use grudge_checkers_history::log::Records;
use jiff::Timestamp;
use parquet::basic::{LogicalType, TimeUnit};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::reader::RowIter;
use parquet::record::{Field, Row};
use serde_json::{Map, Value};

pub fn records(file: File) -> io::Result<Records<'static>> {
    let reader = guarded(|| SerializedFileReader::new(file).map_err(io::Error::other))?;

    // The library passes timestamps in nanoseconds on as plain numbers.
    let columns = reader.metadata().file_metadata().schema().get_fields().iter();
    let is_nanos =
        |logical: &LogicalType| matches!(logical, LogicalType::Timestamp(time) if time.unit == TimeUnit::NANOS);
    let in_nanos = columns.filter(|column| column.get_basic_info().logical_type_ref().is_some_and(is_nanos));
    let in_nanos: Vec<String> = in_nanos.map(|column| column.name().to_owned()).collect();

    let mut rows = guarded(|| Ok(RowIter::from_file_into(Box::new(reader))))?;
    Ok(Box::new(std::iter::from_fn(move || {
        let row = guarded(|| rows.next().transpose().map_err(io::Error::other)).transpose()?;
        Some(row.map(|row| record(&row, &in_nanos)))
    })))
}

/// Turns a panic into an error, since the library panics at damaged pages and at types that it does not know.
fn guarded<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let problem = "the Parquet file is damaged, or has a type of column that is not supported";
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err(io::Error::other(problem)))
}

fn record(row: &Row, in_nanos: &[String]) -> Map<String, Value> {
    let member = |(name, field): (&String, &Field)| match field {
        Field::Long(nanos) if in_nanos.contains(name) => (name.clone(), date(i128::from(*nanos))),
        _ => (name.clone(), value(field)),
    };
    row.get_column_iter().map(member).collect()
}

fn value(field: &Field) -> Value {
    match field {
        Field::Null => Value::Null,
        Field::Bool(truth) => (*truth).into(),
        Field::Long(number) => (*number).into(),
        Field::Str(text) => text.as_str().into(),
        Field::Bytes(bytes) => bytes.as_utf8().map_or_else(|_| field.to_string(), str::to_owned).into(),
        Field::TimestampMillis(millis) => date(i128::from(*millis) * 1_000_000),
        Field::TimestampMicros(micros) => date(i128::from(*micros) * 1000),

        // A column of integers becomes one of floats in pandas as soon as it lacks a value.
        Field::Double(number) => float(*number),
        Field::Float(number) => float(number.to_string().parse().unwrap_or(f64::NAN)),

        Field::Group(row) => Value::Object(record(row, &[])),
        Field::ListInternal(list) => list.elements().iter().map(value).collect(),
        Field::MapInternal(map) => {
            let name = |key: &Field| if let Field::Str(text) = key { text.clone() } else { key.to_string() };
            Value::Object(map.entries().iter().map(|(key, item)| (name(key), value(item))).collect())
        }
        other => other.to_string().parse::<i64>().map_or_else(|_| other.to_string().into(), Value::from),
    }
}

fn float(number: f64) -> Value {
    let is_whole = number.fract() == 0.0 && number.abs() < 2_f64.powi(63);
    if is_whole { (number as i64).into() } else { number.into() }
}

fn date(nanoseconds: i128) -> Value {
    Timestamp::from_nanosecond(nanoseconds).map_or(Value::Null, |time| time.to_string().into())
}
