//! The digest of a run.

use anyhow::Result;
use crc32fast::Hasher;
use grudge_checkers::history::{Event, History};
use grudge_testbed::nemesis::Schedule;

/// Hashes the contents of a history and a schedule. Hashing the text of their files would take longer than the run.
pub(super) fn of(history: &History, schedule: &Schedule) -> Result<u32> {
    let mut hasher = Hasher::new();
    let mut bytes = Vec::new();
    for event in &history.events {
        encode(event, &mut bytes)?;
        hasher.update(&bytes);
    }

    hasher.update(schedule.to_compact_toml()?.as_bytes());
    Ok(hasher.finalize())
}

/// Encodes an event as bytes, which are unique to it.
fn encode(event: &Event, bytes: &mut Vec<u8>) -> Result<()> {
    bytes.clear();
    bytes.extend(event.time.to_be_bytes());
    bytes.extend(event.process.to_string().as_bytes());

    let words = [Some(event.kind.name()), Some(event.f.as_str())];
    let marks = [event.key.as_deref(), event.node.as_deref(), event.error.as_deref()];
    for word in words.into_iter().chain(marks) {
        // No word contains a zero byte, so this prefix separates words, and tells an absent one from an empty one.
        bytes.extend(word.map_or([0, 0], |_| [0, 1]));
        bytes.extend(word.unwrap_or_default().as_bytes());
    }

    bytes.push(0);
    match event.version {
        None => bytes.extend([0_u8; 9]),
        Some(version) => {
            bytes.push(1);
            bytes.extend(version.to_be_bytes());
        }
    }

    serde_json::to_writer(bytes, &event.value)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::{Kind, Process};
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_part_of_an_event_changes_the_digest() {
        let event = Event {
            index: 0,
            time: 7,
            process: Process::Client(3),
            kind: Kind::Ok,
            f: "read".to_owned(),
            key: None,
            value: Value::Null,
            node: Some("n1".to_owned()),
            error: None,
            version: None,
            extra: Vec::new(),
        };

        let events = [
            event.clone(),
            Event { time: 8, ..event.clone() },
            Event { process: Process::Nemesis, ..event.clone() },
            Event { kind: Kind::Fail, ..event.clone() },
            Event { f: "reads".to_owned(), ..event.clone() },
            Event { key: Some(String::new()), ..event.clone() },
            Event { key: Some("n1".to_owned()), node: None, ..event.clone() },
            Event { value: json!(0), ..event.clone() },
            Event { error: Some("timeout".to_owned()), ..event.clone() },
            Event { version: Some(0), ..event },
        ];

        let digests = events
            .map(|event| of(&History { events: vec![event] }, &Schedule::default()).expect("an event is expressible"));
        for (i, digest) in digests.iter().enumerate() {
            assert!(!digests[..i].contains(digest), "event {i} has the digest of another");
        }
    }
}
