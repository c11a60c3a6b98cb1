//! The watches of one connection, and the events that it is owed before its next reply.

use std::collections::BTreeSet;

use super::access::Caller;
use super::tree::{Stamp, Tree, Znode, below, parent_of};
use super::writes::Edit;
use crate::recipes::znodes::{Change, Permission, WatchEvent, WatchLists, WatchType};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Watch {
    Data,
    Children,
    Persistent,
    Recursive,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Armed {
    path: String,
    watch: Watch,
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Watches {
    caller: Caller,
    armed: BTreeSet<Armed>,
    /// The groups come in this order.
    owed: Vec<Group>,
}

/// Events that may come in any order.
#[derive(Clone, Default, PartialEq, Eq)]
struct Group {
    required: Vec<WatchEvent>,
    /// Those that some servers send, and others do not.
    optional: Vec<WatchEvent>,
}

/// Other events have come than were owed.
pub(in crate::recipes::znodes) struct EventMismatch {
    pub anomaly: &'static str,
    pub owed: Vec<WatchEvent>,
}

/// Whether a connection may read the znode of an event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Visibility {
    Readable,
    Hidden,
    /// Its list has changed within the transaction, so servers may judge by either.
    Unclear,
}

fn event(change: Change, path: &str) -> WatchEvent {
    WatchEvent { change, path: path.to_owned() }
}

impl Watches {
    pub(super) fn log_in(&mut self, caller: &Caller) {
        self.caller.clone_from(caller);
    }

    pub(super) fn arm(&mut self, path: &str, watch: Watch) {
        self.armed.insert(Armed { path: path.to_owned(), watch });
    }

    pub(super) fn has(&self, path: &str, of: WatchType) -> bool {
        self.armed.iter().any(|armed| armed.is(path, of))
    }

    /// Disarms watches, and returns true if there were any.
    pub(super) fn remove(&mut self, path: &str, of: WatchType) -> bool {
        let had_any = self.has(path, of);
        self.armed.retain(|armed| !armed.is(path, of));
        had_any
    }

    /// Notes the events of edits whose order is not promised. The tree is that after their transaction.
    pub(super) fn fire(&mut self, edits: &[Edit], tree: &Tree) {
        let mut group = Group::default();
        for edit in edits {
            let visibility = |is_readable| if is_readable { Visibility::Readable } else { Visibility::Hidden };
            let of_znode = visibility(self.caller.may(Permission::Read, &edit.acl));
            self.trigger(event(edit.change, &edit.path), of_znode, &mut group);

            if let Some(parent) = parent_of(&edit.path).filter(|_| edit.change != Change::DataChanged) {
                let of_parent = match tree.get(parent) {
                    Ok(now) if now.acl == edit.parent_acl => visibility(self.caller.may(Permission::Read, &now.acl)),
                    _ => Visibility::Unclear,
                };
                self.trigger(event(Change::ChildrenChanged, parent), of_parent, &mut group);
            }
        }

        if group != Group::default() {
            self.owed.push(group);
        }
    }

    /// Notes an event once, however many watches cover it, and disarms those that fire only once.
    fn trigger(&mut self, event: WatchEvent, visibility: Visibility, group: &mut Group) {
        let is_covered = self.armed.iter().any(|armed| armed.covers(&event));
        let count = self.armed.len();
        self.armed.retain(|armed| armed.watch >= Watch::Persistent || !armed.covers(&event));
        let has_fired_once = self.armed.len() < count;

        match visibility {
            Visibility::Readable if is_covered => group.required.push(event),
            Visibility::Unclear if is_covered => group.optional.push(event),

            // A persistent watch must not betray a znode (CVE-2024-23944). ZooKeeper's repair silences the others, too.
            Visibility::Hidden if has_fired_once => group.optional.push(event),
            _ => {}
        }
    }

    /// Arms the watches of an earlier connection, or notes the events that they have missed. If the zxid of a change is
    /// not known well enough, the events that have arrived decide.
    pub(super) fn restore(&mut self, lists: &WatchLists, tree: &Tree, arrived: &[WatchEvent]) {
        let missed = |path: &str, change: Change, stamp: fn(&Znode) -> Stamp| match tree.get(path) {
            Ok(znode) => {
                let has_changed = stamp(znode).is_after(lists.zxid);
                has_changed.unwrap_or_else(|| arrived.contains(&event(change, path))).then_some(change)
            }
            Err(_) => Some(Change::Deleted),
        };

        let mut group = Group::default();
        let mut restore = |path: &str, watch, missed: Option<Change>| match missed {
            // ZooKeeper 3.9.6 keeps a change from a client that may not read the znode, here too.
            Some(change) if tree.get(path).is_ok_and(|znode| !self.caller.may(Permission::Read, &znode.acl)) => {
                group.optional.push(event(change, path));
            }
            Some(change) => group.required.push(event(change, path)),
            None => self.arm(path, watch),
        };

        for path in &lists.data {
            restore(path, Watch::Data, missed(path, Change::DataChanged, |znode| znode.data_changed));
        }
        for path in &lists.missing {
            restore(path, Watch::Data, tree.get(path).ok().map(|_| Change::Created));
        }
        for path in &lists.children {
            restore(path, Watch::Children, missed(path, Change::ChildrenChanged, |znode| znode.children_changed));
        }

        // Persistent watches are not told what they have missed.
        lists.persistent.iter().for_each(|path| restore(path, Watch::Persistent, None));
        lists.recursive.iter().for_each(|path| restore(path, Watch::Recursive, None));
        self.owed.push(group);
    }

    /// Compares the events that have arrived before a reply with those that are owed.
    pub(super) fn deliver(&mut self, arrived: &[WatchEvent]) -> Result<(), EventMismatch> {
        let groups = std::mem::take(&mut self.owed);

        // Optional events leave it open where a group ends.
        let mut ends = BTreeSet::from([0]);
        for group in &groups {
            ends = ends.iter().flat_map(|start| group.ends(arrived, *start)).collect();
        }
        if ends.contains(&arrived.len()) {
            return Ok(());
        }

        let owed: Vec<WatchEvent> = groups.iter().flat_map(|group| &group.required).cloned().collect();
        let optional: Vec<WatchEvent> = groups.into_iter().flat_map(|group| group.optional).collect();
        let anomaly = match without(arrived, &owed) {
            None => "missed event",
            Some(others) if without(&optional, &others).is_none() => "extra event",
            Some(_) => "events out of order",
        };
        Err(EventMismatch { anomaly, owed })
    }
}

impl Armed {
    fn is(&self, path: &str, of: WatchType) -> bool {
        let is_of_type = match of {
            WatchType::Children => self.watch == Watch::Children,
            WatchType::Data => self.watch == Watch::Data,
            WatchType::Any => true,
        };
        is_of_type && self.path == path
    }

    fn covers(&self, WatchEvent { change, path }: &WatchEvent) -> bool {
        let is_own = self.path == *path;
        match self.watch {
            Watch::Data => is_own && *change != Change::ChildrenChanged,
            Watch::Children => is_own && matches!(change, Change::ChildrenChanged | Change::Deleted),
            Watch::Persistent => is_own,
            Watch::Recursive => (is_own || below(path, &self.path).is_some()) && *change != Change::ChildrenChanged,
        }
    }
}

impl Group {
    /// Returns the positions among the arrived events at which it can end, if it begins at `start`.
    fn ends(&self, arrived: &[WatchEvent], start: usize) -> Vec<usize> {
        let fits = |events: &[WatchEvent]| {
            without(events, &self.required).is_some_and(|others| without(&self.optional, &others).is_some())
        };

        let first = start + self.required.len();
        (first..=first + self.optional.len()).filter(|end| arrived.get(start..*end).is_some_and(fits)).collect()
    }
}

/// Takes some events out of a list, each once. Returns none if it lacks one.
fn without(all: &[WatchEvent], some: &[WatchEvent]) -> Option<Vec<WatchEvent>> {
    let mut rest = all.to_vec();
    for event in some {
        rest.swap_remove(rest.iter().position(|other| other == event)?);
    }
    Some(rest)
}
