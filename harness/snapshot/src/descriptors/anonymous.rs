//! The objects of the kernel that have no inode of their own.
//!
//! A world keeps the state of an eventfd, a timerfd and its programs' epolls itself. The kernel's objects
//! only stand in for them, and so need nothing but their type.

use std::os::fd::{BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::ptr;

use anyhow::{Context, Result, bail, ensure};
use nix::errno::Errno;
use nix::libc;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use syscalls::Sysno;

use super::Info;

/// The fourth argument, which only signalfd(2) has.
const NO_FLAGS: u64 = 0;

pub(super) enum Anonymous {
    Counter,
    Timer,
    /// A signalfd with this mask.
    Signals(u64),
    Inotify,
    /// A pidfd of the process with this id.
    Process(u64),
    /// Only the tracer's own epoll watches anything.
    Epoll(Vec<Watch>),
}

/// A descriptor of the tracer that an epoll watches.
pub(super) struct Watch {
    descriptor: RawFd,
    events: u32,
    data: u64,
}

impl Anonymous {
    /// Recognizes one by what follows `anon_inode:` in its link.
    pub(super) fn read(name: &str, info: &Info) -> Result<Anonymous> {
        Ok(match name {
            "[eventfd]" => Anonymous::Counter,
            "[timerfd]" => Anonymous::Timer,
            "[signalfd]" => Anonymous::Signals(u64::from_str_radix(info.field("sigmask"), 16)?),
            "[eventpoll]" => Anonymous::Epoll(info.all("tfd").filter_map(Watch::parse).collect()),
            "[pidfd]" => {
                Anonymous::Process(info.field("Pid").parse().context("it waits for a process that has ended")?)
            }
            "inotify" => {
                ensure!(info.all("inotify wd").next().is_none(), "it watches files with inotify");
                Anonymous::Inotify
            }
            _ => bail!("it has a descriptor of the type {name}"),
        })
    }

    pub(super) fn create(&self) -> Result<OwnedFd> {
        let (call, [a, b, c]) = match self {
            Anonymous::Counter => (Sysno::eventfd2, [0, 0, 0]),
            Anonymous::Timer => (Sysno::timerfd_create, [libc::CLOCK_MONOTONIC as u64, 0, 0]),
            Anonymous::Signals(mask) => {
                (Sysno::signalfd4, [u64::MAX, ptr::from_ref(mask) as u64, size_of_val(mask) as u64])
            }
            Anonymous::Inotify => (Sysno::inotify_init1, [0, 0, 0]),
            Anonymous::Process(pid) => (Sysno::pidfd_open, [*pid, 0, 0]),
            Anonymous::Epoll(_) => return Ok(Epoll::new(EpollCreateFlags::empty())?.0),
        };

        // SAFETY: the only pointer leads to a set of signals, and each of these calls returns a new descriptor.
        unsafe { Ok(OwnedFd::from_raw_fd(Errno::result(libc::syscall(call.id().into(), a, b, c, NO_FLAGS))? as RawFd)) }
    }

    /// Lets an epoll watch the descriptors of the tracer again, once those are restored.
    pub(super) fn complete(&self, new: &OwnedFd) -> Result<()> {
        let Anonymous::Epoll(watches) = self else { return Ok(()) };
        let epoll = Epoll(new.try_clone()?);

        for Watch { descriptor, events, data } in watches {
            // SAFETY: the tracer had it open at the snapshot, and has got it back.
            let watched = unsafe { BorrowedFd::borrow_raw(*descriptor) };
            epoll.add(watched, EpollEvent::new(EpollFlags::from_bits_retain(events.cast_signed()), *data))?;
        }
        Ok(())
    }
}

impl Watch {
    /// Parses a line such as `5 events: 19 data: 7 pos:0 ino:4d2 sdev:f`. Returns none if that descriptor was closed,
    /// since an epoll lists it for as long as any process has its file.
    fn parse(line: &str) -> Option<Watch> {
        let [descriptor, _, events, _, data, _, inode, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let hexadecimal = |text| u64::from_str_radix(text, 16).ok();

        let descriptor = descriptor.parse().ok()?;
        let present = std::fs::metadata(format!("/proc/self/fd/{descriptor}")).ok()?;
        let is_open = Some(present.ino()) == hexadecimal(inode.strip_prefix("ino:")?);
        is_open.then_some(Watch { descriptor, events: hexadecimal(events)? as u32, data: hexadecimal(data)? })
    }
}
