//! Registers: one value with read and write, and with compare-and-set in a [`CasRegister`]. A register starts empty: a
//! read returns `null` until the first write.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `read` | | the value |
//! | `write` | the new value | |
//! | `cas` | `[old, new]` | |
//!
//! By default a register starts empty, a read of `null` found it empty, and a failed compare-and-set proves nothing
//! about the value. [`RegisterRules`] changes that.

use grudge_checkers_core::parameters::{FailedCas, NullReads, RegisterRules};
use grudge_checkers_history::{Operation, Outcome};
use serde_json::Value;

use super::{Data, Datum, Family, Forced, Meaning, Model, Needs, Story, argument, unknown_f};

/// A value with read and write.
#[derive(Clone, Debug, Default)]
pub struct Register {
    /// Properties that are not in the operations.
    pub rules: RegisterRules,
}

/// A register with compare-and-set.
#[derive(Clone, Debug, Default)]
pub struct CasRegister {
    /// Properties that are not in the operations.
    pub rules: RegisterRules,
}

/// Either of the two. The choice is made at run time, so that the checks are compiled once for both.
#[derive(Clone, Debug)]
pub(crate) struct AnyRegister {
    pub(crate) rules: RegisterRules,
    has_cas: bool,
}

impl AnyRegister {
    pub(crate) fn of(rules: &RegisterRules, has_cas: bool) -> AnyRegister {
        AnyRegister { rules: rules.clone(), has_cas }
    }
}

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RegisterOp {
    /// This value was read.
    Read(Datum),
    /// This value was written.
    Write(Datum),
    /// The first value was found and replaced by the second.
    Cas(Datum, Datum),
    /// Another value than this was found.
    Differs(Datum),
}

/// Interprets an operation; none if its name is not one of a register.
fn read(
    rules: &RegisterRules,
    operation: &Operation<'_>,
    data: &mut Data,
) -> Result<Option<Meaning<RegisterOp>>, String> {
    let outcome = operation.outcome();
    Ok(Some(match (operation.f(), outcome) {
        ("read", Outcome::Ok) => match operation.completion.map(|completion| &completion.value) {
            Some(Value::Null) if rules.null_reads == NullReads::TellNothing => Meaning::Never,
            Some(value) => Meaning::Must(RegisterOp::Read(data.intern(value))),
            None => Meaning::Never,
        },
        ("cas", Outcome::Fail) if rules.failed_cas == FailedCas::FoundAnother => {
            let [old, _] = pair(argument(operation))?;
            Meaning::Must(RegisterOp::Differs(data.intern(old)))
        }

        // A read of unknown outcome changed nothing and returned nothing.
        ("read", _) | ("write" | "cas", Outcome::Fail) => Meaning::Never,
        ("write", _) => by_outcome(outcome, RegisterOp::Write(data.intern(argument(operation)))),
        ("cas", _) => {
            let [old, new] = pair(argument(operation))?;
            by_outcome(outcome, RegisterOp::Cas(data.intern(old), data.intern(new)))
        }
        _ => return Ok(None),
    }))
}

/// If a failed compare-and-set proves something, a write of unknown outcome matters even if no operation observed
/// its value.
fn family(rules: &RegisterRules) -> Family {
    match rules.failed_cas {
        FailedCas::TellsNothing => Family::Register,
        FailedCas::FoundAnother => Family::Any,
    }
}

impl RegisterOp {
    fn step(self, state: Datum) -> Option<Datum> {
        match self {
            RegisterOp::Read(value) => (state == value).then_some(state),
            RegisterOp::Write(value) => Some(value),
            RegisterOp::Cas(old, new) => (state == old).then_some(new),
            RegisterOp::Differs(value) => (state != value).then_some(state),
        }
    }

    /// A successful compare-and-set leaves the same value as a write.
    fn weaken(self) -> Option<RegisterOp> {
        match self {
            RegisterOp::Cas(_, new) => Some(RegisterOp::Write(new)),
            RegisterOp::Read(_) | RegisterOp::Write(_) | RegisterOp::Differs(_) => None,
        }
    }

    fn produces(self) -> Option<Datum> {
        match self {
            RegisterOp::Read(_) | RegisterOp::Differs(_) => None,
            RegisterOp::Write(new) | RegisterOp::Cas(_, new) => Some(new),
        }
    }

    fn observes(self) -> Option<Datum> {
        match self {
            RegisterOp::Write(_) | RegisterOp::Differs(_) => None,
            RegisterOp::Read(value) | RegisterOp::Cas(value, _) => Some(value),
        }
    }

    fn excludes(self) -> Option<Datum> {
        match self {
            RegisterOp::Differs(value) => Some(value),
            RegisterOp::Read(_) | RegisterOp::Write(_) | RegisterOp::Cas(..) => None,
        }
    }
}

