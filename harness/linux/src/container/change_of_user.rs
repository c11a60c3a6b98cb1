//! Lets a process become the [`User`] of its node.

use std::{fs, io};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};
use rustix::thread::{
    CapabilitiesSecureBits, CapabilitySet, CapabilitySets, capabilities, configure_capability_in_ambient_set,
    set_capabilities, set_capabilities_secure_bits,
};

use super::user::User;

impl User {
    /// Changes the calling process, which has one thread, to this user.
    pub(super) fn assume(&self) -> io::Result<()> {
        if !self.mapped {
            unshare(CloneFlags::CLONE_NEWUSER)?;
            fs::write("/proc/self/setgroups", "deny")?;
            fs::write("/proc/self/gid_map", format!("{} 0 1", self.gid))?;
            return fs::write("/proc/self/uid_map", format!("{} 0 1", self.uid));
        }

        // The run may lie in a home folder that the user cannot enter, so it keeps the capability to pass. Without this
        // bit, access(2) would ignore the capability.
        set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)?;
        setgroups(&self.groups)?;
        setgid(Gid::from_raw(self.gid))?;
        setuid(Uid::from_raw(self.uid))?;

        // Docker grants only the wider one of the two by default.
        let narrow = capabilities(None)?.permitted.contains(CapabilitySet::DAC_READ_SEARCH);
        let kept = if narrow { CapabilitySet::DAC_READ_SEARCH } else { CapabilitySet::DAC_OVERRIDE };
        set_capabilities(None, CapabilitySets { effective: kept, permitted: kept, inheritable: kept })?;
        Ok(configure_capability_in_ambient_set(kept, true)?)
    }
}
