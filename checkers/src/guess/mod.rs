//! Infers the checker for a history from the names and values of its operations.
//!
//! The guess may change while the history is read: `read` and `write` are those of a register until a `cas` comes. So
//! [`judge`] begins with the checker that fits the first events, and begins again where a later event does not fit.

mod lock_numbers;

use std::collections::BTreeSet;
use std::io::{self, Read};

use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_history::assumed::{Assumed, Choice};
use grudge_checkers_history::{Event, Kind, Process, ReadError, Recording, rules};
use grudge_checkers_linearizability::model::{Named, Parameters};
use serde_json::Value;

use self::lock_numbers::{LockNumbers, NumberMeaning};
use crate::checker::Checker;
use crate::gate::{Judged, Pass, Refusal};

/// The names and value hints of the clients' operations so far, and the checker that fits them.
#[derive(Clone, Debug, Default)]
pub struct Guess {
    names: BTreeSet<String>,
    hints: BTreeSet<ValueHint>,
    additions: Additions,
    lock_numbers: LockNumbers,
    /// True if the order of the events is no order in time.
    lacks_times: bool,
    checker: Option<Checker>,
}

/// A property of a value that says more about the checker than the operation's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ValueHint {
    /// A step `["append", key, element]` of a transaction.
    Append,
    /// Another step of one, `["r", key, value]` or `["w", key, value]`.
    Step,
    /// A step `["send", key, message]` or `["poll"]`.
    Message,
    /// A lock was granted with a number, which may be a token.
    Token,
    /// A lock was granted with more than a token, as other systems' fenced locks are.
    Grant,
    /// A lock was requested as a numbered hold.
    Hold,
    /// A register was to hold a list or a map.
    Written(Compound),
    /// A read returned one.
    Read(Compound),
    /// An inserted value has no priority by which it could be polled.
    Unordered,
    /// An inserted value is a row of one of two tables.
    Row,
    /// A read returned two lists.
    TwoLists,
    /// A read counts because it is the last one.
    Final,
    /// A read returned a number.
    Number,
    /// A `get` or `put` has a value that is no text.
    NoText,
}

/// A kind of value that a register seldom holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Compound {
    List,
    Map,
}

impl Compound {
    fn of(value: &Value) -> Option<Compound> {
        match value {
            Value::Array(_) => Some(Compound::List),
            Value::Object(_) => Some(Compound::Map),
            _ => None,
        }
    }
}

/// The most names that are remembered. No checker that goes by names knows as many.
const MAX_NAMES: usize = 20;

/// The largest number of additions that are remembered.
const MAX_ADDITIONS: usize = 1000;

/// Distinguishes elements of a set from increments of a counter, where numbers are added and a read returns one number.
#[derive(Clone, Debug, Default)]
struct Additions {
    /// The added numbers, as long as all differ and reads have returned only these.
    elements: BTreeSet<u64>,
    is_clear: bool,
}

impl Additions {
    /// Takes an event; true if that changes [`Additions::are_unclear`].
    fn push(&mut self, event: &Event) -> bool {
        if self.is_clear {
            return false;
        }

        let were_unclear = self.are_unclear();

        // A number that is added twice, or a read of one that was never added, points to a counter. A read of something
        // other than a number ends the doubt, too.
        self.is_clear = match (event.f.as_str(), event.kind, event.value.as_u64()) {
            ("add", Kind::Invoke, Some(number)) if self.elements.len() < MAX_ADDITIONS => !self.elements.insert(number),
            ("read", Kind::Ok, Some(number)) => !self.are_unclear() || !self.elements.contains(&number),
            ("read", Kind::Ok, None) => true,
            _ => return false,
        };

        if self.is_clear {
            self.elements.clear();
        }
        were_unclear != self.are_unclear()
    }

    /// Returns true if they may be either.
    fn are_unclear(&self) -> bool {
        self.elements.len() > 1
    }
}

