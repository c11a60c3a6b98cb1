//! Histories as CSV files: they survive a round trip, and damage is reported with its line and column.

use grudge_checkers::history::csv::{self, Reader, Writer};
use grudge_checkers::history::{History, Process};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::common::arbitrary;

fn read(file: &str) -> (History, Option<String>) {
    let (history, error) = csv::read(file.as_bytes());
    (history, error.map(|error| error.to_string()))
}

fn read_intact(file: &str) -> History {
    let (history, error) = read(file);
    assert_eq!(error, None, "of {file:?}");
    history
}

fn write(history: &History) -> String {
    let mut bytes = Vec::new();
    csv::write(&mut bytes, history).expect("writing to memory succeeds");
    String::from_utf8(bytes).expect("a history is UTF-8")
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn histories_round_trip(history in arbitrary::history()) {
        let file = write(&history);
        let (again, error) = read(&file);
        prop_assert_eq!(error, None);
        prop_assert_eq!(&again, &history);
        prop_assert_eq!(write(&again), file);
    }

    /// A file cut anywhere yields a prefix of the history, and an error unless it was cut between rows.
    #[test]
    fn a_truncated_file_yields_a_prefix(history in arbitrary::history(), at in any::<prop::sample::Index>()) {
        let file = write(&history);
        let cut = at.index(file.len());
        let (mut part, error) = csv::read(&file.as_bytes()[..cut]);
        // Of a last row without a line end, the last column may have lost a part and is left out.
        if let (Some(last), Some(same)) = (part.events.len().checked_sub(1), part.events.last_mut()) {
            let original = &history.events[last];
            same.version = original.version;
            same.extra = original.extra.clone();
        }
        prop_assert!(history.events.starts_with(&part.events), "{:?} of {:?}", part, history);
        if error.is_none() {
            let rows = write_like(&part, &history);
            prop_assert!(rows.starts_with(&file.as_bytes()[..cut]), "a half row was taken for a whole one");
        }
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let mut file = b"process,type,f,value,start,end\n".to_vec();
        file.extend(bytes);
        csv::read(&file[..]);
        csv::read(&file[31..]);
    }
}

/// Writes `part` with the columns of `whole`.
fn write_like(part: &History, whole: &History) -> Vec<u8> {
    let extra =
        whole.events.first().map_or_else(Vec::new, |event| event.extra.iter().map(|(name, _)| name.clone()).collect());
    let mut writer = Writer::with_extra(Vec::new(), extra).expect("writing to memory succeeds");
    for event in &part.events {
        writer.append(event).expect("writing to memory succeeds");
    }

    writer.finish().expect("writing to memory succeeds")
}

#[test]
fn an_empty_key_is_read_as_no_key() {
    let mut history = read_intact("process,type,f,value,key\n0,invoke,read,,\n");
    history.events[0].key = Some(String::new());
    assert_eq!(read_intact(&write(&history)).events[0].key, None);
}

#[test]
fn an_empty_value_is_null_and_an_empty_string_is_itself() {
    let history = read_intact("process,type,f,value\n0,invoke,write,\n0,ok,write,\"\"\"\"\"\"\n1,invoke,write,null\n");
    let values: Vec<&Value> = history.events.iter().map(|event| &event.value).collect();
    assert_eq!(values, [&Value::Null, &json!(""), &Value::Null]);
}

#[test]
fn a_foreign_file_needs_four_columns_and_no_last_line_end() {
    let history = read_intact("\u{feff}value, f ,type,process,colour\r\n7,write,invoke,3,red\r\nnil,read,ok,nemesis,");
    assert_eq!(history.events.len(), 2);
    let event = &history.events[0];
    assert_eq!((event.index, event.time, event.process), (0, 0, Process::Client(3)));
    assert_eq!(event.extra, [("colour".to_owned(), "red".to_owned())]);
    assert_eq!(history.events[1].value, json!("nil"), "a bare word is a string");
    assert_eq!(read_intact(&write(&history)), history);
}

