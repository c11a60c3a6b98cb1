//! The times in which clients believe to hold a lock.

use std::collections::BTreeMap;

use grudge_checkers_core::profile::SpanEnd;
use grudge_checkers_history::{Event, Kind, Operation, Outcome, Process, by_number};
use rustc_hash::{FxHashMap, FxHashSet};

/// The position of an event that does not happen.
const NEVER: usize = usize::MAX;

/// The time from an acquisition to the end of its caller's belief to hold the lock.
pub(super) struct Ownership<'h> {
    /// The acquisition, or the first success after one that got no answer.
    pub(super) acquisition: Operation<'h>,
    pub(super) token: Option<i64>,
    /// Proofs, work and the release, in their order.
    uses: Vec<Operation<'h>>,
    /// The refusals after which its client has not used the lock, by their positions.
    refusals: BTreeMap<usize, Operation<'h>>,
    /// The position at which its client gave up a call, unless a later one has succeeded.
    timed_out: usize,
    /// The position at which its client gave it up for good.
    given_up: usize,
    /// The position up to which its client has used it with success.
    used_until: usize,
}

impl<'h> Ownership<'h> {
    fn new(acquisition: Operation<'h>) -> Ownership<'h> {
        let token = acquisition.completion.and_then(|completion| completion.value.as_i64());
        Ownership {
            acquisition,
            token,
            uses: Vec::new(),
            refusals: BTreeMap::new(),
            timed_out: NEVER,
            given_up: NEVER,
            used_until: 0,
        }
    }

    pub(super) fn begin(&self) -> usize {
        self.acquisition.ret.unwrap_or(NEVER)
    }

    /// Returns the position of the event at which it ends. A client of a log may give it up while it is still at work.
    pub(super) fn end(&self) -> usize {
        self.stop().min(self.given_up).max(self.used_until)
    }

    /// Returns the position at which its client was refused or gave up a call, and did not go on.
    fn stop(&self) -> usize {
        self.refusals.keys().next().copied().unwrap_or(NEVER).min(self.timed_out)
    }

    /// Returns the use that ends it, or its last one if nothing does.
    pub(super) fn last_use(&self) -> Option<Operation<'h>> {
        self.uses.iter().rfind(|operation| operation.call <= self.end()).copied()
    }

    /// Returns its uses that returned after a position.
    pub(super) fn uses_after(&self, position: usize) -> impl Iterator<Item = &Operation<'h>> {
        let is_later = move |operation: &&Operation<'h>| operation.ret > Some(position);
        self.uses.iter().filter(is_later)
    }

    /// Takes the next call of its client.
    fn add(&mut self, operation: Operation<'h>) {
        match (operation.f(), operation.outcome()) {
            // After this, a success may belong to a new ownership whose grant was lost.
            ("acquire", Outcome::Info) => {
                self.given_up = self.given_up.min(self.stop());
                return;
            }
            ("acquire", _) => return,
            // The call may have been served while the client still waited for the lock.
            (_, Outcome::Fail | Outcome::Info) if operation.call < self.begin() => return,
            ("release", _) => self.given_up = operation.call,
            (_, Outcome::Fail) => self.refusals.extend(operation.ret.map(|ret| (ret, operation))),
            (_, Outcome::Info) => self.timed_out = self.timed_out.min(operation.ret.unwrap_or(NEVER)),
            ("prove" | "work", Outcome::Ok) => {
                self.used_until = self.used_until.max(used_until(&operation));
                self.timed_out = NEVER;
                while let Some(refusal) = self.refusals.first_entry().filter(|it| may_follow(&operation, it.get())) {
                    refusal.remove();
                }
            }
            (_, Outcome::Ok) => {}
        }

        self.uses.push(operation);
    }
}

/// Returns true if an operation was called after another had returned, or may have been by the
/// [times](grudge_checkers_history::log::EventTimes::WithLeeway) of a log.
fn may_follow(operation: &Operation<'_>, other: &Operation<'_>) -> bool {
    other.ret < Some(operation.call) || other.completion.is_some_and(|answer| answer.time <= operation.invoke.time)
}

/// Returns the position up to which a successful use needs the lock. A proof may have taken effect at once.
pub(super) fn used_until(operation: &Operation<'_>) -> usize {
    operation.ret.filter(|_| operation.f() == "work").unwrap_or(operation.call)
}

/// Returns where an ownership ends, given the completion of its last use.
pub fn end_by(completion: &Event) -> SpanEnd {
    match (completion.f.as_str(), completion.kind) {
        ("release", _) => SpanEnd::AtCall,
        (_, Kind::Ok) => SpanEnd::Never,
        _ => SpanEnd::AtReturn,
    }
}

/// All that clients have done with one lock.
pub(super) struct LockUsers<'h> {
    /// In the order in which they begin.
    pub(super) ownerships: Vec<Ownership<'h>>,
    /// The successful proofs and work that belong to no ownership, unless nobody has acquired the lock.
    pub(super) strays: Vec<Operation<'h>>,
}

impl<'h> LockUsers<'h> {
    pub(super) fn new(operations: Vec<Operation<'h>>) -> LockUsers<'h> {
        let mut ownerships: Vec<Ownership<'h>> = Vec::new();
        let mut strays = Vec::new();
        let mut newest: FxHashMap<Process, usize> = FxHashMap::default();

        // The clients that have got no answer to an acquisition, and may have been granted the lock.
        let mut unanswered: FxHashSet<Process> = FxHashSet::default();

        for operation in operations {
            let client = operation.session();
            let own = newest.get(&client).map(|place| &mut ownerships[*place]);
            let own = own.filter(|own| operation.call < own.given_up);

            match (operation.f(), operation.outcome()) {
                ("acquire", Outcome::Info) => _ = unanswered.insert(client),
                ("release", _) => _ = unanswered.remove(&client),
                _ => {}
            }

            let begins_ownership = match (operation.f(), operation.outcome(), own) {
                // A client that acquires again while it holds the lock is no second holder.
                ("acquire", Outcome::Ok, own) => own.is_none_or(|own| Some(own.end()) < operation.ret),
                (_, _, Some(own)) => {
                    own.add(operation);
                    false
                }
                // Nobody has told it that it holds the lock before this success, so the use itself is a stray one.
                ("prove" | "work", Outcome::Ok, None) => {
                    strays.push(operation);
                    unanswered.contains(&client)
                }
                _ => false,
            };

            if begins_ownership {
                unanswered.remove(&client);
                newest.insert(client, ownerships.len());
                ownerships.push(Ownership::new(operation));
            }
        }

        // Work may have a key of its own, which is not that of a lock.
        if ownerships.is_empty() {
            strays.clear();
        }

        by_number::sort(&mut ownerships, Ownership::begin);
        LockUsers { ownerships, strays }
    }
}
