//! Parquet: one row for each operation.

use std::io::Write;
use std::sync::Arc;

use anyhow::{Context, Result};
use grudge_checkers_history::{Event, Process};
use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType, DataType, Int64Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use parquet::schema::parser::parse_message_type;

use super::source::{ExportSource, ExportedCall};

/// Limits the rows that are held in memory.
const MAX_ROWS_PER_GROUP: usize = 1 << 17;

/// Returns the integer fields of an operation with their names.
fn numbers(call: &ExportedCall<'_>) -> [(&'static str, Option<i64>); 5] {
    let signed = |number: u64| i64::try_from(number).ok();

    [
        ("index", signed(call.invoke.index)),
        ("process", if let Process::Client(number) = call.invoke.process { signed(number) } else { None }),
        ("start_ns", signed(call.invoke.time)),
        ("end_ns", call.completion.and_then(|end| signed(end.time))),
        ("version", call.completion.and_then(|end| end.version)),
    ]
}

/// The columns of the rows that are not written yet.
#[derive(Default)]
struct RowGroup {
    numbers: [Vec<Option<i64>>; 5],
    texts: [Vec<Option<ByteArray>>; 8],
}

pub(super) fn write(source: &ExportSource<'_>, sink: &mut (dyn Write + Send)) -> Result<()> {
    let schema = Arc::new(parse_message_type(&schema_text())?);
    let properties = Arc::new(WriterProperties::builder().set_compression(Compression::SNAPPY).build());
    let mut file = SerializedFileWriter::new(sink, schema, properties)?;

    let mut group = RowGroup::default();
    source.calls(|call| {
        if group.rows() == MAX_ROWS_PER_GROUP {
            std::mem::take(&mut group).write(file.next_row_group()?)?;
        }

        group.push(&call);
        Ok(())
    })?;

    group.write(file.next_row_group()?)?;
    file.close()?;
    Ok(())
}

/// Returns the schema in Parquet's text form.
fn schema_text() -> String {
    // Every operation has the same fields, so an empty one supplies the names of the columns.
    let blank = ExportedCall { invoke: &Event::empty(), completion: None, faults: "" };
    let number_columns = numbers(&blank).map(|(name, _)| format!("optional int64 {name};")).concat();
    let text_columns = blank.texts().map(|(name, _)| format!("optional binary {name} (STRING);")).concat();

    format!("message operation {{ {number_columns}{text_columns} }}")
}

impl RowGroup {
    fn rows(&self) -> usize {
        self.numbers[0].len()
    }

    fn push(&mut self, call: &ExportedCall<'_>) {
        for (column, (_, number)) in self.numbers.iter_mut().zip(numbers(call)) {
            column.push(number);
        }
        for (column, (_, text)) in self.texts.iter_mut().zip(call.texts()) {
            column.push(text.map(|text| text.into_bytes().into()));
        }
    }

    /// Writes the columns in the order of the schema.
    fn write<W: Write + Send>(self, mut writer: SerializedRowGroupWriter<'_, W>) -> Result<()> {
        self.numbers.into_iter().try_for_each(|cells| write_column::<Int64Type, W>(&mut writer, cells))?;
        self.texts.into_iter().try_for_each(|cells| write_column::<ByteArrayType, W>(&mut writer, cells))?;
        writer.close()?;
        Ok(())
    }
}

fn write_column<T: DataType, W: Write + Send>(
    group: &mut SerializedRowGroupWriter<'_, W>,
    cells: Vec<Option<T::T>>,
) -> Result<()> {
    // Parquet stores only the values that are present. A definition level of 0 marks a row without one.
    let definition_levels: Vec<i16> = cells.iter().map(|cell| cell.is_some().into()).collect();
    let values: Vec<T::T> = cells.into_iter().flatten().collect();

    let mut column = group.next_column()?.context("the schema has every column")?;
    column.typed::<T>().write_batch(&values, Some(&definition_levels), None)?;
    Ok(column.close()?)
}