#[test]
fn rows_of_whole_operations_become_events() {
    let history = read_intact(
        "process,type,f,value,start,end\n\
         1,ok,read,1,20,30\n\
         0,ok,write,1,0,20\n\
         2,info,write,2,5,\n\
         0,ok,read,1,20,20\n",
    );

    let events: Vec<String> = history
        .events
        .iter()
        .map(|event| format!("{} {} {} {} {}", event.index, event.time, event.process, event.kind, event.f))
        .collect();

    // At 20 the write returns only because its process calls again; the other read is concurrent with both.
    let expected = [
        "0 0 0 invoke write",
        "1 5 2 invoke write",
        "2 5 2 info write",
        "3 20 1 invoke read",
        "4 20 0 ok write",
        "5 20 0 invoke read",
        "6 20 0 ok read",
        "7 30 1 ok read",
    ];

    assert_eq!(events, expected);
    history.check().expect("the events make a history");
}

#[test]
fn damage_is_named_by_line_and_column() {
    let schema = "index,time,process,type,f,key,value,node,error,version\n";
    let row = "0,0,0,invoke,write,\"a\nb\",1,,,\n";
    let table = [
        ("", 0, "line 1: the file is empty; its first row names the columns"),
        ("process,type,f\n", 0, "line 1: no column `value`; the columns are: process, type, f"),
        ("process,type,f,f,value\n", 0, "line 1, column 4 (f): duplicate column"),
        (
            &format!("{schema}{row}1,1,0,ok,wri"),
            1,
            "line 4, column 5 (f): the row ends after 5 of 10 columns: it is truncated",
        ),
        (
            &format!("{schema}{row}1,1,0,ok,write,,1,\"n"),
            1,
            "line 4, column 8 (node): the row ends after 8 of 10 columns: it is truncated",
        ),
        (
            &format!("{schema}{row}1,1,0,ok,write,,1,,\n2,2,0,ok,write,,1,,,\n"),
            1,
            "line 4, column 9 (error): the row ends after 9 of 10 columns",
        ),
        (
            &format!("{schema}{row}1,1,0,ok,write,,1,,,,x\n"),
            1,
            "line 4, column 11: the row has 11 columns, the first row 10: a value with commas needs quotes",
        ),
        (
            &format!("{schema}{row}1,x,0,ok,write,,1,,,\n"),
            1,
            "line 4, column 2 (time): expected a whole number of nanoseconds, found `x`",
        ),
        (
            &format!("{schema}{row}0,1,0,ok,write,,1,,,\n"),
            1,
            "line 4, column 1 (index): expected 1 or more, found 0: rows are in the order of their index",
        ),
        (
            &format!("{schema}{row}1,1,-1,ok,write,,1,,,\n"),
            1,
            "line 4, column 3 (process): expected an integer from 0, a name or `nemesis`, found `-1`",
        ),
        (
            &format!("{schema}{row}1,1,0,okay,write,,1,,,\n"),
            1,
            "line 4, column 4 (type): expected invoke, ok, fail or info, found `okay`; a call is `invoke`, and ends as \
             `ok` if it took effect, as `fail` if it certainly did not, and as `info` if it may have, as after a timeout",
        ),
        (
            &format!("{schema}{row}1,1,0,ok,write,\"a\nb\",\"[1,\",,,\n"),
            1,
            "line 5, column 7 (value): the value is not JSON: EOF while parsing a value at line 1 column 3 of the field",
        ),
        (
            &format!("{schema}{row}1,1,0,ok,write,,1,,,1.5\n"),
            1,
            "line 4, column 10 (version): expected an integer, found `1.5`: it has a fraction",
        ),
        (
            "process,type,f,value\r\n0,invoke,read,\r\n\r\n0,okay,read,1\r\n",
            1,
            "line 4, column 2 (type): expected invoke, ok, fail or info, found `okay`; a call is `invoke`, and ends as \
             `ok` if it took effect, as `fail` if it certainly did not, and as `info` if it may have, as after a timeout",
        ),
        (
            "process,type,f,value,note\n0,ok,read,1,\"open\n",
            0,
            "line 2, column 5 (note): the row has no closing quote: it is truncated",
        ),
        (
            "process,type,f,value,start,end\n0,ok,read,1,0,5\n1,invoke,read,1,0,5\n",
            1,
            "line 3, column 2 (type): expected `ok`, `fail` or `info`: with `start` and `end` a row is a whole operation",
        ),
        (
            "process,type,f,value,start,end\n0,ok,read,1,5,4\n",
            0,
            "line 2, column 6 (end): the operation ends before it starts",
        ),
        (
            "process,type,f,value,start,end\n0,ok,read,1,5,\n",
            0,
            "line 2, column 6 (end): expected the end of the operation, found nothing; only `info` may lack one",
        ),
    ];

    for (file, before, expected) in table {
        let (history, error) = read(file);
        assert_eq!(error.as_deref(), Some(expected), "of {file:?}");
        assert_eq!(history.events.len(), before, "events before the damage of {file:?}");
    }
}

