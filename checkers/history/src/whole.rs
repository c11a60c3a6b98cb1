//! Reads a whole history into memory, from a file of any format.

use super::independent::{Independent, extract_key};
use super::{Event, History, Kind, Process, ReadError};

/// Reads all events up to the end or the first error, and returns both. Keys are taken from the values unless the
/// file `has_keys`.
pub(super) fn read_whole<R: Iterator<Item = Result<Event, ReadError>>>(
    reader: Result<R, ReadError>,
    has_keys: fn(&R) -> bool,
) -> (History, Option<ReadError>) {
    let mut history = History::default();
    let mut reader = match reader {
        Ok(reader) => reader,
        Err(error) => return (history, Some(error)),
    };

    let mut independent = Independent::default();
    let damage = loop {
        match reader.next() {
            Some(Ok(event)) => {
                independent.push(&event);
                history.events.push(event);
            }
            Some(Err(error)) => break Some(error),
            None => break None,
        }
    };

    if independent.is_certain() && !has_keys(&reader) {
        history.events.iter_mut().for_each(extract_key);
    }
    (history, damage)
}

/// Removes the completions from a truncated file: its operations are in any order, so that any result may come from a
/// missing one. Since no call returns, each gets another client.
pub(super) fn keep_calls(events: &mut Vec<Event>) {
    events.retain(|event| event.kind == Kind::Invoke && event.process != Process::Nemesis);
    for (client, event) in (0..).zip(events) {
        event.process = Process::Client(client);
    }
}