/// Derives orders from observations. An observer comes after the only producer of its value, and no producer of another
/// value comes between the two. A value without a producer can only be observed before all producers.
fn forced(initial: &Value, story: &Story<'_, RegisterOp>, data: &Data) -> Vec<Forced> {
    let Story { ops, happened, before } = story;
    let initial = initial.to_string();
    let mut forced = Vec::new();
    let certain = || ops.iter().enumerate().filter(|(at, _)| happened[*at]);

    for (observer, value) in certain().filter_map(|(at, op)| Some((at, op.observes()?))) {
        let mut sources = (0..ops.len()).filter(|&at| ops[at].produces() == Some(value) && at != observer);
        let source = sources.next();
        let another = sources.next();
        let is_initial = data.text(value) == initial;

        // With several possible sources, nothing follows for any one of them.
        if another.is_some() || (is_initial && source.is_some()) {
            continue;
        }

        let producers = certain().filter_map(|(at, op)| Some((at, op.produces()?)));
        for (other, new) in producers.filter(|(other, _)| *other != observer && Some(*other) != source) {
            let value = data.text(value);
            let new = data.text(new);
            let Some(source) = source else {
                let why = format!("{value} was there only before the first write");
                forced.push(Forced { from: observer, to: other, why });
                continue;
            };

            // The other write must lie outside the span from source to observer. A known order on one side decides
            // where.
            if before[source][other] && !before[observer][other] {
                forced.push(Forced { from: observer, to: other, why: format!("{new} had replaced {value}") });
            } else if before[other][observer] && !before[other][source] {
                let why = format!("{value} was found after {new} was there, so {value} replaced {new}");
                forced.push(Forced { from: other, to: source, why });
            }
        }
    }

    forced
}

fn by_outcome<Op>(outcome: Outcome, op: Op) -> Meaning<Op> {
    if outcome == Outcome::Ok { Meaning::Must(op) } else { Meaning::May(op) }
}

fn pair(value: &Value) -> Result<[&Value; 2], String> {
    match value.as_array().map(Vec::as_slice) {
        Some([old, new]) => Ok([old, new]),
        _ => Err(format!("expected `[old, new]` as the value of a cas, found `{value}`")),
    }
}

macro_rules! register_model {
    ($model:ty, $has_cas:expr) => {
        impl Model for $model {
            type State = Datum;
            type Op = RegisterOp;

            fn name(&self) -> &'static str {
                let has_cas: fn(&Self) -> bool = $has_cas;
                if has_cas(self) { "cas-register" } else { "register" }
            }

            fn init(&self, data: &mut Data) -> Datum {
                data.intern(&self.rules.initial)
            }

            fn read(&self, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<RegisterOp>, String> {
                let has_cas: fn(&Self) -> bool = $has_cas;
                let has_cas = has_cas(self);
                let f = operation.f();

                let meaning = if has_cas || f != "cas" { read(&self.rules, operation, data)? } else { None };
                let known = if has_cas { "`read`, `write` or `cas`" } else { "`read` or `write`" };
                meaning.ok_or_else(|| unknown_f(f, known))
            }

            fn step(&self, state: &Datum, op: &RegisterOp) -> Option<Datum> {
                op.step(*state)
            }

            fn is_pure(&self, op: &RegisterOp) -> bool {
                matches!(op, RegisterOp::Read(_) | RegisterOp::Differs(_))
            }

            fn overwrites(&self, op: &RegisterOp) -> bool {
                matches!(op, RegisterOp::Write(_))
            }

            fn produces(&self, op: &RegisterOp) -> Option<Datum> {
                op.produces()
            }

            fn observes(&self, op: &RegisterOp) -> Option<Datum> {
                op.observes()
            }

            fn excludes(&self, op: &RegisterOp) -> Option<Datum> {
                op.excludes()
            }

            fn initially(&self, state: &Datum) -> Option<Datum> {
                Some(*state)
            }

            fn family(&self) -> Family {
                family(&self.rules)
            }

            fn needs(&self) -> Needs<RegisterOp> {
                Needs::NoOthers
            }

            fn weaken(&self, op: &RegisterOp) -> Option<RegisterOp> {
                op.weaken()
            }

            fn forced(&self, story: &Story<'_, RegisterOp>, data: &Data) -> Vec<Forced> {
                forced(&self.rules.initial, story, data)
            }

            fn show_op(&self, op: &RegisterOp, data: &Data) -> String {
                match *op {
                    RegisterOp::Read(value) => format!("read {}", data.text(value)),
                    RegisterOp::Write(value) => format!("wrote {}", data.text(value)),
                    RegisterOp::Cas(old, new) => format!("replaced {} by {}", data.text(old), data.text(new)),
                    RegisterOp::Differs(value) => format!("found another value than {}", data.text(value)),
                }
            }

            fn show(&self, state: &Datum, data: &Data) -> String {
                format!("the register holds {}", data.text(*state))
            }
        }
    };
}

register_model!(Register, |_| false);
register_model!(CasRegister, |_| true);
register_model!(AnyRegister, |register| register.has_cas);
