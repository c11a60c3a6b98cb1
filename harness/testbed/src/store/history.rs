//! Reads the `history.csv` of a run.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use grudge_checkers::history::{History, ReadError, csv};

/// Reads all events up to the end or the first damage, and returns both.
///
/// # Errors
/// The file cannot be read.
pub fn read(path: &Path) -> io::Result<(History, Option<ReadError>)> {
    // A list that grows leaves its earlier copies to the allocator, which doubles the peak of a long run's memory.
    let mut history = History::default();
    drop(history.events.try_reserve_exact(count_lines(path)?));

    let outcome = csv::Reader::new(File::open(path)?)
        .and_then(|mut events| events.try_for_each(|event| event.map(|event| history.events.push(event))));
    Ok((history, outcome.err()))
}

fn count_lines(path: &Path) -> io::Result<usize> {
    let mut file = BufReader::new(File::open(path)?);
    let mut lines = 0;
    while file.skip_until(b'\n')? > 0 {
        lines += 1;
    }
    Ok(lines)
}
