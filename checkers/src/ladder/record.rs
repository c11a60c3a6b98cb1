//! The history in the form that all levels use: the operations on registers that happened or may have.

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Operation, Outcome, Process};
use grudge_checkers_invariants::session;
use grudge_checkers_linearizability::model::{Data, Datum, FailedCas, NullReads, RegisterRules, argument};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegisterAccess {
    /// Read this value.
    Read(Datum),
    /// Wrote this value.
    Write(Datum),
    /// Replaced the first value by the second.
    Cas(Datum, Datum),
}

impl RegisterAccess {
    /// Returns the value that the key holds afterwards.
    pub(super) fn leaves(self) -> Datum {
        match self {
            RegisterAccess::Read(value) | RegisterAccess::Write(value) | RegisterAccess::Cas(_, value) => value,
        }
    }

    pub(super) fn observes(self) -> Option<Datum> {
        match self {
            RegisterAccess::Read(value) | RegisterAccess::Cas(value, _) => Some(value),
            RegisterAccess::Write(_) => None,
        }
    }

    pub(super) fn produces(self) -> Option<Datum> {
        match self {
            RegisterAccess::Read(_) => None,
            RegisterAccess::Write(value) | RegisterAccess::Cas(_, value) => Some(value),
        }
    }
}

/// An operation that happened, or an update that may have.
#[derive(Clone, Copy, Debug)]
pub(super) struct RegisterCall<'h> {
    pub(super) operation: Operation<'h>,
    pub(super) access: RegisterAccess,
    /// The number of its key.
    pub(super) key: usize,
    /// The number of its session.
    pub(super) session: usize,
    /// The number of its user.
    pub(super) user: usize,
    /// True if it is known to have happened; otherwise it has no return.
    pub(super) happened: bool,
    pub(super) version: Option<i64>,
    /// True if its key is absent afterwards: it is a deletion, a write of `null`, or a read that has found nothing.
    pub(super) is_empty: bool,
}

impl RegisterCall<'_> {
    /// Returns the position of its return, if it has one.
    pub(super) fn ret(&self) -> Option<usize> {
        self.operation.ret.filter(|_| self.happened)
    }

    /// Returns true if it is a `delete`. That of an absent key changes nothing, so a store such as etcd answers it with
    /// the newest version that it has, and not with a new one.
    pub(super) fn is_deletion(&self) -> bool {
        self.operation.f() == "delete"
    }

    /// Returns true if it returned before the other was called.
    pub(super) fn precedes(&self, other: &RegisterCall<'_>) -> bool {
        self.ret().is_some_and(|ret| ret < other.operation.call)
    }
}

/// All calls, in the order in which they were made.
pub(super) struct RegisterRecord<'h> {
    pub(super) calls: Vec<RegisterCall<'h>>,
    pub(super) keys: Vec<Option<&'h str>>,
    pub(super) sessions: usize,
    pub(super) users: usize,
    /// True if any call has the column `user`.
    pub(super) has_users: bool,
    /// True if any operation that happened has a version.
    pub(super) versioned: bool,
    /// True if a compare-and-set failed that shows something about the value. It is not among the calls.
    pub(super) has_failed_cas: bool,
    /// True if the values of the history were not recorded.
    pub(super) lacks_values: bool,
    /// The initial value of a register.
    pub(super) initial: Datum,
    pub(super) data: Data,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum User<'h> {
    Named(&'h str),
    Process(Process),
}

impl<'h> RegisterRecord<'h> {
    /// Reads a history.
    ///
    /// # Errors
    /// An operation that cannot be read: which, and what was expected.
    pub(super) fn read(history: &PairedHistory<'h>, rules: &RegisterRules) -> Result<RegisterRecord<'h>, String> {
        RegisterRecord::read_with_first_values(history, rules, &FxHashMap::default())
    }

    /// Reads a history that has passed the gate, which may have replaced the first values of some keys by the initial
    /// value.
    ///
    /// # Errors
    /// The same as for [`RegisterRecord::read`].
    pub(super) fn assuming(
        assumptions: &Assumptions,
        history: &PairedHistory<'h>,
    ) -> Result<RegisterRecord<'h>, String> {
        RegisterRecord::read_with_first_values(history, &assumptions.parameters().registers, &assumptions.first_values)
    }

