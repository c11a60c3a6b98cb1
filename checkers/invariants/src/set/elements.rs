//! Elements of one set, with the reads that showed or missed them.

use grudge_checkers_history::{Operation, Outcome};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{LocalReads, is_addition};

/// Position of an event that never happened.
const NEVER: usize = usize::MAX;

/// An element with its addition and the reads that matter.
pub(super) struct AddedElement<'h> {
    pub(super) value: &'h Value,
    /// Its addition; of several, the one acknowledged first or else the first that may have happened.
    pub(super) added: Operation<'h>,
    /// Position of the first invocation that may have added it.
    begun: usize,
    /// Position from which it is known.
    pub(super) known: usize,
    /// Latest read that showed it, by the position of its invocation.
    pub(super) shown: Option<Operation<'h>>,
    /// Read by which it became known, if that was before an acknowledgement.
    pub(super) first_shown: Option<Operation<'h>>,
    /// Latest read that should have shown it and did not.
    pub(super) missed: Option<Operation<'h>>,
    /// Latest read that did not show it, including reads of nodes that may be behind.
    pub(super) behind: Option<Operation<'h>>,
}

/// Latest run of consecutive reads that showed an element, by number; `to` is exclusive.
#[derive(Clone, Copy, Default)]
struct PresenceStreak {
    from: usize,
    to: usize,
}

impl PresenceStreak {
    /// Adds a read that showed it, perhaps more than once.
    fn add(&mut self, read: usize) {
        if self.to < read {
            self.from = read;
        }
        self.to = read + 1;
    }

    /// Returns the latest read that missed it, if it began after this position.
    fn last_absent<'h>(&self, reads: &[Operation<'h>], known: usize) -> Option<Operation<'h>> {
        // If the streak reaches the last read, the last miss is just before the streak; otherwise it is the last read.
        let after = if self.to == reads.len() { self.from } else { reads.len() };
        let read = reads[after.checked_sub(1)?];
        (known < read.call).then_some(read)
    }
}

/// The streaks of an element among the reads that are checked, and among all reads.
#[derive(Clone, Copy, Default)]
struct Streaks {
    judged: PresenceStreak,
    all: PresenceStreak,
}

/// The number of a read among the reads that are checked, if it is one, and among all reads.
#[derive(Clone, Copy)]
struct ReadNumber {
    judged: Option<usize>,
    all: usize,
}

/// Outcome of an element, as in Jepsen's *set-full*.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ElementOutcome {
    /// Known and never missed.
    Ok,
    /// Missed by a read and shown by a later one.
    Stale,
    /// Missed by a read and never shown after it.
    Lost,
    /// Acknowledged, and no read began afterwards.
    NeverRead,
    /// Indeterminate addition, and no read showed it.
    Unknown,
}

impl AddedElement<'_> {
    pub(super) fn outcome(&self) -> ElementOutcome {
        match (&self.missed, &self.shown) {
            (Some(missed), Some(shown)) if missed.call < shown.call => ElementOutcome::Stale,
            (Some(_), _) => ElementOutcome::Lost,
            (None, Some(_)) => ElementOutcome::Ok,
            (None, None) if self.known < NEVER => ElementOutcome::NeverRead,
            (None, None) => ElementOutcome::Unknown,
        }
    }

    /// Tells whether its addition is known from a read only.
    pub(super) fn is_recovered(&self) -> bool {
        self.added.outcome() == Outcome::Info && self.shown.is_some()
    }
}

/// Returns true if a successful read shows an element.
pub(super) fn shows(read: &Operation<'_>, element: &Value) -> bool {
    read.completion.and_then(|completion| completion.value.as_array()).is_some_and(|shown| shown.contains(element))
}

/// An element that a read showed though it had not been added.
pub(super) struct Phantom<'h> {
    pub(super) value: &'h Value,
    pub(super) read: Operation<'h>,
    /// An addition that does not explain it: it failed, or began after the read.
    pub(super) added: Option<Operation<'h>>,
}

/// All elements of one set.
#[derive(Default)]
pub(super) struct SetElements<'h> {
    pub(super) elements: Vec<AddedElement<'h>>,
    pub(super) phantoms: Vec<Phantom<'h>>,
    /// Number of successful reads.
    pub(super) reads: usize,
    /// The successful reads that must not be behind, in the order of their invocations.
    pub(super) judged: Vec<Operation<'h>>,
    /// True if a read shows an element twice.
    pub(super) has_duplicates: bool,
    /// The streaks of each element.
    streaks: Vec<Streaks>,
}

/// Map from elements to values. Most elements are natural numbers, which need no text as key.
struct ElementMap<T> {
    naturals: FxHashMap<u64, T>,
    others: FxHashMap<String, T>,
}

impl<T: Copy> ElementMap<T> {
    fn new() -> Self {
        ElementMap { naturals: FxHashMap::default(), others: FxHashMap::default() }
    }

