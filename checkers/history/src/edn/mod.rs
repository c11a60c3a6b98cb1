//! Histories as EDN, as Jepsen writes them.
//!
//! A history is a vector of maps, or maps one after another; each may have a tag (`#jepsen.history.Op{…}`). Of a map
//! `:type` is required. `:process` is an integer or `:nemesis`; a map without is of process 0, and one without `:f` is
//! a transaction (`txn`), as in Elle's examples. `:value`, `:time`, `:index`, `:key`, `:node`, `:error` and `:version`
//! are as in every format, and all other members are kept as text in [`Event::extra`]. The module [`parser`] defines
//! how values are read. Jepsen's `history.txt` and its log are read as well, with one event a line: see [`lines`].
//!
//! If all clients' values are certainly pairs of an independent key and a value, the first becomes the event's key.

mod lines;
mod parser;
mod reader;
mod strings;
mod writer;

use std::io;

pub(super) use lines::has_lines;
pub use reader::EdnReader as Reader;
pub use writer::append;

#[cfg(doc)]
use super::Event;
use super::whole::read_whole;
use super::{History, ReadError};

/// Reads all events up to the end or the first error, and returns both.
pub fn read<R: io::Read>(source: R) -> (History, Option<ReadError>) {
    read_whole(Reader::new(source), Reader::has_keys)
}