    fn read_with_first_values(
        history: &PairedHistory<'h>,
        rules: &RegisterRules,
        first_values: &FxHashMap<String, Value>,
    ) -> Result<RegisterRecord<'h>, String> {
        let is_null_replaced = |operation: &Operation<'_>| {
            first_values.get(operation.key().unwrap_or_default()).is_some_and(Value::is_null)
        };

        let mut data = Data::default();
        let initial = data.intern(&rules.initial);
        let null = data.intern(&Value::Null);
        let mut record = RegisterRecord {
            calls: Vec::new(),
            keys: Vec::new(),
            sessions: 0,
            users: 0,
            has_users: false,
            versioned: false,
            has_failed_cas: false,
            lacks_values: false,
            initial,
            data,
        };

        let mut keys: FxHashMap<Option<&'h str>, usize> = FxHashMap::default();
        let mut sessions: FxHashMap<Process, usize> = FxHashMap::default();
        let mut users: FxHashMap<User<'h>, usize> = FxHashMap::default();
        for &operation in history.operations() {
            let Some(access) = record.access(&operation, rules)? else { continue };
            let happened = operation.outcome() == Outcome::Ok;
            let key = *keys.entry(operation.key()).or_insert_with(|| {
                record.keys.push(operation.key());
                record.keys.len() - 1
            });

            let next = sessions.len();
            let session = *sessions.entry(operation.session()).or_insert(next);
            let named = operation.invoke.extra_field("user");
            record.has_users |= named.is_some();

            let next = users.len();
            let user = named.map_or(User::Process(operation.session()), User::Named);
            let user = *users.entry(user).or_insert(next);
            let version = operation.success().and_then(|completion| completion.version);
            record.versioned |= version.is_some();

            let nothing = if is_null_replaced(&operation) { initial } else { null };
            let is_empty = access.leaves() == nothing;
            record.calls.push(RegisterCall { operation, access, key, session, user, happened, version, is_empty });
        }

        record.sessions = sessions.len();
        record.users = users.len();

        let is_nothing = |operation: &Operation<'_>, value: &Value| {
            value.is_null() || (*value == rules.initial && is_null_replaced(operation))
        };
        record.lacks_values = session::lacks_values(history, is_nothing);
        if record.lacks_values {
            record.tell_absence_by_versions();
        }
        Ok(record)
    }

    /// Notes the calls after which their key is absent, in a history without values. All of its calls seem to be such.
    fn tell_absence_by_versions(&mut self) {
        let mut deleted_keys = FxHashSet::default();
        let mut written = FxHashSet::default();
        for call in &self.calls {
            if call.is_deletion() {
                deleted_keys.insert(call.key);
            } else if let (Some(_), Some(version)) = (call.access.produces(), call.version) {
                written.insert((call.key, version));
            }
        }

        for call in &mut self.calls {
            call.is_empty = match (call.access, call.version) {
                (RegisterAccess::Read(_), None) => true,

                // Stores give a deleted key any version, such as 0.
                (RegisterAccess::Read(_), Some(version)) => {
                    deleted_keys.contains(&call.key) && !written.contains(&(call.key, version))
                }
                (RegisterAccess::Write(_) | RegisterAccess::Cas(..), _) => call.is_deletion(),
            };
        }
    }

    /// Returns true if a call has written or read a value that the history does not show.
    pub(super) fn has_unrecorded_value(&self, call: &RegisterCall<'_>) -> bool {
        self.lacks_values && !call.is_empty
    }

    /// Parses the operation on a register. None if it did not happen, or shows nothing.
    fn access(&mut self, operation: &Operation<'h>, rules: &RegisterRules) -> Result<Option<RegisterAccess>, String> {
        let argument = argument(operation);
        Ok(match (operation.f(), operation.outcome(), operation.completion) {
            ("read", Outcome::Ok, Some(completion))
                if completion.value.is_null() && rules.null_reads == NullReads::TellNothing =>
            {
                None
            }
            ("cas", Outcome::Fail, _) if rules.failed_cas == FailedCas::FoundAnother => {
                self.has_failed_cas = true;
                None
            }
            ("read", Outcome::Ok, Some(completion)) => Some(RegisterAccess::Read(self.data.intern(&completion.value))),
            ("write", Outcome::Ok | Outcome::Info, _) => Some(RegisterAccess::Write(self.data.intern(argument))),
            ("delete", Outcome::Ok | Outcome::Info, _) => {
                Some(RegisterAccess::Write(self.data.intern(left_by_deletion(operation, rules))))
            }
            ("cas", Outcome::Ok | Outcome::Info, _) => match argument.as_array().map(Vec::as_slice) {
                Some([old, new]) => Some(RegisterAccess::Cas(self.data.intern(old), self.data.intern(new))),
                _ => {
                    let events = operation.events();
                    return Err(format!("{events}: expected `[old, new]` as the value of a cas, found `{argument}`"));
                }
            },
            ("read" | "write" | "cas", ..) | (_, Outcome::Fail, _) => None,
            (f, ..) if super::PASSED_OVER.contains(&f) => None,
            _ => {
                return Err(grudge_checkers_invariants::jepsen::unexpected(
                    operation,
                    "`read`, `write`, `cas` or `delete`",
                ));
            }
        })
    }

    /// Finds a call that has found a value which is neither the initial one nor written by any call.
    pub(super) fn unwritten_read(&self) -> Option<usize> {
        // A compare-and-set that writes the value which it has found is not the source of that value.
        let changes = self.calls.iter().filter(|call| call.access.produces() != call.access.observes());
        let written: FxHashSet<_> = changes.filter_map(|call| Some((call.key, call.access.produces()?))).collect();

        self.calls.iter().position(|call| {
            let found = call.access.observes().filter(|value| call.happened && *value != self.initial);
            found.is_some_and(|value| !written.contains(&(call.key, value)))
        })
    }

    /// Describes a call without its process.
    pub(super) fn describe_effect(&self, call: usize) -> String {
        let call = &self.calls[call];
        let RegisterCall { access, operation, version, happened, .. } = call;
        let text = |datum: &Datum| self.data.text(*datum);
        let did = match access {
            RegisterAccess::Read(_) if call.is_empty => "read nothing".to_owned(),
            RegisterAccess::Read(_) if self.lacks_values => "read a value".to_owned(),
            RegisterAccess::Write(_) if call.is_deletion() => "deleted the value".to_owned(),
            RegisterAccess::Write(_) | RegisterAccess::Cas(..) if self.lacks_values => "wrote a value".to_owned(),
            RegisterAccess::Read(value) => format!("read {}", text(value)),
            RegisterAccess::Write(value) => format!("wrote {}", text(value)),
            RegisterAccess::Cas(old, new) => format!("replaced {} by {}", text(old), text(new)),
        };

        let unknown = if *happened { "" } else { ", with unknown outcome," };
        let version = version.map_or_else(String::new, |version| format!(" with version {version}"));
        let key = operation.key().map_or_else(String::new, |key| format!(" of `{key}`"));
        let node = operation.node().map_or_else(String::new, |node| format!(" at {node}"));
        format!("{did}{unknown}{version}{key}{node} ({})", operation.events())
    }

    /// Describes a call with its process.
    pub(super) fn describe(&self, call: usize) -> String {
        format!("process {} {}", self.calls[call].operation.process(), self.describe_effect(call))
    }

    /// Returns the reason of `unknown` for a history without a contradiction, in which this call has no certain version.
    pub(super) fn lack_of_version(&self, call: usize) -> String {
        format!("no contradiction found, but this has no certain place among the versions: {}", self.describe(call))
    }

    /// Makes a counterexample of the calls.
    pub(super) fn witness(&self, reason: String, calls: impl IntoIterator<Item = usize>) -> Witness {
        let mut calls: Vec<usize> = calls.into_iter().collect();
        calls.sort_unstable();
        calls.dedup();

        // The counterexample names a key only if all its calls have the same one.
        let mut keys = calls.iter().map(|&call| self.calls[call].key);
        let first = keys.next();
        let key = first.filter(|first| keys.all(|key| key == *first)).and_then(|key| self.keys[key]);
        Witness::of(key, reason, calls.iter().map(|&call| self.calls[call].operation))
    }

    /// Lists calls and returns in the order of the history.
    pub(super) fn moments(&self) -> Vec<(usize, CallEvent)> {
        let calls = self.calls.iter().enumerate();
        let mut moments: Vec<(usize, CallEvent)> = calls
            .flat_map(|(at, call)| {
                let ret = call.ret().map(|ret| (ret, CallEvent::Return(at)));
                std::iter::once((call.operation.call, CallEvent::Call(at))).chain(ret)
            })
            .collect();

        moments.sort_unstable_by_key(|moment| moment.0);
        moments
    }
}

/// Returns the value that a key has after its deletion: `null`, unless the gate has put the initial value in its place.
pub(super) fn left_by_deletion<'r>(deletion: &Operation<'_>, rules: &'r RegisterRules) -> &'r Value {
    if deletion.invoke.value == rules.initial { &rules.initial } else { &Value::Null }
}

/// The invocation or return of a call, with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallEvent {
    Call(usize),
    Return(usize),
}
