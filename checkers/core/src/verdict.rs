//! Verdicts of checkers.

use std::fmt;

use grudge_checkers_history::{Event, Operation, Process, by_number};
use serde::{Deserialize, Serialize};

use crate::mentions::{self, Mention};

/// The result of a check, ordered from best to worst: of several, the worst wins.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "lowercase")]
pub enum Verdict {
    /// The history has the property.
    Valid,
    /// The check could not decide.
    Unknown {
        /// The reason, as one sentence.
        reason: String,
    },
    /// The history violates the property.
    Invalid {
        /// The counterexample.
        witness: Witness,
    },
}

/// A counterexample: a small part of a history that contradicts itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Witness {
    /// The object concerned, if the history was split by key.
    pub key: Option<String>,
    /// The reason that these events contradict each other, in words.
    pub reason: String,
    /// The events, in the history's order: few enough to be read.
    pub events: Vec<Event>,
}

impl Witness {
    /// Collects the events of these operations, in the history's order, each once.
    #[must_use]
    pub fn of<'h>(key: Option<&str>, reason: String, operations: impl IntoIterator<Item = Operation<'h>>) -> Witness {
        let mut events = Vec::new();
        for operation in operations {
            events.push(operation.invoke);
            events.extend(operation.completion);
        }

        Witness::of_events(key, reason, events)
    }

    /// Returns the reason with the names that the file has given to clients, in place of the numbers of their processes.
    #[must_use]
    pub fn reason_with_names(&self) -> String {
        mentions::replace(&self.reason, |mention| {
            let Mention::Process(number) = mention else { return None };
            let mut events = self.events.iter().filter(|event| event.process == Process::Client(number));
            events.find_map(Event::client_name).map(str::to_owned)
        })
    }

    /// Copies these events, in the history's order, each once.
    #[doc(hidden)]
    pub fn of_events(key: Option<&str>, reason: String, mut events: Vec<&Event>) -> Witness {
        by_number::sort(&mut events, |event| event.index);
        events.dedup_by_key(|event| event.index);
        Witness { key: key.map(str::to_owned), reason, events: events.into_iter().cloned().collect() }
    }
}

impl Verdict {
    /// Returns the worse of two: invalid beats unknown beats valid; of two equals the first stays.
    #[must_use]
    pub fn worst(self, other: Verdict) -> Verdict {
        if other.rank() > self.rank() { other } else { self }
    }

    /// Returns `valid`, `unknown` or `invalid`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Verdict::Valid => "valid",
            Verdict::Unknown { .. } => "unknown",
            Verdict::Invalid { .. } => "invalid",
        }
    }

    /// Returns the reason that it is not valid, in words; none if it is.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match self {
            Verdict::Valid => None,
            Verdict::Unknown { reason } => Some(reason),
            Verdict::Invalid { witness } => Some(&witness.reason),
        }
    }

    /// Rewords its reason as [`mentions::as_clients`] does.
    #[doc(hidden)]
    pub fn speak_of_clients(&mut self) {
        match self {
            Verdict::Valid => {}
            Verdict::Unknown { reason } | Verdict::Invalid { witness: Witness { reason, .. } } => {
                *reason = mentions::as_clients(reason);
            }
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Verdict::Valid => 0,
            Verdict::Unknown { .. } => 1,
            Verdict::Invalid { .. } => 2,
        }
    }
}

/// The verdict's name; the reason and the counterexample below it.
impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Valid => f.write_str(self.name()),
            Verdict::Unknown { reason } => write!(f, "{}: {reason}", self.name()),
            Verdict::Invalid { witness } => write!(f, "{}: {witness}", self.name()),
        }
    }
}

/// The reason, and one line for each event.
impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(key) = &self.key {
            write!(f, "of key `{key}`, ")?;
        }

        f.write_str(&self.reason)?;
        for event in &self.events {
            let Event { index, process, kind, f: name, value, .. } = event;
            write!(f, "\n{index:>8}  {process:<4} {kind:<6} {name:<8} {value}")?;

            if let Some(node) = &event.node {
                write!(f, "  at {node}")?;
            }

            if let Some(error) = &event.error {
                write!(f, "  ({error})")?;
            }
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unknown(reason: &str) -> Verdict {
        Verdict::Unknown { reason: reason.to_owned() }
    }

    fn invalid(reason: &str) -> Verdict {
        Verdict::Invalid { witness: Witness { key: None, reason: reason.to_owned(), events: Vec::new() } }
    }

    #[test]
    fn worst_prefers_the_first_of_equal_verdicts() {
        for (one, other, worst) in [
            (Verdict::Valid, unknown("a"), unknown("a")),
            (unknown("a"), Verdict::Valid, unknown("a")),
            (invalid("a"), unknown("b"), invalid("a")),
            (unknown("a"), invalid("b"), invalid("b")),
            (unknown("a"), unknown("b"), unknown("a")),
            (invalid("a"), invalid("b"), invalid("a")),
        ] {
            assert_eq!(one.worst(other), worst);
        }
    }

    #[test]
    fn verdicts_round_trip_through_json() {
        let file = "process,type,f,value,colour\nnemesis,info,start-pause,\"[1]\",red\n3,invoke,read,,\n";
        let (history, _) = grudge_checkers_history::csv::read(file.as_bytes());
        let witness = Witness { key: Some("x".to_owned()), reason: "because".to_owned(), events: history.events };
        for verdict in [Verdict::Valid, unknown("a"), Verdict::Invalid { witness }] {
            let json = serde_json::to_string(&verdict).expect("a verdict is JSON");
            assert!(json.contains(&format!("\"verdict\":\"{}\"", verdict.name())), "{json}");
            assert_eq!(serde_json::from_str::<Verdict>(&json).expect("it comes back"), verdict);
        }
    }
}
