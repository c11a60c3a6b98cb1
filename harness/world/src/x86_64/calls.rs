//! The calls that newer architectures lack. Most are older forms of [common ones](crate::calls::evaluate).

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use crate::abi::Pointer;
use crate::calls::arguments::Timeout;
use crate::calls::attributes::{self, NewTimes, Target};
use crate::calls::names::{self, NewName};
use crate::calls::{Call, CallError, CallResult, Outcome, Subject};
use crate::calls::{descriptors, links, named_pipes, opening, polling, processes, signals};
use crate::time::ClockKind;
use crate::timers::{IntervalTimer, Setting};
use crate::tracee::{CallRegisters, Registers};
use crate::world::World;

/// fstatat(2), whose name differs between architectures.
pub(crate) const STAT_AT: Sysno = Sysno::newfstatat;

/// All calls that make a thread or a process.
pub(crate) const FORKS: &[Sysno] = &[Sysno::clone, Sysno::fork, Sysno::vfork];

/// The calls that the filter lets pass, for the same reasons as the common ones.
pub(crate) const UNSEEN: &[Sysno] = {
    use Sysno::*;
    &[getpgrp, arch_prctl, chmod, chown, lchown, pipe]
};

/// Turns a [quick poll](crate::tracee::quick_poll) into a call that does the same, and that the filter does not answer.
pub(crate) fn as_visible_poll(poll: Registers) -> Registers {
    poll.with_call(Sysno::epoll_wait, poll.arguments())
}

/// Returns a call at the filter as the world is to take it. Here a poll that was turned into another call can stay so.
pub(crate) fn as_made(call: Registers) -> Registers {
    call
}

/// Evaluates a call that the common table does not have.
pub(crate) fn evaluate(world: &mut World, call: &mut Call) -> CallResult {
    use Sysno::*;

    let (number, [a, b, c, d, e, _]) = call.undecoded();
    match number {
        // Processes, signals and time
        fork | vfork => processes::clone(&mut world.processes, call, libc::SIGCHLD),
        pause => signals::suspend(Pointer::NULL),
        signalfd => signals::signalfd(world, call, a.fd(), b.pointer(), 0),
        time => tell_seconds(call, a.pointer()),
        alarm => set_alarm(world, call, a.uint()),

        // Descriptors
        dup2 => descriptors::duplicate(world, call, a.fd()),
        eventfd => descriptors::eventfd(call, a.uint(), 0),
        inotify_init => descriptors::inotify(&mut world.streams),

        // Readiness
        poll => polling::poll(world, call, a.pointer(), b.uint(), Timeout::Milliseconds(c.int()), Pointer::NULL),
        select => {
            let sets = [b.pointer(), c.pointer(), d.pointer()];
            polling::select(world, call, a.int(), sets, Timeout::Timeval(e.pointer()), Pointer::NULL)
        }
        epoll_create => polling::create_epoll(call),
        epoll_wait => {
            let limit = Timeout::Milliseconds(d.int());
            polling::wait_on_epoll(world, call, a.fd(), b.pointer(), c.int(), limit, Pointer::NULL)
        }

        // Files
        access => Ok(Outcome::Pass),
        open => opening::open(world, call, a.path(), b.int(), c.ulong()),
        creat => opening::open(world, call, a.path(), libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, b.ulong()),
        stat | lstat => attributes::stat(world, call, Target::At(a.path(), 0), b.pointer()),
        utime => attributes::set_times(world, call, a.path(), NewTimes::Seconds(b.pointer()), 0),
        utimes => attributes::set_times(world, call, a.path(), NewTimes::Microseconds(b.pointer()), 0),
        futimesat => attributes::set_times(world, call, a.at(b), NewTimes::Microseconds(c.pointer()), 0),
        readlink => links::read(&mut world.storage, call, a.pointer(), b.pointer(), c.int()),

        // Names
        mkdir => names::make(&mut world.storage, call, a.path(), NewName::Folder),
        mknod => named_pipes::make_node(world, call, a.path(), b.uint()),
        symlink => names::make(&mut world.storage, call, b.path(), NewName::File),
        link => names::make(&mut world.storage, call, b.path(), NewName::Link),
        unlink => names::remove(&mut world.storage, call, a.path(), 0),
        rmdir => names::remove(&mut world.storage, call, a.path(), libc::AT_REMOVEDIR),
        rename => names::rename(&mut world.storage, call, a.path(), b.path(), 0),

        // The C libraries use getdents64(2), and a container may not use the ports of the real machine.
        getdents => Err(CallError::refused("`getdents`", Errno::ENOSYS)),
        iopl | ioperm => Err(Errno::EPERM.into()),

        // Linux has removed these, or has only ever reserved their numbers (unimplemented(2)).
        _sysctl | afs_syscall | create_module | epoll_ctl_old | epoll_wait_old | get_kernel_syms | getpmsg
        | lookup_dcookie | nfsservctl | putpmsg | query_module | security | tuxcall | uselib | vserver => {
            Err(Errno::ENOSYS.into())
        }

        unknown => Err(CallError::Unsupported(format!("the system call `{unknown}`"))),
    }
}

/// Says what a call is about that the common table does not know.
pub(crate) fn subject_of(call: &Call) -> Subject {
    use Sysno::*;

    let (number, [a, b, ..]) = call.undecoded();
    match number {
        open | creat | stat | lstat | mkdir | rmdir | unlink => Subject::Path(a.pointer()),
        rename | link | symlink => Subject::Paths(a.pointer(), b.pointer()),
        _ => Subject::Nothing,
    }
}

/// Handles time(2).
fn tell_seconds(call: &Call, place: Pointer<i64>) -> CallResult {
    let seconds = call.read_clock(ClockKind::Wall).as_secs().cast_signed();
    call.tracee.write_optional(place, &seconds)?;
    Ok(Outcome::Idle(seconds))
}

/// Handles alarm(2).
fn set_alarm(world: &mut World, call: &Call, seconds: u32) -> CallResult {
    let timer = world.timers.interval_timer(call.process, call.machine, IntervalTimer::Real);
    let setting = Setting { value: Duration::from_secs(seconds.into()), interval: Duration::ZERO };
    let left = world.set_timer(timer, setting, false).value;

    // Zero would say that no alarm was set.
    let rounded = (left + Duration::from_millis(500)).as_secs().max(u64::from(!left.is_zero()));
    Ok(Outcome::Return(rounded.cast_signed()))
}
