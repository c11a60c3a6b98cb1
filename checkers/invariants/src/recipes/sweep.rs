//! Nodes that the system deletes by itself: ZooKeeper's containers, and its nodes with a time to live. Each key is one
//! node, which is created once.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `create` | the time to live in milliseconds; `null` for a container | |
//! | `add-child`, `remove-child` | the number of the child, which is added once | |
//! | `touch` | | |
//! | `exists` | | `true` or `false`, read linearizably |
//!
//! An update that finds its node or child gone fails with the error `no-such-key`.
//!
//! No node is swept while it has a child. A container stays until it has had one, and any other node for its time to
//! live after its last `touch`. A node that is due goes within [`MAX_DELAY`] of [calm](super::calm) time, and never
//! comes back. Times to live go by the servers' clocks, so they are not judged once a fault has changed one.
//!
//! The check takes O(n log n).

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{History, Operation, Outcome, Process, by_number};

use super::calm::Calm;
use super::outcome::{RecipeResult, answer, argument, named, precedes, succeeded};
use crate::jepsen::unexpected;

pub(super) const PROFILE: Profile = Profile::of(&["create", "add-child", "remove-child", "touch", "exists"])
    .using(OrderUse::Durations)
    .allowing_overlaps();

/// The longest calm time for which a node may stay when it is due.
const MAX_DELAY: Duration = Duration::from_secs(5);
/// The time by which the clocks of two servers may differ without a fault.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(50);
const GONE: &str = "no-such-key";

/// An answer that shows whether a node is there.
#[derive(Clone, Copy)]
struct Sighting<'h> {
    is_there: bool,
    operation: Operation<'h>,
}

/// The operations on one node.
#[derive(Default)]
struct NodeHistory<'h> {
    create: Option<Operation<'h>>,
    /// The other updates that may have taken effect, in the order of their calls.
    updates: Vec<Operation<'h>>,
    sightings: Vec<Sighting<'h>>,
}

/// The times of a history.
struct Timing {
    calm: Calm,
    /// The position of the first fault of a clock.
    clock_fault: Option<usize>,
}

pub(super) fn check<'h>(history: &History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let clock_fault = history.events.iter().position(|it| it.process == Process::Nemesis && it.f == "start-clock");
    let timing = Timing { calm: Calm::of(history, operations), clock_fault };

    let mut result = RecipeResult::default();
    let mut has_times_to_live = false;
    let mut swept = 0;

    for (key, NodeHistory { create, updates, mut sightings }) in read_nodes(operations)? {
        let ttl = create.as_ref().map(argument::<Option<u64>>).transpose()?.flatten().map(Duration::from_millis);
        let mut node = NodeState { key, create, ttl, renewal: create, last_change: create, ..NodeState::default() };
        let mut updates = updates.into_iter().peekable();

        // An update can explain an answer if it was called before that answer came.
        by_number::sort(&mut sightings, |sighting| sighting.operation.ret);
        for Sighting { is_there, operation } in sightings {
            while let Some(update) = updates.next_if(|update| Some(update.call) < operation.ret) {
                node.update(update)?;
            }

            result.checked += 1;
            result.violation = if is_there { node.found(operation, &timing) } else { node.missed(operation, &timing) };
            if result.violation.is_some() {
                return Ok(result);
            }
        }

        has_times_to_live |= ttl.is_some();
        swept += usize::from(node.first_miss.is_some());
    }

    if has_times_to_live && history.events.iter().all(|event| event.time == 0) {
        return Err("the history has no times, so it does not show whether nodes have lived long enough".to_owned());
    }
    if has_times_to_live && clock_fault.is_some() {
        result.notes.push("times to live were not judged after the first fault of a clock".to_owned());
    }

    result.notes.push(format!("{swept} nodes were seen to be swept"));
    Ok(result)
}

/// Sorts the operations by their nodes.
fn read_nodes<'h>(operations: &[Operation<'h>]) -> Result<BTreeMap<Option<&'h str>, NodeHistory<'h>>, String> {
    let mut nodes: BTreeMap<Option<&str>, NodeHistory<'h>> = BTreeMap::new();

    for operation in operations.iter().copied() {
        let node = nodes.entry(operation.key()).or_default();
        let error = operation.completion.and_then(|end| end.error.as_deref());

        let is_there = match (operation.f(), operation.outcome()) {
            ("create", Outcome::Fail) => None,
            ("create", _) if node.create.is_some() => {
                return Err(format!("{}: a node is created a second time", operation.events()));
            }
            ("create", _) => {
                node.create = Some(operation);
                None
            }
            ("exists", _) => answer(&operation)?,
            ("add-child" | "remove-child" | "touch", Outcome::Fail) => (error == Some(GONE)).then_some(false),
            ("add-child" | "remove-child" | "touch", _) => {
                node.updates.push(operation);
                succeeded(&operation).then_some(true)
            }
            _ => return Err(unexpected(&operation, "`create`, `add-child`, `remove-child`, `touch` or `exists`")),
        };
        node.sightings.extend(is_there.map(|is_there| Sighting { is_there, operation }));
    }

    Ok(nodes)
}

