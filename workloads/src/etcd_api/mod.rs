//! The whole API of etcd: all workers share a few keys, and draw requests of every kind with every option.
//!
//! The requests are aimed by what earlier answers have shown: conditions and filters lie at the edge of a key's
//! revisions, reads and watches at the edge of the compaction, and some requests at the moment when a lease expires.
//! Nothing here decides what is right. That is up to the check `etcd-api`, which has only the history.
//!
//! # Requests
//!
//! - `range`: keys, ranges and prefixes; limits, orders and filters; past, compacted and future revisions; serializable
//!   reads.
//! - `put`, `delete-range`: a few values of up to 32 KiB, `prev_kv`, leases, `ignore_value` and `ignore_lease`.
//! - `txn`: all comparisons, of ranges too; nested and large transactions; duplicate keys and other mistakes.
//! - `compact`: compactions, each followed by a read and a watch at its boundary.
//! - `lease-grant`, `lease-revoke`, `lease-keep-alive`, `lease-time-to-live`, `lease-list`: ids that the client
//!   chooses, ids already in use, and requests at the moment of an expiry.
//! - `watch-open`, `watch-create`, `watch-cancel`, `watch-progress`, `watch`: several watches on a stream, with
//!   filters, `prev_kv` and any start revision. Any client resumes those of a lost stream. `watch` only collects the
//!   events that have arrived.
//! - `lock`, `unlock`, `campaign`, `proclaim`, `resign`, `leader`: one queue for both services, outdated leaders, and
//!   waiters that give up. A simulation of state machines lacks these.
//! - `member-list`, `member-add`, `member-promote`, `member-remove`: one learner at a time, at an unused loopback
//!   address; the last may remain after the run. Voters never change. etcd adds a learner only after 5 s without
//!   faults.
//! - `move-leader`, `defragment`, `hash-kv`: any member as the successor, and each hash twice.
//!
//! No message is large enough to be fragmented or to reach the size limit. `lease-list`, `lease-time-to-live` and
//! `member-list` are sent after a linearizable read, since etcd answers them from one node's memory. After the faults,
//! each client repeats its last timed-out request of each kind, except for locks, streams and changes of members.

mod admin;
mod dice;
mod keys;
mod last_phase;
mod leases;
mod main_phase;
mod mix;
mod planner;
mod queues;
mod revisions;
mod streams;
mod timed_out;

use std::sync::{Arc, Mutex};

use self::last_phase::LastPhase;
use self::main_phase::{LastMoments, MainPhase};
use self::planner::{Planner, SharedPlanner};
use crate::check::Check;
use crate::client::Program;
use crate::generator::Build;
use crate::operation::Declaration;
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const ETCD_API: WorkloadInfo = WorkloadInfo {
    name: "etcd-api",
    summary: "draw from the whole API of etcd; every answer and every event must be that of a model",
    like: None,
    declared: &[
        Declaration::reads_and_writes("watch").local(),
        Declaration::touches_no_data("watch-cancel").local(),
        Declaration::touches_no_data("watch-progress").local(),
    ],
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

/// The requests of etcd's API that no workload sends.
const UNSENT: [&str; 5] = ["observe", "member-update", "alarm", "hash", "snapshot"];

pub(crate) fn requests() -> Vec<&'static str> {
    [grudge_checkers::etcd::Request::NAMES, &UNSENT].concat()
}

fn build(Setup { options, .. }: &Setup<'_>) -> Behaviour {
    let planner = SharedPlanner(Arc::new(Mutex::new(Planner::new(options))));

    let paced = options.paced(MainPhase(planner.clone()).boxed());
    let main = options.until_the_end(LastMoments { planner: planner.clone(), paced }.boxed());

    let liveness = LastPhase::new(planner).patient(RETRY_PAUSE).boxed();
    Behaviour { main, liveness, checks: vec![Check::named("etcd-api")] }
}
