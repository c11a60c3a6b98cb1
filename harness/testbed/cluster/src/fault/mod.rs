//! Faults: what each does, where it can run, how it is injected, and how it is measured.
//!
//! Each kind of fault is a module of [`kinds`] with a type that implements [`definition::Definition`], and a line in
//! the list below. Its file has all that belongs to it: its name and help, its colour in plots, the backends that
//! support it, its check of this machine, random parameters for plans, simpler variants for minimising, its
//! injection into real processes, and the state that it wants in virtual time.
//!
//! An injected fault counts only with a [`Receipt`], measured where the fault acts. It is undone by its
//! [`active::ActiveFault`], with a receipt of its own.

pub(crate) mod about;
mod active;
mod calls;
mod definition;
mod kinds;
#[macro_use]
mod dispatch;
pub(crate) mod evidence;
mod failpoints;
mod file_watch;
mod inject;
mod late_exits;
mod mechanisms;
mod processes;
mod proof;
pub(crate) mod receipt;
mod recovery;
mod replacement;
mod restart_policy;
mod shutdown;
pub mod simulation;
pub mod targets;
mod tolerated;

use std::collections::BTreeSet;
use std::fmt;

pub use about::{About, BackendKind};
use clap::ValueEnum;
use clap::builder::PossibleValue;
use definition::{Definition, Injection, Site};
pub use definition::{Harm, OtherFaults};
pub use evidence::{
    ActionResult, ChangedFile, ChangedVersion, ClockOffset, ClockReading, CpuUsage, DiskCheck, Evidence, FlippedBit,
    HeldThread, LinkSample, MemoryUsage, NamedLink, NodeExit, PowerLoss, ProcessState, RestartedProcess,
    SimulatedEffect, WipedDisk,
};
pub use file_watch::HeldCall;
use futures::future::BoxFuture;
pub use grudge_linux::disk::{DiskDefect, FileChoice, FileDamage, FilePattern};
use grudge_system::{FILL_ACTION, System};
pub use inject::{BegunFault, InjectedFault};
pub use kinds::action::ActionFault;
pub use kinds::client::{ClientFault, ClientTrouble};
pub use kinds::clock::{ClockChange, ClockFault, Clocks};
pub use kinds::cpu::CpuFault;
pub use kinds::disk::DiskFault;
pub use kinds::file::FileFault;
pub use kinds::kill::KillFault;
pub use kinds::member::{MemberFault, Standing};
pub use kinds::memory::MemoryFault;
pub use kinds::messages::MessageFault;
pub use kinds::packets::{Direction, PacketFault};
pub use kinds::partition::{LinkControl, PartitionFault, Partitions};
pub use kinds::pause::PauseFault;
pub use kinds::power::PowerFault;
pub use kinds::preempt::PreemptFault;
pub use kinds::release::{DowngradeFault, UpgradeFault};
pub use kinds::reset::ResetFault;
pub use kinds::restart::{RestartFault, RestartPattern};
pub use kinds::restore::RestoreFault;
pub use kinds::stall::StallFault;
pub use kinds::stop::{StopFault, StopSignal};
pub use kinds::thread::ThreadFault;
pub use kinds::wipe::WipeFault;
pub use proof::Proof;
use rand_chacha::ChaCha8Rng;
pub use receipt::{FaultError, Receipt};
use serde::{Deserialize, Serialize};
use simulation::{LinkFaults, NodeFaults};
pub use targets::{CLIENTS, ClientTargets, PartitionShape, RoleTargets, Targets, known_targets};
use targets::{ClusterView, KnownRoles, Resolved, Selector};

use crate::cluster::ClusterState;
pub use crate::cluster::Preparation;

faults! {
    Partition(PartitionFault),
    Pause(PauseFault),
    Kill(KillFault),
    Power(PowerFault),
    Clock(ClockFault),
    Disk(DiskFault),
    Packets(PacketFault),
    Thread(ThreadFault),
    Restart(RestartFault),
    Reset(ResetFault),
    Cpu(CpuFault),
    Memory(MemoryFault),
    Member(MemberFault),
    Client(ClientFault),
    Stop(StopFault),
    Wipe(WipeFault),
    File(FileFault),
    Action(ActionFault),
    Upgrade(UpgradeFault),
    Downgrade(DowngradeFault),
    Messages(MessageFault),
    Stall(StallFault),
    Preempt(PreemptFault),
    Restore(RestoreFault),
}

