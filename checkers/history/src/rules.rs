//! Rules for a whole history, in extra fields of its first event.

use super::Event;

/// The name of the field in [`Event::extra`].
pub(super) const NAME: &str = "rules";

/// The rules of a history that was converted from one of Jepsen's.
pub(super) const JEPSEN: &str = "jepsen";

/// The rules of a history without times: the events of each client are in their order, and those of different clients
/// have none.
#[doc(hidden)]
pub const SESSIONS: &str = "sessions";

/// The rules of a history that was converted from a log: the times of its events count, and not their order.
pub(super) const INTERVALS: &str = "intervals";

/// The rules of a log whose mapping has said that its clients do, or do not, wait for each answer.
pub(super) const SEQUENTIAL_CLIENTS: &str = "sequential-clients";
pub(super) const CONCURRENT_CLIENTS: &str = "concurrent-clients";

/// The rules of a log that lacks the values of some writes.
pub(super) const UNLOGGED_WRITES: &str = "unlogged-writes";

/// The name of the field with the resolution of all times, in nanoseconds.
pub(super) const RESOLUTION: &str = "time-resolution";

/// Returns true if the first event of a history names these rules.
#[doc(hidden)]
pub fn are_declared(rules: &str, first: &Event) -> bool {
    are_among(rules, &first.extra)
}

/// Returns true if these fields name the rules. There may be several, with spaces between them.
pub(super) fn are_among(rules: &str, fields: &[(String, String)]) -> bool {
    fields.iter().any(|(name, text)| name == NAME && text.split(' ').any(|word| word == rules))
}

/// Adds the rules to the first event of a history, unless it has some.
pub(super) fn declare(rules: &str, first: &mut Event) {
    if !first.extra.iter().any(|(name, _)| name == NAME) {
        add(rules, first);
    }
}

/// Adds the rules to those that the first event of a history has.
pub(super) fn add(rules: &str, first: &mut Event) {
    if are_declared(rules, first) {
        return;
    }

    match first.extra.iter_mut().find(|(name, _)| name == NAME) {
        Some((_, text)) => *text = format!("{text} {rules}"),
        None => first.extra.push((NAME.to_owned(), rules.to_owned())),
    }
}

/// The name of the field with the parts of the original history that its events do not contain.
const UNCHECKED: &str = "left-out";

/// Adds a sentence about the parts that the events do not contain to the first event of a history.
pub(super) fn declare_unchecked(reason: &str, first: &mut Event) {
    first.extra.push((UNCHECKED.to_owned(), reason.to_owned()));
}

/// Returns the sentence about unchecked parts, if the first event of a history has one.
#[doc(hidden)]
pub fn unchecked(first: &Event) -> Option<&str> {
    let reason = first.extra.iter().find(|(name, _)| name == UNCHECKED).map(|(_, reason)| reason.as_str());
    reason.filter(|reason| !reason.is_empty())
}

/// Returns the fields of a first event that are about the whole history.
pub(super) fn declarations(first: &Event) -> impl Iterator<Item = &(String, String)> {
    first.extra.iter().filter(|(name, _)| is_declaration(name))
}

/// Returns true if a field of this name is about the whole history.
pub(super) fn is_declaration(name: &str) -> bool {
    [NAME, UNCHECKED, RESOLUTION].contains(&name)
}