/// What the updates so far say of a node.
#[derive(Default)]
struct NodeState<'h> {
    key: Option<&'h str>,
    /// Its creation, unless that has failed.
    create: Option<Operation<'h>>,
    /// Its time to live; none for a container.
    ttl: Option<Duration>,
    /// The acknowledged children whose removal has not been called.
    children: BTreeMap<u64, Operation<'h>>,
    /// Set if the removal of a child has been called.
    may_be_emptied: bool,
    /// Set if an update has an unknown outcome, so that the node may never be due.
    is_in_doubt: bool,
    /// The last acknowledged call that has begun its time to live anew.
    renewal: Option<Operation<'h>>,
    /// The acknowledged update that has returned last.
    last_change: Option<Operation<'h>>,
    /// The first answer that has shown it to be swept.
    first_miss: Option<Operation<'h>>,
}

impl<'h> NodeState<'h> {
    fn update(&mut self, update: Operation<'h>) -> Result<(), String> {
        match update.f() {
            "remove-child" => {
                self.children.remove(&argument(&update)?);
                self.may_be_emptied = true;
            }
            "add-child" if succeeded(&update) => {
                self.children.insert(argument(&update)?, update);
            }
            "touch" if succeeded(&update) => self.renewal = Some(update),
            _ => {}
        }

        self.is_in_doubt |= !succeeded(&update);
        self.last_change = self.last_change.into_iter().chain([update]).max_by_key(|change| change.ret);
        Ok(())
    }

    /// Returns a violation if this operation must not have found the node.
    fn found(&self, found: Operation<'h>, timing: &Timing) -> Option<Diagnosis> {
        let Some(create) = self.create.filter(|create| !precedes(&found, create)) else {
            return self.violation("phantom node", "found a node that had not been created", found, found);
        };

        if let Some(miss) = self.first_miss.filter(|miss| precedes(miss, &found)) {
            let words = format!("found a node that had been swept ({})", miss.events());
            return self.violation("resurrected node", &words, miss, found);
        }

        let lifetime = match self.ttl {
            Some(ttl) => timing.has_true_clocks(&found).then_some(ttl),
            None => self.may_be_emptied.then_some(Duration::ZERO),
        };
        let is_idle = succeeded(&create) && !self.is_in_doubt && self.children.is_empty();
        let limit = lifetime.filter(|_| is_idle)?.saturating_add(MAX_DELAY);

        let change = self.last_change.filter(|change| timing.calm.between(change, &found) > limit)?;
        let words = format!("found a node without children {limit:?} after its last change ({})", change.events());
        self.violation("node that is never swept", &words, change, found)
    }

    /// Returns a violation if this operation should have found the node.
    fn missed(&mut self, miss: Operation<'h>, timing: &Timing) -> Option<Diagnosis> {
        let create = self.create.filter(|create| succeeded(create) && precedes(create, &miss))?;

        // A child may be missing from a node that is there, so only its own acknowledged addition says anything.
        if miss.f() == "remove-child" {
            let added = self.children.get(&argument(&miss).ok()?).filter(|added| precedes(added, &miss))?;
            return self.violation("lost child", &format!("missed a child ({})", added.events()), *added, miss);
        }
        self.first_miss.get_or_insert(miss);

        // The node is created only once, so an acknowledged update came before the sweep.
        if let Some(added) = self.children.values().next() {
            let words = format!("missed a node that had a child ({})", added.events());
            return self.violation("node swept with a child", &words, *added, miss);
        }

        let Some(ttl) = self.ttl else {
            let words = format!("missed a container ({}) that had never lost a child", create.events());
            return self.violation("container swept early", &words, create, miss).filter(|_| !self.may_be_emptied);
        };

        let renewal = self.renewal?;
        let lived = Duration::from_nanos(miss.completion?.time.saturating_sub(renewal.invoke.time));
        let is_early = lived + CLOCK_TOLERANCE < ttl && timing.has_true_clocks(&miss) && miss.invoke.time > 0;

        let words = format!("missed a node {lived:.1?} after it was given {ttl:?} to live ({})", renewal.events());
        self.violation("node expired early", &words, renewal, miss).filter(|_| is_early)
    }

    fn violation(&self, anomaly: &str, words: &str, cause: Operation<'h>, seen: Operation<'h>) -> Option<Diagnosis> {
        let reason = format!("{} {words}", named(&seen));
        Some(Diagnosis::detailed(anomaly, Witness::of(self.key, reason, [cause, seen])))
    }
}

impl Timing {
    /// Returns true if no fault had changed a clock when the operation returned.
    fn has_true_clocks(&self, operation: &Operation<'_>) -> bool {
        self.clock_fault.is_none_or(|fault| operation.ret < Some(fault))
    }
}
