//! One operation of a counterexample in a sentence.

use grudge_checkers::history::{Event, Kind};
use grudge_testbed::console::names::shortened;
use grudge_testbed::system::SecretMask;
use serde_json::Value;

use super::markdown::{code, prose};
use crate::calls::{WitnessCall, brief, has_result};
use crate::plot::seconds;

/// The most characters of a value or an error.
const MAX_CHARS: usize = 200;
/// The same for a screen.
const MAX_BRIEF_CHARS: usize = 70;

/// Puts the operations of one counterexample into words.
pub(super) struct OperationWords<'w> {
    pub calls: &'w [WitnessCall<'w>],
    pub mask: &'w SecretMask,
    /// True if the check has found a read that misses a write.
    pub misses_write: bool,
    pub tells_versions: bool,
    /// True to give more of long values.
    pub is_thorough: bool,
}

impl OperationWords<'_> {
    /// Says who has asked for what, and how that ended.
    pub(super) fn sentences(&self, call: &WitnessCall<'_>) -> String {
        // A client with a session may have sent it to another node than the one that it began with.
        let node = call.completion.and_then(|end| end.node.as_deref()).or(call.first.node.as_deref());
        let node = node.map_or_else(|| "the system".to_owned(), prose);
        format!("Client {} asked {node} {}. {}", call.first.process, self.request(call), self.outcome(call))
    }

    fn request(&self, call: &WitnessCall<'_>) -> String {
        let Event { f, key, value, kind, .. } = call.first;
        let key = key.as_ref().map(|key| format!("key {}", self.text(key)));
        let with_key = |word: &str| key.as_ref().map(|key| format!("{word} {key}")).unwrap_or_default();

        // The value of a completion is a result, and not what was asked for.
        let argument = if *kind == Kind::Ok { &Value::Null } else { value };
        match (f.as_str(), argument) {
            ("read", Value::Null) => format!("to read{}", with_key("")),
            ("read-local", Value::Null) => format!("to read{} from its own copy", with_key("")),
            ("write" | "add", Value::Number(_) | Value::String(_)) => {
                format!("to {f} {}{}", self.value(value), with_key(" to"))
            }
            ("cas", Value::Array(pair)) if pair.len() == 2 => {
                format!("to compare-and-set{} from {} to {}", with_key(""), self.value(&pair[0]), self.value(&pair[1]))
            }
            ("txn", Value::Array(asked)) => {
                let done = call.completion.filter(|end| end.kind == Kind::Ok).and_then(|end| end.value.as_array());
                let steps = done.unwrap_or(asked).iter().map(|step| self.transaction_step(step, done.is_some()));
                format!("to run a transaction: {}", steps.collect::<Vec<_>>().join("; "))
            }
            (_, Value::Null) => format!("for {}{}", self.text(f), with_key(" on")),
            _ => format!("for {} with {}{}", self.text(f), self.value(value), with_key(" on")),
        }
    }

    fn transaction_step(&self, step: &Value, is_done: bool) -> String {
        let Some([verb, key, value]) = step.as_array().map(Vec::as_slice) else { return self.value(step) };
        match verb.as_str() {
            Some("r") if is_done => format!("read key {}, which was {}", self.value(key), self.value(value)),
            Some("r") => format!("read key {}", self.value(key)),
            Some("w") => format!("write {} to key {}", self.value(value), self.value(key)),
            Some("append") => format!("append {} to key {}", self.value(value), self.value(key)),
            _ => self.value(step),
        }
    }

    fn outcome(&self, call: &WitnessCall<'_>) -> String {
        let Some(end) = call.completion else {
            return "No answer came, so it may or may not have taken effect.".to_owned();
        };
        let at = format!("at {:.3} s", seconds(end.time));
        let node = end.node.as_deref().or(call.first.node.as_deref()).map_or_else(|| "It".to_owned(), prose);
        let error = end.error.as_ref().map(|error| format!(" with {}", self.text(error))).unwrap_or_default();
        let version = end.version.filter(|_| self.tells_versions);
        let version = version.map(|version| format!(", with version {version}")).unwrap_or_default();

        match end.kind {
            Kind::Fail => format!("This failed {at}{error}."),
            Kind::Info | Kind::Invoke => format!("This ended {at}{error}, so it may or may not have taken effect."),
            Kind::Ok if end.f == "txn" => format!("It committed {at}."),
            Kind::Ok if has_result(call.first, end) || call.first.kind == Kind::Ok => {
                let remark = if end.value.is_null() { " (no value)".to_owned() } else { self.lacking(call, end) };
                format!("{node} answered {}{remark} {at}{version}.", self.value(&end.value))
            }
            Kind::Ok => format!("{node} acknowledged that {at}{version}."),
        }
    }

    /// Names an element that a list lacks although its addition had been acknowledged. A long list cannot show that.
    fn lacking(&self, read: &WitnessCall<'_>, answer: &Event) -> String {
        let Some(elements) = answer.value.as_array().filter(|_| self.misses_write) else { return String::new() };
        let is_earlier = |add: &&WitnessCall<'_>| {
            !add.first.value.is_null()
                && add.first.kind == Kind::Invoke
                && add.first.key == read.first.key
                && add.completion.is_some_and(|end| end.kind == Kind::Ok && end.index < read.first.index)
        };

        let mut added = self.calls.iter().filter(is_earlier).map(|add| &add.first.value);
        let missing = added.find(|element| !elements.contains(element));
        missing.map(|element| format!(", **without {}**,", self.value(element))).unwrap_or_default()
    }

    fn value(&self, value: &Value) -> String {
        self.text(&brief(value))
    }

    fn text(&self, text: &str) -> String {
        code(&shortened(&self.mask.apply(text), if self.is_thorough { MAX_CHARS } else { MAX_BRIEF_CHARS }))
    }
}
