//! The rights that a container engine gives only when asked, and the flags of Podman and Docker that ask for them.

use std::path::Path;
use std::{env, fs};

use crate::kernel::own_status;
use crate::kernel::procfs::process::Status;

/// The files that Podman and Docker put into each container.
const MARK_OF_PODMAN: &str = "/run/.containerenv";
const MARK_OF_DOCKER: &str = "/.dockerenv";

/// The variables that Podman and Kubernetes set there.
const MARKING_VARIABLES: [&str; 2] = ["container", "KUBERNETES_SERVICE_HOST"];

/// A capability, with its number (linux/capability.h).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "capabilities(7) describes them")]
pub enum Capability {
    Chown = 0,
    DacOverride = 1,
    Kill = 5,
    Setgid = 6,
    Setuid = 7,
    Setpcap = 8,
    NetAdmin = 12,
    NetRaw = 13,
    SysChroot = 18,
    SysPtrace = 19,
    SysAdmin = 21,
}

impl Capability {
    fn name(self) -> &'static str {
        match self {
            Capability::Chown => "CHOWN",
            Capability::DacOverride => "DAC_OVERRIDE",
            Capability::Kill => "KILL",
            Capability::Setgid => "SETGID",
            Capability::Setuid => "SETUID",
            Capability::Setpcap => "SETPCAP",
            Capability::NetAdmin => "NET_ADMIN",
            Capability::NetRaw => "NET_RAW",
            Capability::SysChroot => "SYS_CHROOT",
            Capability::SysPtrace => "SYS_PTRACE",
            Capability::SysAdmin => "SYS_ADMIN",
        }
    }

    /// Returns true if it is not in a set of capabilities. Of a set that the kernel has not told, nothing is claimed.
    fn is_absent_from(self, set: Option<u64>) -> bool {
        set.is_some_and(|set| set & (1 << self as u8) == 0)
    }
}

/// A right of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant {
    /// One capability.
    Capability(Capability),
    /// The device of FUSE.
    Fuse,
    /// No profile of AppArmor. Those of both engines forbid all mounts.
    NoAppArmor,
    /// A `/proc` of which nothing is covered. Otherwise a new user namespace cannot mount its own.
    WholeProc,
    /// No filter of system calls.
    NoSeccomp,
}

impl Grant {
    fn is_withheld(self, status: Option<&Status>) -> bool {
        match self {
            Grant::Capability(capability) => capability.is_absent_from(status.and_then(|status| status.capbnd)),
            Grant::Fuse => !Path::new("/dev/fuse").exists(),
            Grant::NoAppArmor => own_file("attr/current").contains("(enforce)"),
            Grant::WholeProc => {
                let effective = status.map(|status| status.capeff);
                Capability::SysAdmin.is_absent_from(effective) && own_file("mounts").contains(" /proc/sys ")
            }
            Grant::NoSeccomp => status.and_then(|status| status.seccomp) > Some(0),
        }
    }

    /// Returns true if much works without it, so that its absence explains a failure only if nothing else does.
    fn is_last_resort(self) -> bool {
        matches!(self, Grant::WholeProc | Grant::NoSeccomp)
    }

    fn flag(self) -> String {
        match self {
            Grant::Capability(capability) => format!("--cap-add {}", capability.name()),
            Grant::Fuse => "--device /dev/fuse".to_owned(),
            Grant::NoAppArmor => "--security-opt apparmor=unconfined".to_owned(),
            Grant::WholeProc if Path::new(MARK_OF_PODMAN).exists() => "--security-opt unmask=ALL".to_owned(),
            Grant::WholeProc => "--security-opt systempaths=unconfined".to_owned(),
            Grant::NoSeccomp => "--security-opt seccomp=unconfined".to_owned(),
        }
    }
}

/// Returns the remedy for the failure of something that needs these rights, if this process is in a container that lacks
/// some of them.
pub fn remedy(needed: &[Grant]) -> Option<String> {
    let status = own_status();
    let mut withheld: Vec<Grant> = needed.iter().copied().filter(|grant| grant.is_withheld(status.as_ref())).collect();
    if withheld.is_empty() || !is_in_container() {
        return None;
    }

    if !withheld.iter().all(|grant| grant.is_last_resort()) {
        withheld.retain(|grant| !grant.is_last_resort());
    }

    let flags: Vec<String> = withheld.into_iter().map(Grant::flag).collect();
    Some(format!("start the container with `{}`", flags.join(" ")))
}

fn is_in_container() -> bool {
    [MARK_OF_PODMAN, MARK_OF_DOCKER].iter().any(|file| Path::new(file).exists())
        || MARKING_VARIABLES.iter().any(|name| env::var_os(name).is_some())
}

/// Returns the text of a file about this process; it is empty if the kernel has none.
fn own_file(name: &str) -> String {
    fs::read_to_string(Path::new("/proc/self").join(name)).unwrap_or_default()
}
