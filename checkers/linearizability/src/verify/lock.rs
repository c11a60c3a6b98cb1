//! Reference model of locks with owners.

use std::collections::BTreeMap;

use grudge_checkers_history::{Action, Operation, Process};

use super::Replay;
use crate::models::Lock;

impl Replay for Lock {
    /// Number of times that each process holds the lock for reading, and otherwise.
    type Memory = BTreeMap<Process, [u32; 2]>;

    fn start(&self) -> Self::Memory {
        BTreeMap::new()
    }

    fn apply(&self, memory: &mut Self::Memory, operation: &Operation<'_>) -> bool {
        let process = operation.session();
        let f = operation.f();

        // Index 0 counts read locks, index 1 all others.
        let kind = usize::from(!f.ends_with("-read"));
        let reading: u32 = memory.values().map(|held| held[0]).sum();
        let others: u32 = memory.values().map(|held| held[1]).sum();
        let own = memory.entry(process).or_default();

        if self.gives_back(operation) {
            let holds = own[kind] > 0;
            own[kind] = own[kind].saturating_sub(1);
            return holds;
        }

        let legal = match self {
            Lock::Owned => others == 0,

            // A reentrant lock may be acquired if all its holds are the caller's own.
            Lock::Reentrant => others == own[1],
            Lock::ReadWrite if f.ends_with("-read") => others == 0,
            Lock::ReadWrite => reading + others == 0,
            Lock::Semaphore { permits } => others < *permits,
        };

        own[kind] += 1;
        legal
    }

    fn are_a_pair(&self, one: &Operation<'_>, next: &Operation<'_>) -> bool {
        one.f().strip_prefix("acquire").is_some_and(|what| next.f().strip_prefix("release") == Some(what))
    }

    fn gives_back(&self, operation: &Operation<'_>) -> bool {
        Action::of(operation.f()) == Some(Action::Release)
    }

    fn is_same(&self, one: &Self::Memory, other: &Self::Memory) -> bool {
        let holds = |(_, held): &(&Process, &[u32; 2])| **held != [0, 0];
        one.iter().filter(holds).eq(other.iter().filter(holds))
    }
}