/// Sets of names, each with the checker for operations that have only these names. Value hints may select another one.
const BY_NAMES: &[(&[&str], &str)] = &[
    (&["read", "write"], "register"),
    (&["read", "write", "cas"], "cas-register"),
    (&["acquire", "release"], "mutex"),
    (&["acquire", "prove", "release"], "fenced-mutex"),
    (&["acquire-read", "release-read", "acquire-write", "release-write"], "read-write-lock"),
    (&["add", "read", "read-local"], "set"),
    (&["broadcast", "read"], "eventual-set"),
    (&["add", "remove", "contains"], "lin-set"),
    (&["enqueue", "dequeue"], "queue"),
    (&["enqueue", "dequeue", "drain"], "total-queue"),
    (&["push", "pop"], "stack"),
    (&["insert", "poll"], "priority-queue"),
    (&["get", "put", "append"], "kv"),
    (&["get", "put", "delete", "read", "write"], "register"),
    (&["get", "put", "delete", "read", "write", "cas"], "cas-register"),
    (&["generate"], "ids"),
    (&["increment", "decrement", "add", "read"], "counter"),
    (&["grant", "renew", "check", "revoke"], "lease"),
    (&["read", "write", "hop"], "session"),
    (&["read", "write", "read-init"], "causal-register"),
    (&["read", "transfer"], "bank"),
    (&["audit", "read", "transfer"], "atomic-commit"),
    (&["txn"], "rw-register"),
    (&["send", "poll", "txn", "assign", "subscribe", "crash", "debug-topic-partitions"], "kafka"),
    (&["raise", "lower", "wait"], "barrier"),
    (&["enter", "leave"], "double-barrier"),
    (&["publish", "cached", "compare"], "config"),
    (&["register", "prove", "deregister", "crash", "lookup", "view", "route"], "registry"),
    (&["write", "watch", "compact"], "watch"),
    (grudge_checkers_invariants::etcd::Request::NAMES, "etcd-api"),
    (&["create", "add-child", "remove-child", "touch", "exists"], "sweep"),
    (&["write", "count-events"], "persistent-watch"),
    (grudge_checkers_invariants::recipes::znodes::OPERATIONS, "zookeeper-api"),
];

impl Guess {
    /// Takes the next event; true if the guess is another now.
    pub fn push(&mut self, event: &Event) -> bool {
        if event.process == Process::Nemesis {
            return false;
        }

        if self.names.is_empty() {
            self.lacks_times = rules::are_declared(rules::SESSIONS, event);
        }

        let is_new_name = !self.names.contains(&event.f);
        if is_new_name && event.f.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return self.push(&Event { f: event.f.to_ascii_lowercase(), ..event.clone() });
        }
        if is_new_name && self.names.len() < MAX_NAMES {
            self.names.insert(event.f.clone());
        }

        let mut is_new_hint = value_hint(event).is_some_and(|hint| self.hints.insert(hint));
        is_new_hint |= compound_hint(event).is_some_and(|hint| self.hints.insert(hint));
        is_new_hint |= event.is_final() && self.hints.insert(ValueHint::Final);

        let is_clearer = self.additions.push(event) | self.lock_numbers.push(event);

        // Most events show nothing new, and then the guess stays.
        if !is_new_name && !is_new_hint && !is_clearer {
            return false;
        }

        let inferred = match self.infer().and_then(|name| name.parse().ok()) {
            Some(Checker::Transactions(promise)) if self.lacks_times => {
                Some(Checker::Transactions(promise.without_times()))
            }
            inferred => inferred,
        };
        std::mem::replace(&mut self.checker, inferred) != inferred
    }

    /// Returns the checker that fits all operations so far, if there is one.
    #[must_use]
    pub fn checker(&self) -> Option<Checker> {
        self.checker
    }

    /// Returns true if a guess of this checker depends on whether the numbers of a lock are fencing tokens.
    pub(crate) fn may_have_tokens(checker: Checker) -> bool {
        matches!(checker, Checker::Linearizable(Named::Mutex | Named::FencedMutex))
    }

    /// Returns what it has assumed, if the operations fit several checkers.
    pub(crate) fn assumed(&self) -> Option<Assumed> {
        let [plain, fenced] = [Named::Mutex, Named::FencedMutex].map(Checker::Linearizable);
        let fits_both = self.checker.is_some_and(Guess::may_have_tokens)
            && self.names.iter().all(|name| plain.profile().checks(name));
        if !fits_both || !self.hints.contains(&ValueHint::Token) {
            return None;
        }

        let are_tokens = "`acquire` returns fencing tokens";
        Some(match self.lock_numbers.meaning() {
            NumberMeaning::Tokens => Assumed::unless(are_tokens, Choice::Model(plain.name())),
            NumberMeaning::Open => {
                Assumed::in_doubt(are_tokens, Choice::Model(fenced.name()), vec![Choice::Model(plain.name())])
            }
            NumberMeaning::NoTokens | NumberMeaning::Flags => Assumed::unless(
                "the numbers that `acquire` returns are no fencing tokens",
                Choice::Model(fenced.name()),
            ),
        })
    }

    /// Returns the names of the operations so far.
    pub(crate) fn names(&self) -> Vec<String> {
        self.names.iter().cloned().collect()
    }

    fn infer(&self) -> Option<&'static str> {
        let shows = |hint| self.hints.contains(&hint);

        // These values identify a checker whatever the operations are called.
        if shows(ValueHint::Append) {
            return Some("list-append");
        }
        if shows(ValueHint::Hold) {
            return Some("holds");
        }
        if shows(ValueHint::Message) {
            return Some("kafka");
        }
        if shows(ValueHint::Step) {
            return Some("rw-register");
        }

        let is_read_only = |compound| shows(ValueHint::Read(compound)) && !shows(ValueHint::Written(compound));
        let fits = |names: &[&str]| self.names.iter().all(|name| names.contains(&name.as_str()));
        match BY_NAMES.iter().find(|(names, _)| fits(names))?.1 {
            "register" if shows(ValueHint::TwoLists) => Some("pairs"),
            // Balances of accounts, or a list of all writes: no register.
            "register" | "cas-register" if [Compound::List, Compound::Map].into_iter().any(is_read_only) => None,
            "kv" if shows(ValueHint::NoText) && !self.names.contains("append") => Some("register"),
            "counter" if shows(ValueHint::Read(Compound::Map)) => Some("monotonic"),
            "mutex" if shows(ValueHint::Grant) => None,
            "priority-queue" if shows(ValueHint::Unordered) => None,
            "priority-queue" if shows(ValueHint::Row) => Some("adya-g2"),
            "mutex" if shows(ValueHint::Token) => match self.lock_numbers.meaning() {
                NumberMeaning::Tokens | NumberMeaning::Open => Some("fenced-mutex"),
                NumberMeaning::NoTokens => Some("mutex"),
                NumberMeaning::Flags => None,
            },
            // Either the last element or the sum of all: the user has to choose.
            "set" if shows(ValueHint::Number) && self.additions.are_unclear() => None,
            "set" | "counter" if shows(ValueHint::Number) && shows(ValueHint::Final) => Some("pn-counter"),
            "set" if shows(ValueHint::Number) => Some("counter"),
            "set" if shows(ValueHint::Final) => Some("eventual-set"),
            name => Some(name),
        }
    }
}

