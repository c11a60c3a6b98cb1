//! Histories as JSON lines: one object a line, with the members `index`, `time`, `process`, `type`, `f`, `key`,
//! `value`, `node`, `error` and `version`. `process`, `type` and `f` are required; members that the schema does not
//! know are kept as text in [`Event::extra`].
//!
//! Line ends are optional: objects may follow each other in any way, and a file may be an array of them.
//!
//! Files that were typed are read as well: they may have a comma before a closing bracket, names of members in any
//! case, and `process`, `time` and the like as text.

mod objects;
mod raw;
mod reader;
mod writer;

use std::io;

pub(super) use raw::RawObjects;
pub use reader::JsonReader as Reader;
pub(super) use reader::read_error;
pub use writer::append;

#[cfg(doc)]
use super::Event;
use super::whole::read_whole;
use super::{History, ReadError};

/// Reads all events up to the end or the first error, and returns both.
pub fn read<R: io::Read>(source: R) -> (History, Option<ReadError>) {
    read_whole(Reader::new(source), Reader::has_keys)
}
