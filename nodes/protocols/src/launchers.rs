//! The code that runs each protocol, as a process or in the simulator.

use grudge_nodes_core::service::Launcher;
use grudge_nodes_raft::kv::KvReplica;

use crate::{MultiPaxos, commit, paxos, replication, swim};

/// Registers with basic Paxos.
pub static PAXOS: Launcher = Launcher::of::<paxos::basic::BasicPaxos>();
/// Registers with fast Paxos.
pub static FAST_PAXOS: Launcher = Launcher::of::<paxos::fast::FastPaxos>();
/// Bank accounts with two-phase commit.
pub static TWO_PHASE: Launcher = Launcher::of::<commit::two_phase::TwoPhase>();
/// Bank accounts with three-phase commit.
pub static THREE_PHASE: Launcher = Launcher::of::<commit::three_phase::ThreePhase>();
/// Registers on a primary with backups.
pub static PRIMARY_BACKUP: Launcher = Launcher::of::<replication::primary_backup::PrimaryBackup>();
/// Registers with quorums.
pub static QUORUM: Launcher = Launcher::of::<replication::quorum::Quorum>();
/// Group membership by gossip.
pub static SWIM: Launcher = Launcher::of::<swim::SwimService>();

#[used]
static EVENT_LOOPS: fn() = grudge_nodes_core::runtime::event_loops::compile::<KvReplica<MultiPaxos>>;
