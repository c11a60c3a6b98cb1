//! The system calls that only Linux has, by their names in `nix` and `rustix`.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::SocketAddr;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc::{SIGUSR2, c_int};
use rustix::process::{Pid, Signal};

/// Declares a set of flags that nothing ever reads.
macro_rules! flags {
    ($Flags:ident: $($FLAG:ident)*) => {
        #[derive(Clone, Copy)]
        pub struct $Flags;

        impl $Flags {
            $(pub const $FLAG: $Flags = $Flags;)*

            pub fn empty() -> $Flags {
                $Flags
            }
        }

        impl std::ops::BitOr for $Flags {
            type Output = $Flags;

            fn bitor(self, _: $Flags) -> $Flags {
                $Flags
            }
        }
    };
}

pub mod sched {
    use super::{AsFd, Errno};

    flags!(CloneFlags: CLONE_NEWNET CLONE_NEWNS CLONE_NEWPID CLONE_NEWUSER);

    pub fn unshare(_: CloneFlags) -> nix::Result<()> {
        Err(Errno::ENOSYS)
    }

    pub fn setns(_namespace: impl AsFd, _: CloneFlags) -> nix::Result<()> {
        Err(Errno::ENOSYS)
    }
}

pub mod mount {
    use super::Errno;

    flags!(MsFlags: MS_BIND MS_MOVE MS_NODEV MS_NOEXEC MS_NOSUID MS_PRIVATE MS_RDONLY MS_REC MS_REMOUNT);
    flags!(MntFlags: MNT_DETACH);

    impl MsFlags {
        pub fn from_bits_truncate(_: u64) -> MsFlags {
            MsFlags
        }

        pub fn intersection(self, _: MsFlags) -> MsFlags {
            MsFlags
        }
    }

    pub fn mount<S, T, K, O>(_source: S, _target: T, _kind: K, _: MsFlags, _options: O) -> nix::Result<()> {
        Err(Errno::ENOSYS)
    }

    pub fn umount2<T>(_target: T, _: MntFlags) -> nix::Result<()> {
        Err(Errno::ENOSYS)
    }
}

pub mod prctl {
    use nix::sys::signal::Signal;

    use super::Errno;

    /// Does nothing, so the child of a process that is killed runs on to its own end.
    pub fn set_pdeathsig(_: Signal) -> nix::Result<()> {
        Ok(())
    }

    pub fn set_child_subreaper(_: bool) -> nix::Result<()> {
        Err(Errno::ENOSYS)
    }

    pub fn set_thp_disable(_: bool) -> nix::Result<()> {
        Err(Errno::ENOSYS)
    }
}

pub mod ptrace {
    pub use nix::sys::ptrace::{kill, traceme};

    pub fn getsiginfo(_: nix::unistd::Pid) -> nix::Result<()> {
        Err(super::Errno::ENOSYS)
    }
}

pub const O_PATH: c_int = 0;

/// Returns the highest signal, since there are no real-time ones.
#[expect(non_snake_case)]
pub fn SIGRTMAX() -> c_int {
    SIGUSR2
}

pub fn pipe2(_: OFlag) -> nix::Result<(OwnedFd, OwnedFd)> {
    Err(Errno::ENOSYS)
}

pub fn syncfs(_: impl AsFd) -> nix::Result<()> {
    Err(Errno::ENOSYS)
}

flags!(PidfdFlags:);

pub fn pidfd_open(_: Pid, _: PidfdFlags) -> rustix::io::Result<OwnedFd> {
    Err(rustix::io::Errno::NOSYS)
}

pub fn pidfd_send_signal(_process: impl AsFd, _: Signal) -> rustix::io::Result<()> {
    Err(rustix::io::Errno::NOSYS)
}

pub trait SocketAddrExt {
    fn from_abstract_name(_: impl AsRef<[u8]>) -> io::Result<SocketAddr> {
        crate::elsewhere::refuse()
    }
}

impl SocketAddrExt for SocketAddr {}
