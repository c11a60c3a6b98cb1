//! What each checker declares about itself. The gate holds the checker to it.

use grudge_checkers_history::{Action, Event};

use crate::assumptions::Assumption;

/// The operations, assumptions and order that a checker uses.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// The operations that it checks. It is empty if their names make no difference.
    pub operations: &'static [&'static str],
    /// The other operations that may occur.
    pub others: Others,
    /// The operations whose answer can be wrong, so that one of them has to succeed. It is empty if that is any.
    pub observers: &'static [&'static str],
    /// The updates whose `true` or `false` tells what they have found, so that `false` is no refusal.
    pub flag_answers: &'static [&'static str],
    /// What it can be told beside the history.
    pub assumptions: &'static [Assumption],
    /// The order on which its verdict rests.
    pub order: OrderUse,
    /// True if it keeps the order of a [session](grudge_checkers_history::Event::session), and assumes none among its calls that
    /// overlap. Other checkers that use the order of clients take those in the order in which they began.
    pub allows_overlaps: bool,
    /// Set if a violation is an overlap of the spans of two clients, each of which begins when one of the `observers`
    /// returns. It tells where a span ends, given the completion of the last operation that is shown of its client.
    pub span_end: Option<fn(&Event) -> SpanEnd>,
    /// True if a history without any value cannot be wrong.
    pub needs_values: bool,
    /// False if it takes all operations for those of one object, whatever their keys.
    pub uses_keys: bool,
    /// True if a counterexample has all operations on whose order it rests.
    pub shows_all: bool,
    /// What its operations act on.
    pub objects: ObjectKind,
    /// True if its verdict may depend on which of two overlapping operations was called first.
    pub compares_calls: bool,
    /// True if it only compares what is read after the last write.
    pub is_of_last_reads: bool,
    /// True if its rules are those of snapshot isolation with recent reads.
    pub needs_snapshots: bool,
}

/// What the operations act on, which tells how values pass between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// Each holds the value that was last written.
    Registers,
    /// Whatever the steps of transactions name.
    Transactional,
    /// Elements are added, and never removed.
    GrowingSets,
    /// Messages are appended, and polled by their offsets.
    Logs,
    /// Values are put in, and taken out one at a time.
    Containers,
    /// Each holds the sum of its updates.
    Counters,
    /// Amounts are moved between balances.
    Accounts {
        /// True if a balance may be negative.
        may_be_overdrawn: bool,
    },
    /// Data of any shape, which only the history shows.
    AnyShape,
    /// Objects through which no values pass, or none that the gate can follow.
    Other,
}

/// The event of an operation at which a span of its client ends.
#[derive(Clone, Copy, Debug)]
pub enum SpanEnd {
    /// It ends when the operation is called.
    AtCall,
    /// It ends when the operation returns.
    AtReturn,
    /// It goes on after the operation.
    Never,
}

/// Operations that a checker does not check.
#[derive(Clone, Copy, Debug)]
pub enum Others {
    /// These change nothing that it checks. Any other one might, so that it leaves the verdict unknown.
    Harmless(&'static [&'static str]),
    /// None can explain or hide a violation, or the checker looks for those itself.
    AllHarmless,
}

/// The part of the order of operations on which a verdict rests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderUse {
    /// None.
    Nothing,
    /// The order within each client.
    Clients,
    /// Real time, whichever client has made a call.
    RealTime,
    /// Real time, and who has made a call.
    Both,
    /// As [`OrderUse::Both`], and how much time has passed.
    Durations,
}

impl Profile {
    /// The profile of a model that the user has written.
    pub const OF_PROGRAM: Profile = Profile::of(&[]).assuming(&[Assumption::Initial]).without_values();
    /// The profile of grow-only sets.
    pub const OF_SETS: Profile = Profile::of(&["add", "broadcast", "read", "read-local"])
        .on(ObjectKind::GrowingSets)
        .observed_by(&["read", "read-local"])
        .showing_all();
    /// The profile of counters.
    pub const OF_COUNTERS: Profile = Profile::of(&["add", "increment", "decrement", "read"])
        .on(ObjectKind::Counters)
        .observed_by(&["read"])
        .assuming(&[Assumption::Initial]);

