//! Common parts of queues, stacks, priority queues and sets, into which values are put and from which they are taken.

use grudge_checkers_history::{Operation, Outcome};
use serde_json::Value;

use super::{Data, Datum, Family, Meaning, Model, argument, unknown_f};

/// A value in a container. Where priorities count, the lowest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Item {
    /// Its priority; 0 where priorities do not count.
    pub priority: i64,
    /// The value.
    pub value: Datum,
}

/// The effect of an operation on a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Access {
    /// This value was put in.
    Put(Item),
    /// This value was taken out.
    Took(Item),
    /// The container was empty.
    Empty,
    /// The next value was taken out, if there was one, and the result is unknown.
    TookSomething,
    /// An operation on one element of a set.
    Element(Datum, Membership),
}

/// The effect of an operation on one element of a set, or its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Membership {
    /// It was absent, and was added.
    Added,
    /// It was added, and may have been present before.
    Ensured,
    /// It was present, and was removed.
    Removed,
    /// It was removed, and may have been absent before.
    Dropped,
    /// It was present.
    Present,
    /// It was absent.
    Absent,
}

impl Access {
    /// Returns the value that it puts in.
    pub(super) fn produces(&self) -> Option<Datum> {
        match self {
            Access::Put(item) => Some(item.value),
            _ => None,
        }
    }

    /// Returns the value that it takes out.
    pub(super) fn observes(&self) -> Option<Datum> {
        match self {
            Access::Took(item) => Some(item.value),
            _ => None,
        }
    }
}

/// The properties of a container that always has one next value: its order, and the names of its operations.
#[derive(Debug)]
pub(crate) struct ContainerSpec {
    /// The name of the model.
    pub(super) model: &'static str,
    pub(super) family: Family,
    pub(crate) put: &'static str,
    pub(super) take: &'static str,
    /// The operation in the past tense, for explanations.
    pub(super) did_put: &'static str,
    pub(super) did_take: &'static str,
    /// The container in words.
    pub(super) noun: &'static str,
    /// The priority of a value, or 0 where priorities do not count.
    pub(super) priority: fn(&Value) -> Result<i64, String>,
    /// The place of a new item among the others, of which the last is taken next.
    pub(super) place: fn(&Contents, &Item) -> usize,
}

/// Any container with a next value. The choice is made at run time, so that the checks are compiled once for all.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyContainer(pub(crate) &'static ContainerSpec);

impl ContainerSpec {
    pub(super) fn read(&self, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<Access>, String> {
        let ContainerSpec { put, take, noun, priority, .. } = self;
        let mut item =
            |value: &Value| Ok::<Item, String>(Item { priority: priority(value)?, value: data.intern(value) });
        let f = operation.f();
        let completion = operation.success();

        if f == *put {
            let value = argument(operation);
            if value.is_null() {
                return Err(format!(
                    "expected a value to {put}, found `null`, which is the result for an empty {noun}"
                ));
            }

            return Ok(match operation.outcome() {
                Outcome::Ok => Meaning::Must(Access::Put(item(value)?)),
                Outcome::Info => Meaning::May(Access::Put(item(value)?)),
                Outcome::Fail => Meaning::Never,
            });
        }

        if f != *take {
            return Err(unknown_f(f, &format!("`{put}` or `{take}`")));
        }

        // A removal of unknown outcome may have taken whichever value was next.
        Ok(match (operation.outcome(), completion) {
            (_, Some(completion)) if completion.value.is_null() => Meaning::Must(Access::Empty),
            (_, Some(completion)) => Meaning::Must(Access::Took(item(&completion.value)?)),
            (Outcome::Fail, _) => Meaning::Never,
            _ => Meaning::May(Access::TookSomething),
        })
    }

    /// Returns the contents after an operation, if it is legal.
    pub(super) fn step(&self, contents: &Contents, op: &Access) -> Option<Contents> {
        let takes = |next: &Item| match op {
            Access::Took(item) => item == next,
            Access::TookSomething => true,
            Access::Put(_) | Access::Empty | Access::Element(..) => false,
        };

        match (op, contents.split_last()) {
            (Access::Put(item), _) => {
                let mut extended = contents.clone();
                extended.insert((self.place)(contents, item), *item);
                Some(extended)
            }
            (Access::Empty | Access::TookSomething, None) => Some(Contents::new()),
            (_, Some((next, rest))) if takes(next) => Some(Contents::from_slice(rest)),
            _ => None,
        }
    }

    pub(super) fn show_op(&self, op: &Access, data: &Data) -> String {
        let ContainerSpec { take, did_put, did_take, noun, .. } = self;
        match op {
            Access::Put(item) => format!("{did_put} {}", data.text(item.value)),
            Access::Took(item) => format!("{did_take} {}", data.text(item.value)),
            Access::TookSomething => format!("may have {did_take} something"),
            Access::Empty | Access::Element(..) => format!("found nothing to {take} in the {noun}"),
        }
    }

    pub(super) fn show(&self, values: impl Iterator<Item = Datum>, data: &Data) -> String {
        let values: Vec<_> = values.map(|value| data.text(value)).collect();
        match &values[..] {
            [] => format!("the {} is empty", self.noun),
            values => format!("the {} holds {}", self.noun, values.join(", ")),
        }
    }
}

/// Returns the priority where priorities do not count.
pub(super) fn no_priority(_: &Value) -> Result<i64, String> {
    Ok(0)
}

/// The items of a container; the last is taken next.
pub type Contents = smallvec::SmallVec<[Item; 4]>;

macro_rules! container_model {
    ($model:ty, $order:expr) => {
        impl $model {
            pub(crate) fn order(&self) -> &'static crate::models::container::ContainerSpec {
                let order: fn(&Self) -> &'static crate::models::container::ContainerSpec = $order;
                order(self)
            }
        }

        impl Model for $model {
            /// Its items.
            type State = Contents;
            type Op = Access;

            fn name(&self) -> &'static str {
                self.order().model
            }

            fn init(&self, _: &mut Data) -> Contents {
                Contents::new()
            }

            fn read(&self, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<Access>, String> {
                self.order().read(operation, data)
            }

            fn step(&self, contents: &Contents, op: &Access) -> Option<Contents> {
                self.order().step(contents, op)
            }

            fn family(&self) -> Family {
                self.order().family
            }

            fn container(&self, op: &Access) -> Option<Access> {
                Some(*op)
            }

            fn is_pure(&self, op: &Access) -> bool {
                matches!(op, Access::Empty)
            }

            fn heap_bytes(&self, contents: &Contents) -> usize {
                if contents.spilled() { contents.capacity() * size_of::<crate::models::Item>() } else { 0 }
            }

            fn produces(&self, op: &Access) -> Option<Datum> {
                op.produces()
            }

            fn observes(&self, op: &Access) -> Option<Datum> {
                op.observes()
            }

            fn show_op(&self, op: &Access, data: &Data) -> String {
                self.order().show_op(op, data)
            }

            fn show(&self, contents: &Contents, data: &Data) -> String {
                self.order().show(contents.iter().rev().map(|item| item.value), data)
            }
        }
    };
}
pub(super) use container_model;

container_model!(AnyContainer, |container| container.0);