impl Fault {
    /// Returns true if it changes what a workload takes for its own, so that a correct system would fail.
    #[must_use]
    pub fn disturbs(&self, workload: &str, backend: BackendKind) -> bool {
        match self {
            // A restored cluster has the founders as its members. A simulation restores only while they are.
            Fault::Restore(_) => backend != BackendKind::Simulation && matches!(workload, "reconfig" | "etcd-api"),
            Fault::Action(action) => action.name == FILL_ACTION && workload == "etcd-api",
            _ => false,
        }
    }

    /// Picks its targets of this moment. Returns them, and the fault that hits exactly these again.
    ///
    /// # Errors
    /// It has no target at the moment, or cannot begin beside the active faults.
    pub fn choose_targets(
        &self,
        view: &ClusterView<'_>,
        active: Vec<(&'static About, &Resolved)>,
        rng: &mut ChaCha8Rng,
    ) -> Result<(Resolved, Fault), String> {
        let own = self.kind().about();
        if let Some((other, _)) = active.iter().find(|(other, _)| own.is_exclusive || other.is_exclusive) {
            return Err(format!("`{}` cannot begin while `{}` is active", own.name, other.name));
        }

        let hit = self.resolve(view, rng)?;
        if let Some(why) = self.conflict(&hit, &OtherFaults { names: view.names, active }) {
            return Err(why);
        }

        let exact = self.exactly(&hit, view.names);
        Ok((hit, exact))
    }
}

impl FaultKind {
    /// The kinds that end a node's process without warning, and leave it its data.
    pub const CRASHES: [FaultKind; 2] = [FaultKind::Kill, FaultKind::Power];

    pub fn is_crash(self) -> bool {
        FaultKind::CRASHES.contains(&self)
    }

    /// Returns true if it may take writes away that a node has not synced.
    pub fn loses_writes(self) -> bool {
        matches!(self, FaultKind::Power | FaultKind::Disk)
    }

    /// Returns its name in commands, test files and histories.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.about().name
    }

    /// Returns the kind of that name.
    #[must_use]
    pub fn named(name: &str) -> Option<FaultKind> {
        FaultKind::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Returns the names of all kinds.
    pub fn names() -> Vec<&'static str> {
        FaultKind::ALL.iter().map(|kind| kind.name()).collect()
    }

    /// Returns true if a backend can inject it.
    #[must_use]
    pub fn supports(self, backend: BackendKind) -> bool {
        self.about().supports(backend)
    }

    /// Returns true if a test injects it unless its faults are named. In simulation, all are.
    #[must_use]
    pub fn is_default(self, backend: BackendKind) -> bool {
        match backend {
            BackendKind::Processes | BackendKind::Hosts | BackendKind::Programs => self.about().by_default,
            BackendKind::Simulation => self.supports(backend),
        }
    }

    /// Returns all kinds that a backend can inject.
    pub fn all(backend: BackendKind) -> impl Iterator<Item = FaultKind> {
        FaultKind::ALL.iter().copied().filter(move |kind| kind.supports(backend))
    }
}

/// Returns the preparations that a cluster needs at its start for these faults.
pub fn preparations(kinds: impl IntoIterator<Item = FaultKind>) -> BTreeSet<Preparation> {
    kinds.into_iter().filter_map(|kind| kind.about().preparation).collect()
}

impl ValueEnum for FaultKind {
    fn value_variants<'a>() -> &'a [FaultKind] {
        FaultKind::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.name()).help(self.about().help_with_worlds()))
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Draws a fault of one kind.
fn draw<F: Definition>(roles: KnownRoles, rng: &mut ChaCha8Rng) -> F {
    let mut targets = F::likely_targets();
    targets.retain(|(_, target)| roles.can_resolve(target));
    F::draw(definition::weighted(&targets, rng), rng)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_one_name_everywhere() {
        for kind in FaultKind::ALL {
            assert_eq!(serde_json::to_value(kind).expect("a kind serialises"), kind.name());
        }
    }
}
