//! The structures that programs exchange with a 64-bit Linux.
//!
//! Those of the crate `libc` hide their padding, so that copying them would give a program undefined bytes, and a run would
//! not repeat. The tests compare the layouts.

pub(crate) mod elf;
mod files;
mod interfaces;
mod machine;
mod plain;
mod pointer;
mod signals;
mod sockets;
mod time;

pub(crate) use files::*;
pub(crate) use interfaces::*;
pub(crate) use machine::*;
pub(crate) use plain::{Plain, bytes_of, split_value};
pub(crate) use pointer::{Buffer, Fd, Pointer, Room};
pub(crate) use signals::*;
pub(crate) use sockets::*;
pub(crate) use time::*;

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    use std::mem::offset_of;

    use nix::libc;

    use super::*;

    #[test]
    fn whole_structures_have_the_sizes_of_the_c_library() {
        assert_eq!(size_of::<Itimerspec>(), size_of::<libc::itimerspec>());
        assert_eq!(size_of::<Itimerval>(), size_of::<libc::itimerval>());
        assert_eq!(size_of::<Timex>(), size_of::<libc::timex>());
        assert_eq!(size_of::<Tms>(), size_of::<libc::tms>());
        assert_eq!(size_of::<Rusage>(), size_of::<libc::rusage>());
        assert_eq!(size_of::<SignalInfo>(), size_of::<libc::siginfo_t>());
        assert_eq!(size_of::<TimerSignal>(), size_of::<libc::siginfo_t>());
        assert_eq!(size_of::<OpenHow>(), size_of::<libc::open_how>());
        assert_eq!(size_of::<Utimbuf>(), size_of::<libc::utimbuf>());
        assert_eq!(size_of::<Statx>(), size_of::<libc::statx>());
        assert_eq!(size_of::<Msghdr>(), size_of::<libc::msghdr>());
        assert_eq!(size_of::<Mmsghdr>(), size_of::<libc::mmsghdr>());
        assert_eq!(size_of::<Cmsghdr>(), size_of::<libc::cmsghdr>());
        assert_eq!(size_of::<Ifconf>(), size_of::<libc::ifconf>());
        assert_eq!(size_of::<Sysinfo>(), size_of::<libc::sysinfo>());
        assert_eq!(size_of::<SockaddrIn>(), size_of::<libc::sockaddr_in>());
        assert_eq!(size_of::<SockaddrNl>(), size_of::<libc::sockaddr_nl>());
        assert_eq!(size_of::<Linger>(), size_of::<libc::linger>());
        assert_eq!(size_of::<Ifreq>(), size_of::<libc::ifreq>());
        assert_eq!(size_of::<Nlmsghdr>(), size_of::<libc::nlmsghdr>());
        assert_eq!(size_of::<SockFilter>(), size_of::<libc::sock_filter>());
        assert_eq!(size_of::<SockFprog>(), size_of::<libc::sock_fprog>());
        assert_eq!(size_of::<elf::Header>(), size_of::<libc::Elf64_Ehdr>());
        assert_eq!(size_of::<elf::Segment>(), size_of::<libc::Elf64_Phdr>());
        assert_eq!(size_of::<elf::Symbol>(), size_of::<libc::Elf64_Sym>());
    }

    #[test]
    fn fields_lie_where_the_c_library_has_them() {
        assert_eq!(offset_of!(Timex, time), offset_of!(libc::timex, time));
        assert_eq!(offset_of!(Timex, tick), offset_of!(libc::timex, tick));
        assert_eq!(offset_of!(Sigevent, thread), offset_of!(libc::sigevent, sigev_notify_thread_id));
        assert_eq!(offset_of!(Statfs, fragment_size), offset_of!(libc::statfs, f_frsize));
        assert_eq!(offset_of!(Statx, mode), offset_of!(libc::statx, stx_mode));
        assert_eq!(offset_of!(Statx, modified), offset_of!(libc::statx, stx_mtime));
        assert_eq!(offset_of!(Statx, device), offset_of!(libc::statx, stx_dev_major));
        assert_eq!(offset_of!(Msghdr, control_length), offset_of!(libc::msghdr, msg_controllen));
        assert_eq!(offset_of!(Msghdr, flags), offset_of!(libc::msghdr, msg_flags));
        assert_eq!(offset_of!(Msghdr, control_length) + offset_of!(MsghdrEnd, flags), offset_of!(Msghdr, flags));
        assert_eq!(offset_of!(TcpInfo, path_mtu), offset_of!(libc::tcp_info, tcpi_pmtu));
        assert_eq!(offset_of!(TcpInfo, congestion_window), offset_of!(libc::tcp_info, tcpi_snd_cwnd));
        assert_eq!(offset_of!(Dirent, name), offset_of!(libc::dirent64, d_name));
        assert_eq!(offset_of!(Sysinfo, processes), offset_of!(libc::sysinfo, procs));
        assert_eq!(offset_of!(Sysinfo, memory_unit), offset_of!(libc::sysinfo, mem_unit));
        assert_eq!(size_of::<SockaddrIn6>(), offset_of!(libc::sockaddr_in6, sin6_scope_id));
    }
}
