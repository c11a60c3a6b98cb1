//! Locks that are still held at the end of a run, while others wait for them.

use std::collections::BTreeMap;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_workloads::operation::TAKEN;

use crate::runner::failed_call::FailedCall;

/// A lock that was acquired and not released, according to the history.
struct HeldLock<'h> {
    acquired: &'h Event,
    /// The last attempt to release it, without an answer.
    released: Option<&'h Event>,
}

/// Returns true if a call has not got its lock, since another client holds that.
pub(super) fn is_kept_out(call: &FailedCall) -> bool {
    call.error == TAKEN
}

/// Describes the lock that has been held for the longest time, if any is still held.
pub(super) fn first(history: &History) -> Option<String> {
    let mut held: BTreeMap<Option<&str>, HeldLock<'_>> = BTreeMap::new();
    for event in history.events.iter().filter(|event| event.process != Process::Nemesis) {
        let key = event.key.as_deref();
        match (event.f.as_str(), event.kind) {
            ("acquire", Kind::Ok) => {
                held.insert(key, HeldLock { acquired: event, released: None });
            }
            ("release", Kind::Ok) => {
                held.remove(&key);
            }
            ("release", Kind::Info) => {
                // The release may not have taken effect, so the lock still counts as held.
                let own = held.get_mut(&key).filter(|held| held.acquired.process == event.process);
                if let Some(lock) = own {
                    lock.released = Some(event);
                }
            }
            _ => {}
        }
    }

    let (key, HeldLock { acquired, released }) = held.into_iter().min_by_key(|(_, held)| held.acquired.index)?;
    let lock = key.map_or_else(|| "the lock".to_owned(), |key| format!("lock {key}"));
    let since = format!("{lock} is held since {} acquired it at event {}", name(acquired), acquired.index);
    Some(match released {
        Some(event) => format!("{since}; its release got no answer (event {})", event.index),
        None => format!("{since}, and was not released"),
    })
}

fn name(event: &Event) -> String {
    match event.process {
        Process::Client(number) => format!("client {number}"),
        Process::Nemesis => "the nemesis".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_holder_and_its_lost_release_are_named() {
        let event = |(index, (process, f, kind)): (u64, (u64, &str, Kind))| Event {
            index,
            process: Process::Client(process),
            kind,
            f: f.to_owned(),
            key: Some("0".to_owned()),
            ..Event::empty()
        };

        let rows =
            [(0, "acquire", Kind::Ok), (0, "release", Kind::Ok), (1, "acquire", Kind::Ok), (1, "release", Kind::Info)];
        let history =
            |rows: &[(u64, &str, Kind)]| History { events: (0..).zip(rows.iter().copied()).map(event).collect() };
        assert_eq!(first(&history(&rows[..2])), None);

        let description = first(&history(&rows)).expect("client 1 holds it");
        assert_eq!(
            description,
            "lock 0 is held since client 1 acquired it at event 2; its release got no answer (event 3)"
        );
    }
}