    /// Begins the profile of a checker of these operations, which uses their values, their keys and real time.
    pub const fn of(operations: &'static [&'static str]) -> Profile {
        Profile {
            operations,
            others: Others::Harmless(&[]),
            observers: &[],
            flag_answers: &[],
            assumptions: &[],
            order: OrderUse::RealTime,
            allows_overlaps: false,
            span_end: None,
            needs_values: true,
            uses_keys: true,
            shows_all: false,
            objects: ObjectKind::Other,
            compares_calls: false,
            is_of_last_reads: false,
            needs_snapshots: false,
        }
    }

    /// Sets [`Profile::objects`].
    pub const fn on(self, objects: ObjectKind) -> Profile {
        Profile { objects, ..self }
    }

    /// Declares the operations that change nothing that it checks.
    pub const fn passing_over(self, operations: &'static [&'static str]) -> Profile {
        Profile { others: Others::Harmless(operations), ..self }
    }

    /// Sets [`Profile::observers`].
    pub const fn observed_by(self, observers: &'static [&'static str]) -> Profile {
        Profile { observers, ..self }
    }

    /// Sets [`Profile::assumptions`].
    pub const fn assuming(self, assumptions: &'static [Assumption]) -> Profile {
        Profile { assumptions, ..self }
    }

    /// Sets [`Profile::order`].
    pub const fn using(self, order: OrderUse) -> Profile {
        Profile { order, ..self }
    }

    /// Sets [`Profile::allows_overlaps`].
    pub const fn allowing_overlaps(self) -> Profile {
        Profile { allows_overlaps: true, ..self }
    }

    /// Clears [`Profile::needs_values`].
    pub const fn without_values(self) -> Profile {
        Profile { needs_values: false, ..self }
    }

    /// Clears [`Profile::uses_keys`].
    pub const fn without_keys(self) -> Profile {
        Profile { uses_keys: false, ..self }
    }

    /// Sets [`Profile::shows_all`].
    pub const fn showing_all(self) -> Profile {
        Profile { shows_all: true, ..self }
    }

    /// Sets [`Profile::needs_snapshots`].
    pub const fn needing_snapshots(self) -> Profile {
        Profile { needs_snapshots: true, ..self }
    }

    /// Returns true if the values are the steps of transactions.
    pub fn has_steps(&self) -> bool {
        self.objects == ObjectKind::Transactional
    }

    /// Returns true if the objects may be registers, whose operations also have the names of a key-value store.
    pub fn has_registers(&self) -> bool {
        matches!(self.objects, ObjectKind::Registers | ObjectKind::AnyShape)
    }

    /// Returns true if a violation is an overlap of [spans](Profile::span_end).
    pub fn has_spans(&self) -> bool {
        self.span_end.is_some()
    }

    /// Returns true if it compares the times of different clients.
    pub fn uses_real_time(&self) -> bool {
        !matches!(self.order, OrderUse::Nothing | OrderUse::Clients)
    }

    /// Returns true if it may matter who has made a call.
    pub fn uses_clients(&self) -> bool {
        !matches!(self.order, OrderUse::Nothing | OrderUse::RealTime)
    }

    /// Returns what an operation of this name does.
    pub fn action(&self, name: &str) -> Option<Action> {
        if self.has_steps() { Some(Action::Transact) } else { Action::of(name) }
    }

    /// Returns true if `false` is a true answer of an update with this name.
    pub fn answers_with_flag(&self, name: &str) -> bool {
        self.flag_answers.iter().any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Returns true if an operation of this name is checked.
    pub fn checks(&self, name: &str) -> bool {
        self.operations.is_empty() || self.operations.contains(&name)
    }

    /// Returns true if an operation of this name can be left out without a doubt.
    pub fn is_harmless(&self, name: &str) -> bool {
        match self.others {
            Others::Harmless(names) => names.contains(&name),
            Others::AllHarmless => true,
        }
    }
}
