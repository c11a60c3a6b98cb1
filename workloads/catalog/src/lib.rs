//! The names of the workloads. With these a system file can be checked, without the generators and checkers that
//! `grudge-workloads` has for each name.

pub mod maelstrom;

use std::sync::OnceLock;

/// The built-in workloads that any system may support, in the order in which they are shown.
pub const BUILT_IN: &[&str] = &[
    "register",
    "register-synced",
    "register-local",
    "register-unsynced",
    "register-eventual",
    "lock",
    "lock-unfenced",
    "set",
    "set-eventual",
    "multi",
    "session",
    "lease",
    "watch",
    "etcd-api",
    "persistent-watch",
    "container",
    "ttl",
    "reconfig",
    "zookeeper-api",
    "log",
    "lock-naive",
    "lock-fair",
    "lock-reentrant",
    "lock-read-write",
    "lock-multi",
    "semaphore",
    "election",
    "barrier",
    "double-barrier",
    "queue",
    "queue-at-least-once",
    "ids",
    "config",
    "service-registry",
    "group",
    "load-balancer",
    "list-append",
    "rw-register",
    "lost-update",
    "write-skew",
    "long-fork",
    "monotonic",
    "adya-g2",
    "bank",
    "members",
    "churn",
];

/// Those of them that test an optional feature, which a system of a supported protocol may well lack.
pub const EXTENSIONS: &[&str] = &["persistent-watch", "container", "ttl", "reconfig"];

/// The workload that a client program plans itself. It is in no list, since it has no operations and no checks without
/// its program.
pub const PLAN: &str = "plan";

/// The workloads that the program has added.
static OWN: OnceLock<Vec<&'static str>> = OnceLock::new();

/// Adds the names of a program's workloads. Returns false if it has done so before.
#[must_use]
pub fn extend(own: Vec<&'static str>) -> bool {
    OWN.set(own).is_ok()
}

/// Returns the workloads that any system may support: the built-in ones, and those of the program.
pub fn list() -> impl Iterator<Item = &'static str> {
    BUILT_IN.iter().chain(OWN.get().into_iter().flatten()).copied()
}

/// Returns those, and the workloads that only the nodes of Maelstrom support.
pub fn all() -> impl Iterator<Item = &'static str> {
    list().chain(maelstrom::WORKLOADS.iter().copied())
}