#[test]
fn a_field_that_is_not_utf8_is_named() {
    let (history, error) = csv::read(&b"process,type,f,value\n0,invoke,read,\n0,ok,re\xffad,1\n"[..]);
    assert_eq!(history.events.len(), 1);
    assert_eq!(
        error.expect("bad bytes").to_string(),
        "line 3, column 3 (f): this is not UTF-8; if an older program of Windows wrote the file, convert it: iconv -f \
         WINDOWS-1252 -t UTF-8 OLD >NEW"
    );
}

#[test]
fn a_reader_ends_after_its_error() {
    let mut reader = Reader::new(&b"process,type,f,value\n0,bad,read,\n0,ok,read,1\n"[..]).expect("a header");
    assert!(reader.next().expect("an answer").is_err());
    assert!(reader.next().is_none());
}

/// A sink that separates flushed bytes, which a reader would find, from pending ones.
#[derive(Default)]
struct Flushed {
    pending: Vec<u8>,
    flushed: Vec<u8>,
    writes: usize,
}

impl std::io::Write for &mut Flushed {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.pending.extend_from_slice(bytes);
        self.writes += 1;
        Ok(bytes.len())
    }
    fn flush(&mut self) -> std::io::Result<()> {
        self.flushed.append(&mut self.pending);
        Ok(())
    }
}

#[test]
fn a_flush_is_one_write_of_whole_rows() {
    let history = read_intact("process,type,f,value\n0,invoke,write,1\n0,ok,write,1\n");
    let mut sink = Flushed::default();
    Writer::new(&mut sink).expect("writing to memory succeeds");
    assert_eq!(sink.flushed, format!("{}\n", csv::COLUMNS.join(",")).into_bytes());

    let mut sink = Flushed::default();
    let mut writer = Writer::new(&mut sink).expect("writing to memory succeeds");
    for event in &history.events {
        writer.append(event).expect("writing to memory succeeds");
    }

    writer.flush().expect("writing to memory succeeds");
    // Forgetting the writer simulates a kill, after which no destructor runs.
    std::mem::forget(writer);
    assert_eq!((sink.writes, sink.pending.len()), (2, 0));
    assert_eq!(csv::read(&sink.flushed[..]).0, history);
}

#[test]
fn a_full_buffer_is_flushed_in_whole_rows() {
    let mut event = read_intact("process,type,f,value\n0,invoke,write,1\n").events.remove(0);
    let mut sink = Flushed::default();
    let mut writer = Writer::new(&mut sink).expect("writing to memory succeeds");
    for index in 0..20_000 {
        event.index = index;
        writer.append(&event).expect("writing to memory succeeds");
    }

    std::mem::forget(writer);
    let (read, damage) = csv::read(&sink.flushed[..]);
    assert!(damage.is_none() && (10_000..20_000).contains(&read.events.len()), "{damage:?}, {}", read.events.len());
}

#[test]
fn an_unknown_extra_column_is_refused_by_the_writer() {
    let mut history = read_intact("process,type,f,value,colour\n0,invoke,read,,red\n");
    let mut writer = Writer::new(Vec::new()).expect("writing to memory succeeds");
    let error = writer.append(&history.events.remove(0)).expect_err("the column is not there");
    assert_eq!(error.to_string(), "event 0 has a column `colour` that the file was not opened with");
}
