//! Locks with owners: only a holder can release. A holder is a process; a client that continues as another process is
//! another holder.
//!
//! | model | `f` | legal when |
//! |---|---|---|
//! | `owned-mutex` | `acquire`, `release` | there is no holder; the caller holds |
//! | `reentrant-mutex` | `acquire`, `release` | no other process holds; the caller holds, as often as it acquired |
//! | `read-write-lock` | `acquire-read`, `release-read` | no process holds to write; the caller holds to read |
//! | | `acquire-write`, `release-write` | there is no holder; the caller holds to write |
//! | `semaphore` | `acquire`, `release` | there is a permit left; the caller holds one |
//!
//! Values are ignored. A failed operation did not happen. An operation of unknown outcome may have happened.

use grudge_checkers_history::{Operation, Outcome, Process};
use smallvec::SmallVec;

use super::{Data, Family, Meaning, Model, Needs, unknown_f};

/// A lock with owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lock {
    /// One holder, once.
    Owned,
    /// One holder, which may acquire again.
    Reentrant,
    /// Many holders that read, or one that writes.
    ReadWrite,
    /// A number of permits.
    Semaphore {
        /// The number of permits.
        permits: u32,
    },
}

/// The part of a lock that a process holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Share {
    /// All of the lock, or a permit of a semaphore.
    Own,
    /// The right to read, beside other readers.
    Read,
}

/// An operation on a lock, with the process that calls it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockOp {
    /// The process has acquired this part.
    Acquire(Process, Share),
    /// The process has released this part.
    Release(Process, Share),
}

/// The holders, each with its part and the number of times that it holds that; sorted.
pub type Holders = SmallVec<[(Process, Share, u32); 2]>;

impl Lock {
    /// Returns true if the process may acquire beside these holders.
    fn admits(self, holders: &Holders, process: Process, share: Share) -> bool {
        match (self, share) {
            (Lock::Owned, _) | (Lock::ReadWrite, Share::Own) => holders.is_empty(),
            (Lock::Reentrant, _) => holders.iter().all(|(holder, ..)| *holder == process),
            (Lock::ReadWrite, Share::Read) => holders.iter().all(|(_, held, _)| *held == Share::Read),
            (Lock::Semaphore { permits }, _) => holders.iter().map(|(.., count)| count).sum::<u32>() < permits,
        }
    }
}

impl Model for Lock {
    type State = Holders;
    type Op = LockOp;

    fn name(&self) -> &'static str {
        match self {
            Lock::Owned => "owned-mutex",
            Lock::Reentrant => "reentrant-mutex",
            Lock::ReadWrite => "read-write-lock",
            Lock::Semaphore { .. } => "semaphore",
        }
    }

    fn init(&self, _: &mut Data) -> Holders {
        Holders::new()
    }

    fn read(&self, operation: &Operation<'_>, _: &mut Data) -> Result<Meaning<LockOp>, String> {
        let process = operation.session();
        let op = match (self, operation.f()) {
            (Lock::ReadWrite, "acquire-read") => LockOp::Acquire(process, Share::Read),
            (Lock::ReadWrite, "release-read") => LockOp::Release(process, Share::Read),
            (Lock::ReadWrite, "acquire-write") => LockOp::Acquire(process, Share::Own),
            (Lock::ReadWrite, "release-write") => LockOp::Release(process, Share::Own),
            (Lock::ReadWrite, f) => {
                return Err(unknown_f(f, "`acquire-read`, `release-read`, `acquire-write` or `release-write`"));
            }
            (_, "acquire") => LockOp::Acquire(process, Share::Own),
            (_, "release") => LockOp::Release(process, Share::Own),
            (_, f) => return Err(unknown_f(f, "`acquire` or `release`")),
        };

        Ok(match operation.outcome() {
            Outcome::Ok => Meaning::Must(op),
            Outcome::Fail => Meaning::Never,
            Outcome::Info => Meaning::May(op),
        })
    }

    fn step(&self, holders: &Holders, op: &LockOp) -> Option<Holders> {
        let mut next = holders.clone();
        match *op {
            LockOp::Acquire(process, share) => {
                let place = holders.binary_search_by_key(&(process, share), |(process, share, _)| (*process, *share));
                if !self.admits(holders, process, share) {
                    return None;
                }

                match place {
                    Ok(at) => next[at].2 += 1,
                    Err(at) => next.insert(at, (process, share, 1)),
                }
            }

            LockOp::Release(process, share) => {
                let at =
                    holders.binary_search_by_key(&(process, share), |(process, share, _)| (*process, *share)).ok()?;
                next[at].2 -= 1;

                // Equal sets of holders must be equal states, or the search would not recognise them.
                next.retain(|(.., count)| *count > 0);
            }
        }

        Some(next)
    }

    fn family(&self) -> Family {
        Family::Lock
    }

    fn gives_back(&self, op: &LockOp) -> bool {
        matches!(op, LockOp::Release(..))
    }

    fn heap_bytes(&self, holders: &Holders) -> usize {
        if holders.spilled() { holders.capacity() * size_of::<(Process, Share, u32)>() } else { 0 }
    }

    /// If an acquisition and its release are taken out of a legal order, the process holds less in between, and the
    /// order stays legal: others are admitted as before, and all other releases have their acquisitions.
    fn is_paired(&self) -> bool {
        true
    }

    fn are_a_pair(&self, one: &LockOp, next: &LockOp) -> bool {
        matches!((one, next), (LockOp::Acquire(_, held), LockOp::Release(_, given)) if held == given)
    }

    fn needs(&self) -> Needs<LockOp> {
        Needs::NoOthers
    }

    fn show_op(&self, op: &LockOp, _: &Data) -> String {
        let (did, share) = match op {
            LockOp::Acquire(_, share) => ("acquired", share),
            LockOp::Release(_, share) => ("released", share),
        };

        match (self, share) {
            (Lock::ReadWrite, Share::Read) => format!("{did} to read"),
            (Lock::ReadWrite, Share::Own) => format!("{did} to write"),
            (Lock::Semaphore { .. }, _) => format!("{did} a permit"),
            (Lock::Owned | Lock::Reentrant, _) => did.to_owned(),
        }
    }

    fn show(&self, holders: &Holders, _: &Data) -> String {
        let names = || holders.iter().map(|(process, ..)| format!("process {process}")).collect::<Vec<_>>().join(", ");
        match (self, holders.is_empty()) {
            (Lock::Semaphore { permits: 1 }, true) => "the only permit is free".to_owned(),
            (Lock::Semaphore { permits }, true) => format!("all {permits} permits are free"),
            (_, true) => "the lock is free".to_owned(),
            (_, false) => format!("it is held by {}", names()),
        }
    }
}
