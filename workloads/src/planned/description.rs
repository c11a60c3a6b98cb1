//! The answer to the request `plan`.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::Session;
use super::checks::CheckDescription;
use super::generators::{Drawn, Scripted, Source};
use crate::client::DEFAULT_READS;
use crate::operation::{Declaration, Declarations, Invocation, intern};
use crate::plan::{Gen, Objects};

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct PlanDescription {
    pub main: GenDescription,
    pub last: Option<GenDescription>,
    #[serde(default)]
    pub checks: Vec<CheckDescription>,
    pub integrity: Option<Objects>,
    #[serde(default)]
    pub passed_over: Vec<String>,
    /// The operations that change nothing.
    reads: Option<Vec<String>>,
    /// The operations that a client can complete without its node.
    #[serde(default)]
    local: Vec<String>,
}

impl PlanDescription {
    /// Returns what its operations do. The reads of its models count, too.
    pub(super) fn declarations(&self) -> Declarations {
        let mut reads: Vec<&str> = match &self.reads {
            Some(listed) => listed.iter().map(String::as_str).collect(),
            None => DEFAULT_READS.to_vec(),
        };
        reads.extend(self.checks.iter().flat_map(CheckDescription::reads).map(String::as_str));

        let declare = |name: &str| match reads.contains(&name) {
            true => Declaration::reads(intern(name)),
            false => Declaration::reads_and_writes(intern(name)),
        };
        let local = self.local.iter().map(|name| declare(name).local());
        local.chain(reads.iter().map(|name| declare(name))).collect()
    }
}

/// A [`Gen`]. Times are milliseconds, and a source is the planner's number for a piece of its code.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum GenDescription {
    Draw(u64),
    Script(u64),
    Sequence(Vec<OperationDescription>),
    Repeat(OperationDescription),
    Sleep(u32),
    Mix(Vec<(u32, GenDescription)>),
    Phases(Vec<GenDescription>),
    Limit(usize, Box<GenDescription>),
    TimeLimit(u32, Box<GenDescription>),
    Stagger(u32, Box<GenDescription>),
    EachKey(usize, Box<GenDescription>),
    EachUsedKey(Box<GenDescription>),
    #[serde(alias = "each-worker")]
    EachClient(Box<GenDescription>),
    UntilOk(Box<GenDescription>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OperationDescription {
    f: String,
    key: Option<String>,
    #[serde(default)]
    value: Value,
}

impl From<OperationDescription> for Invocation {
    fn from(OperationDescription { f, key, value }: OperationDescription) -> Invocation {
        Invocation { f: intern(&f), key, value }
    }
}

impl GenDescription {
    pub(super) fn build(self, session: &Arc<Session>) -> Gen {
        let time = |milliseconds: u32| Duration::from_millis(milliseconds.into());
        let source = |number| Source { session: Arc::clone(session), number };

        match self {
            GenDescription::Draw(number) => Drawn::generator(source(number)),
            GenDescription::Script(number) => Scripted::generator(source(number)),
            GenDescription::Sequence(operations) => Gen::sequence(operations.into_iter().map(Invocation::from)),
            GenDescription::Repeat(operation) => Gen::repeat(operation.into()),
            GenDescription::Sleep(length) => Gen::sleep(time(length)),

            GenDescription::Mix(parts) => {
                Gen::weighted(parts.into_iter().map(|(weight, part)| (weight, part.build(session))))
            }
            GenDescription::Phases(phases) => Gen::phases(phases.into_iter().map(|phase| phase.build(session))),

            GenDescription::Limit(count, inner) => inner.build(session).limit(count),
            GenDescription::TimeLimit(length, inner) => inner.build(session).time_limit(time(length)),
            GenDescription::Stagger(mean, inner) => inner.build(session).stagger(time(mean.max(1))),
            GenDescription::EachKey(open, inner) => inner.build(session).each_key(open),
            GenDescription::EachUsedKey(inner) => inner.build(session).each_used_key(),
            GenDescription::EachClient(inner) => inner.build(session).each_client(),
            GenDescription::UntilOk(inner) => inner.build(session).until_ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_generator_for_each_client_has_two_names() {
        for name in ["each-client", "each-worker"] {
            let description = serde_json::from_value(json!({ name: { "repeat": { "f": "take" } } }));
            assert!(matches!(description, Ok(GenDescription::EachClient(_))), "{name}");
        }
    }
}
