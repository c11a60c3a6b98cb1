//! The user, the groups and the capabilities of a thread (credentials(7)).

use anyhow::Result;
use nix::libc;
use procfs::process::{Process, Status};
use syscalls::Sysno;

use crate::batch::Batch;

/// `_LINUX_CAPABILITY_VERSION_3` of capget(2).
const CAPABILITY_VERSION: u64 = 0x2008_0522;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    user: Ids,
    group: Ids,
    further_groups: Vec<u32>,
    effective: u64,
    permitted: u64,
    inheritable: u64,
    bounding: u64,
    ambient: u64,
    gains_no_rights: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Ids {
    real: u32,
    effective: u32,
    saved: u32,
    for_files: u32,
}

impl Ids {
    fn set(self, batch: &mut Batch, set_all: Sysno, set_for_files: Sysno) {
        batch.call(set_all, &[self.real, self.effective, self.saved].map(u64::from));
        batch.call(set_for_files, &[self.for_files.into()]);
    }
}

/// Returns the numbers of the capabilities in a set.
fn members(set: u64) -> impl Iterator<Item = u64> {
    (0..u64::BITS.into()).filter(move |bit| set >> bit & 1 != 0)
}

impl Credentials {
    pub(super) fn of(status: &Status) -> Credentials {
        Credentials {
            user: Ids { real: status.ruid, effective: status.euid, saved: status.suid, for_files: status.fuid },
            group: Ids { real: status.rgid, effective: status.egid, saved: status.sgid, for_files: status.fgid },
            further_groups: status.groups.clone(),
            effective: status.capeff,
            permitted: status.capprm,
            inheritable: status.capinh,
            bounding: status.capbnd.unwrap_or_default(),
            ambient: status.capamb.unwrap_or_default(),
            gains_no_rights: status.nonewprivs == Some(1),
        }
    }

    /// Returns those of the caller, with which each new thread begins.
    pub(crate) fn own() -> Result<Credentials> {
        Ok(Credentials::of(&Process::myself()?.status()?))
    }

    /// Gives them to a thread that has those of the tracer, together with these `SECBIT_*` (capabilities(7)).
    pub(super) fn restore(&self, batch: &mut Batch, secure_bits: u64, of_tracer: &Credentials) {
        if self == of_tracer && secure_bits == 0 {
            return;
        }

        for capability in members(of_tracer.bounding & !self.bounding) {
            batch.control(libc::PR_CAPBSET_DROP, &[capability]);
        }

        // An ordinary user may not even set the groups that it has (user_namespaces(7)).
        if self.further_groups != of_tracer.further_groups {
            let groups = batch.ids(self.further_groups.iter().copied());
            batch.call(Sysno::setgroups, &[self.further_groups.len() as u64, groups]);
        }

        // Another user would lose all capabilities, before its own are set.
        batch.control(libc::PR_SET_SECUREBITS, &[libc::SECBIT_NO_SETUID_FIXUP as u64]);
        if self.group != of_tracer.group {
            self.group.set(batch, Sysno::setresgid, Sysno::setfsgid);
        }
        if self.user != of_tracer.user {
            self.user.set(batch, Sysno::setresuid, Sysno::setfsuid);
        }
        batch.control(libc::PR_SET_SECUREBITS, &[secure_bits]);

        let sets = [self.effective, self.permitted, self.inheritable];
        let header = batch.words(&[CAPABILITY_VERSION]);
        let halves = batch.ids([0, 32].into_iter().flat_map(|shift| sets.map(|set| (set >> shift) as u32)));
        batch.call(Sysno::capset, &[header, halves]);

        for capability in members(self.ambient) {
            batch.control(libc::PR_CAP_AMBIENT, &[libc::PR_CAP_AMBIENT_RAISE as u64, capability]);
        }
        if self.gains_no_rights {
            batch.control(libc::PR_SET_NO_NEW_PRIVS, &[1]);
        }
    }
}