fn value_hint(event: &Event) -> Option<ValueHint> {
    match &event.value {
        Value::Array(items) => transaction_hint(items).or_else(|| {
            let are_two_lists = items.len() == 2 && items.iter().all(Value::is_array);
            (are_two_lists && answers(event, "read")).then_some(ValueHint::TwoLists)
        }),
        Value::Null => None,
        Value::Number(_) if answers(event, "read") => Some(ValueHint::Number),
        Value::Number(_) => answers(event, "acquire").then_some(ValueHint::Token),
        Value::Object(request) if event.f == "acquire" && request.contains_key("hold") => Some(ValueHint::Hold),
        Value::Object(_) => answers(event, "acquire").then_some(ValueHint::Grant),
        _ => None,
    }
}

/// Returns the hint in a value of a register or a priority queue.
fn compound_hint(event: &Event) -> Option<ValueHint> {
    match (event.f.as_str(), event.kind) {
        ("read", Kind::Ok) => Compound::of(&event.value).map(ValueHint::Read),
        ("write", _) => Compound::of(&event.value).map(ValueHint::Written),
        ("cas", _) => event.value.as_array()?.iter().find_map(Compound::of).map(ValueHint::Written),
        ("put", Kind::Ok) if event.value.is_boolean() => None,
        ("get" | "put", _) => (!event.value.is_null() && !event.value.is_string()).then_some(ValueHint::NoText),
        ("insert", Kind::Invoke) if event.value.is_number() => None,
        ("insert", Kind::Invoke) => Some(if is_row(&event.value) { ValueHint::Row } else { ValueHint::Unordered }),
        _ => None,
    }
}

/// Returns true for `[row, null]` or `[null, row]`.
fn is_row(value: &Value) -> bool {
    matches!(value.as_array().map(Vec::as_slice), Some([Value::Null, row] | [row, Value::Null]) if row.is_number())
}

/// Returns the hint in the steps of a transaction. One that only reads fits both kinds.
fn transaction_hint(items: &[Value]) -> Option<ValueHint> {
    let is_message = |step: &Value| matches!(step[0].as_str(), Some("send" | "poll"));
    if items.first().is_some_and(is_message) {
        return Some(ValueHint::Message);
    }

    let steps = items.iter().filter_map(Value::as_array).filter(|step| step.len() == 3);
    let names = || steps.clone().filter_map(|step| step[0].as_str());
    if names().any(|name| name == "append") {
        return Some(ValueHint::Append);
    }

    names().any(|name| matches!(name, "r" | "w" | "read" | "write")).then_some(ValueHint::Step)
}

fn answers(event: &Event, f: &str) -> bool {
    event.kind == Kind::Ok && event.f == f
}

/// A judgement, with the checker that was inferred.
#[derive(Clone, Debug, PartialEq)]
pub struct Guessed {
    /// The inferred checker.
    pub checker: Checker,
    /// Its judgement.
    pub judgement: Judgement,
}

/// Checks a file with the checker that fits its operations. None if no checker does.
///
/// # Errors
/// The read error, if no checker could be inferred before it.
pub fn judge<R: Read, F: Fn() -> io::Result<R>>(
    recording: &Recording<F>,
    parameters: &Parameters,
    limits: &Limits,
) -> Result<Option<Guessed>, ReadError> {
    match Pass::guessed(recording, &parameters.into(), limits).map(Pass::in_order_of_time) {
        Ok(Judged { criterion, judgement, .. }) => {
            Ok(criterion.checker().map(|checker| Guessed { checker, judgement }))
        }
        Err(Refusal::Unreadable(damage)) => Err(damage),
        Err(_) => Ok(None),
    }
}
