//! What the documented operations do, for all code that is not written for one model.
//!
//! A [mapping](super::log::Mapping::operations) gives a name from this table to each operation that a user's file calls
//! otherwise.

use super::Effect;

/// What an operation with a documented name does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It takes no argument, and returns what an object holds. `null` means that the object is empty.
    Find,
    /// It returns `true` or `false`, and changes nothing.
    Test,
    /// It returns a report in a form that only its own checker knows.
    Inspect,
    /// It takes no argument, removes something from a container, and returns that.
    Take,
    /// It returns a new id.
    Generate,
    /// Its argument is a list of steps, which it returns with their results.
    Transact,
    /// It returns a lease.
    Grant,
    /// It replaces the value of an object by its argument.
    Overwrite,
    /// It does the same if the object has an expected value. Its argument is `[old, new]`.
    Swap,
    /// It empties an object.
    Delete,
    /// It puts its argument into a container.
    Insert,
    /// It merges its argument with what an object holds: a set, a sum or a text.
    Add,
    /// It removes its argument from a set.
    Remove,
    /// It takes a lock.
    Acquire,
    /// It gives a lock up.
    Release,
    /// It changes something else, such as who waits at a barrier.
    Change,
}

impl Action {
    /// Returns the action of an operation, whose name may have capitals. It is none if the name is not documented, or
    /// belongs only to the API of one system.
    pub fn of(name: &str) -> Option<Action> {
        Some(match name {
            "read" | "get" | "read-local" | "read-init" => Action::Find,
            "contains" | "exists" | "check" => Action::Test,
            "audit" | "cached" | "compare" | "count-events" | "lookup" | "route" | "view" | "watch" => Action::Inspect,
            "dequeue" | "pop" | "poll" | "drain" => Action::Take,
            "generate" => Action::Generate,
            "txn" | "send" => Action::Transact,
            "grant" => Action::Grant,
            "write" | "put" => Action::Overwrite,
            "cas" => Action::Swap,
            "delete" => Action::Delete,
            "enqueue" | "push" | "insert" => Action::Insert,
            "add" | "append" | "broadcast" => Action::Add,
            "remove" => Action::Remove,
            "acquire" | "acquire-read" | "acquire-write" => Action::Acquire,
            "release" | "release-read" | "release-write" => Action::Release,
            "prove" | "work" | "reenter" | "exit" | "renew" | "revoke" | "increment" | "decrement" | "transfer"
            | "assign" | "subscribe" | "raise" | "lower" | "wait" | "enter" | "leave" | "publish" | "register"
            | "deregister" | "crash" | "compact" | "create" | "add-child" | "remove-child" | "touch" => Action::Change,
            _ if name.bytes().any(|byte| byte.is_ascii_uppercase()) => return Action::of(&name.to_ascii_lowercase()),
            _ => return None,
        })
    }

    /// Returns whether it reads, writes, or does both.
    pub fn effect(self) -> Effect {
        match self {
            Action::Find | Action::Test | Action::Inspect => Effect::Reads,
            Action::Take | Action::Generate | Action::Transact | Action::Grant => Effect::Both,
            Action::Overwrite
            | Action::Swap
            | Action::Delete
            | Action::Insert
            | Action::Add
            | Action::Remove
            | Action::Acquire
            | Action::Release
            | Action::Change => Effect::Writes,
        }
    }

    /// Returns true if its argument is data of the user, which may be any value.
    pub fn takes_data(self) -> bool {
        matches!(self, Action::Overwrite | Action::Swap | Action::Insert | Action::Add | Action::Remove)
    }

    /// Returns true if its answer is such data.
    pub fn finds_data(self) -> bool {
        matches!(self, Action::Find | Action::Take)
    }

    /// Returns true if it always makes a new state, so that a system which numbers its writes gives it a new version.
    pub fn gets_version(self) -> bool {
        matches!(
            self,
            Action::Overwrite | Action::Swap | Action::Insert | Action::Add | Action::Acquire | Action::Grant
        )
    }
}
