//! The other ways in which people write the steps of a script.

use std::fmt;

use grudge_cluster::fault::{Fault, FaultKind};
use grudge_linux::disk::FileCall;
use jiff::SignedDuration;
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{self, Error as _, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::FaultSelector;
use super::fault_set::any_parameters;

/// Reads a fault as its table, or as `--faults` names it. The parameters that a name leaves open are always the same.
pub(super) fn fault<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Fault, D::Error> {
    deserializer.deserialize_any(NameOrTable)
}

struct NameOrTable;

impl<'de> Visitor<'de> for NameOrTable {
    type Value = Fault;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"one fault, such as "kill:leader" or { kill = "leader" }"#)
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Fault, E> {
        named(name).map_err(E::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut table: A) -> Result<Fault, A::Error> {
        let fault = Fault::deserialize(MapAccessDeserializer::new(&mut table))?;

        match table.next_key::<IgnoredAny>()? {
            None => Ok(fault),
            Some(_) => Err(A::Error::custom("a step has one fault, and its other keys stand beside `fault`")),
        }
    }
}

fn named(name: &str) -> Result<Fault, String> {
    if name.split(',').skip(1).any(|part| FaultKind::named(part.split(':').next().unwrap_or_default().trim()).is_some())
    {
        return Err("a step has one fault; give each its own [[script]]".to_owned());
    }

    // Only a script has a trigger, whose node is `here`.
    let at_trigger = name.strip_suffix(":here").and_then(FaultKind::named);
    if let Some(fault) = at_trigger.and_then(|kind| kind.at_trigger(&mut any_parameters())) {
        return Ok(fault);
    }

    match name.parse()? {
        FaultSelector::On(fault) => Ok(fault),
        FaultSelector::Any(kind) => {
            let example = FaultSelector::On(kind.on_leader(&mut any_parameters()));
            Err(format!(
                "a step must say which nodes `{kind}` hits, as in \"{example}\"; `grudge list faults` has all forms"
            ))
        }
        FaultSelector::AtFailpoint(kind, _) | FaultSelector::AtCall(kind, _) => {
            Err(format!("in a script, the moment of a fault is its `when`, and the node of that is \"{kind}:here\""))
        }
    }
}

/// Reads the call of `after`, which is easily taken for a delay.
pub(super) fn call_before_step<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<FileCall>, D::Error> {
    let Some(word) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };

    if word.parse::<SignedDuration>().is_ok() {
        return Err(D::Error::custom(format!(
            "`after` names a file operation; for a time of the run write `at = \"{word}\"`, and for a delay after the \
             step before, `previous = \"{word}\"`"
        )));
    }
    FileCall::deserialize(StrDeserializer::new(&word)).map(Some)
}
