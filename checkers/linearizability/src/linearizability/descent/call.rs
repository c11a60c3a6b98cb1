//! The calls of a register, independent of their model.

use crate::models::Datum;

#[derive(Clone, Copy)]
pub(super) struct Call {
    pub(super) number: u32,
    pub(super) effect: Effect,
    pub(super) start: u32,
    pub(super) end: u32,
    /// False if its outcome is unknown.
    pub(super) is_certain: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Effect {
    pub(super) finds: Finds,
    /// None if it leaves the value that it has found.
    pub(super) leaves: Option<Datum>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Finds {
    Anything,
    Value(Datum),
    /// Any value but this one.
    Another(Datum),
}

impl Effect {
    pub(super) fn is_legal(self, held: Datum) -> bool {
        match self.finds {
            Finds::Anything => true,
            Finds::Value(value) => value == held,
            Finds::Another(value) => value != held,
        }
    }

    pub(super) fn overwrites(self) -> bool {
        self.finds == Finds::Anything && self.leaves.is_some()
    }
}
