//! The whole API of etcd: all workers share a few keys, and draw requests of every kind with every option.
//!
//! The requests are aimed by what earlier answers have shown: conditions and filters lie at the edge of a key's
//! revisions, reads and watches at the edge of the compaction, and some requests at the moment when a lease expires.
//! Nothing here decides what is right. That is up to the check `etcd-api`, which has only the history.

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
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const ETCD_API: WorkloadInfo = WorkloadInfo {
    name: "etcd-api",
    summary: "draw from the whole API of etcd; every answer and every event must be that of a model",
    like: None,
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