    fn get(&self, value: &Value) -> Option<T> {
        match value.as_u64() {
            Some(natural) => self.naturals.get(&natural).copied(),
            None => self.others.get(&value.to_string()).copied(),
        }
    }

    /// Returns the existing entry, or inserts the new one.
    fn get_or_insert(&mut self, value: &Value, new: T) -> T {
        match value.as_u64() {
            Some(natural) => *self.naturals.entry(natural).or_insert(new),
            None => *self.others.entry(value.to_string()).or_insert(new),
        }
    }
}

impl<'h> SetElements<'h> {
    /// Collects the elements from one key's operations. The error names the events.
    pub(super) fn new(operations: &[Operation<'h>], local: LocalReads) -> Result<Self, String> {
        let mut set = SetElements::default();
        let mut refused = ElementMap::new();
        let numbers = set.additions(operations, &mut refused)?;
        set.streaks = vec![Streaks::default(); set.elements.len()];

        let mut judged = Vec::new();
        let mut all = Vec::new();
        for operation in operations.iter().filter(|operation| operation.outcome() == Outcome::Ok) {
            let is_judged = match (operation.f(), local) {
                (f, _) if is_addition(f) => continue,
                (_, LocalReads::LikeAllReads) => false,
                ("read", _) | (_, LocalReads::AreJudged) => true,
                (_, LocalReads::MayBeStale) => false,
            };

            let read_number = ReadNumber { judged: is_judged.then_some(judged.len()), all: all.len() };
            set.read(operation, &numbers, &refused, read_number)?;
            if is_judged {
                judged.push(*operation);
            }
            all.push(*operation);
        }

        set.reads = all.len();
        for (element, streaks) in set.elements.iter_mut().zip(&set.streaks) {
            element.missed = streaks.judged.last_absent(&judged, element.known);
            element.behind = streaks.all.last_absent(&all, element.known);
        }

        Ok(SetElements { judged, ..set })
    }

    /// Collects the elements that may have been added, and returns their numbers. Failed additions go to `refused`.
    fn additions(
        &mut self,
        operations: &[Operation<'h>],
        refused: &mut ElementMap<Operation<'h>>,
    ) -> Result<ElementMap<usize>, String> {
        let mut numbers = ElementMap::new();
        for operation in operations {
            match operation.f() {
                f if is_addition(f) => {}
                "read" | "read-local" => continue,
                f => {
                    let events = operation.events();
                    return Err(format!("{events}: a set expected `add`, `read` or `read-local`, found `{f}`"));
                }
            }

            let value = &operation.invoke.value;
            if operation.outcome() == Outcome::Fail {
                refused.get_or_insert(value, *operation);
                continue;
            }

            let acknowledged = operation.ret.filter(|_| operation.outcome() == Outcome::Ok).unwrap_or(NEVER);
            let number = numbers.get_or_insert(value, self.elements.len());
            match self.elements.get_mut(number) {
                None => self.elements.push(AddedElement {
                    value,
                    added: *operation,
                    begun: operation.call,
                    known: acknowledged,
                    shown: None,
                    first_shown: None,
                    missed: None,
                    behind: None,
                }),
                Some(element) if acknowledged < element.known => {
                    element.known = acknowledged;
                    element.added = *operation;
                }
                Some(_) => {}
            }
        }

        Ok(numbers)
    }

    /// Records the elements that a read showed.
    fn read(
        &mut self,
        read: &Operation<'h>,
        numbers: &ElementMap<usize>,
        refused: &ElementMap<Operation<'h>>,
        read_number: ReadNumber,
    ) -> Result<(), String> {
        let Some(completion) = read.completion else { return Ok(()) };
        let Some(ret) = read.ret else { return Ok(()) };

        // In Clojure, `nil` is the empty set.
        if completion.value.is_null() {
            return Ok(());
        }

        let Some(values) = completion.value.as_array() else {
            let events = read.events();
            let found = &completion.value;
            return Err(format!("{events}: a read of a set expected a list of elements, found `{found}`"));
        };

        for value in values {
            // A read can show only an element whose addition began before the read returned.
            let number = numbers.get(value);
            let Some(place) = number.filter(|&number| self.elements[number].begun < ret) else {
                let later = number.map(|number| self.elements[number].added);
                let added = later.or_else(|| refused.get(value));
                self.phantoms.push(Phantom { value, read: *read, added });
                continue;
            };

            // A read that shows an element makes it known, even before its addition is acknowledged.
            let element = &mut self.elements[place];
            if ret < element.known {
                element.known = ret;
                element.first_shown = Some(*read);
            }

            if element.shown.is_none_or(|shown| shown.call < read.call) {
                element.shown = Some(*read);
            }

            let streaks = &mut self.streaks[place];
            self.has_duplicates |= streaks.all.to > read_number.all;
            streaks.all.add(read_number.all);
            if let Some(judged) = read_number.judged {
                streaks.judged.add(judged);
            }
        }

        Ok(())
    }
}
