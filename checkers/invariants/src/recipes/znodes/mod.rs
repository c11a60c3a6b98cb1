//! The whole API of ZooKeeper: every answer and every event of a watch is compared with a model.
//!
//! Each key is a tree of znodes that is empty at first, and that one client at a time uses through two connections.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `open-session`, `resume-session` | a [`Connect`] | a [`Granted`] |
//! | the others of [`OPERATIONS`] | a [`Batch`] | a [`Reply`] for each request |
//!
//! An operation is `ok` if the server has answered it, also with an error such as `no-node`.
//!
//! Every reply has the last zxid that its server had applied. So `timeline` can put the replies of all servers into one
//! order, in which a stale read simply comes earlier. Between two replies, things may have happened that no reply has
//! shown: a write without an answer, the expiry of a session, the sweep of a container. `search` keeps each state of the
//! `model` that these can lead to, and drops those that contradict a reply. A violation leaves none.
//!
//! The number of states is limited, so the check takes O(n) beside the sorting.

mod call;
mod model;
mod neighbours;
mod search;
mod sentence;
mod sessions;
mod timeline;

use std::collections::BTreeMap;

use call::Call;
#[doc(inline)]
pub use grudge_checkers_apis::znodes::*;
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{History, Operation, Process};

use super::outcome::RecipeResult;

/// The names of all operations: one for each kind of request, and `pipeline` for several that are sent at once.
pub const OPERATIONS: &[&str] = &[
    "open-session",
    "resume-session",
    "close-session",
    "ping",
    "add-auth",
    "who-am-i",
    "create",
    "create2",
    "create-container",
    "create-ttl",
    "delete",
    "set-data",
    "set-acl",
    "multi",
    "exists",
    "get-data",
    "get-children",
    "get-children2",
    "get-acl",
    "get-all-children-number",
    "get-ephemerals",
    "multi-read",
    "sync",
    "add-watch",
    "check-watches",
    "remove-watches",
    "set-watches",
    "set-watches2",
    "pipeline",
];

pub(super) const PROFILE: Profile = Profile::of(OPERATIONS).using(OrderUse::Durations);

/// The reason why the check of a tree ends early.
enum Stop {
    Violation(Box<Diagnosis>),
    Undecided(String),
}

pub(super) fn check<'h>(history: &'h History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let mut trees: BTreeMap<Option<&str>, Vec<Call<'h>>> = BTreeMap::new();
    for operation in operations {
        trees.entry(operation.key()).or_default().push(Call::read(*operation)?);
    }

    let first_fault = history.events.iter().position(|event| event.process == Process::Nemesis);
    let mut result = RecipeResult::default();
    let mut doubt = None;

    for calls in trees.values() {
        match check_tree(calls, first_fault) {
            Ok(replies) => result.checked += replies,
            Err(Stop::Violation(violation)) => return Ok(RecipeResult { violation: Some(*violation), ..result }),

            // Another tree may still show a violation.
            Err(Stop::Undecided(reason)) => doubt = doubt.or(Some(reason)),
        }
    }

    doubt.map_or(Ok(result), Err)
}

/// Checks the calls on one tree, and returns the number of their replies.
fn check_tree(calls: &[Call<'_>], first_fault: Option<usize>) -> Result<usize, Stop> {
    sessions::check(calls, first_fault)?;
    search::follow(&timeline::of(calls)?)
}
