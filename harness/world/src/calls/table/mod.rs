//! What becomes of each call that the filter lets the world see.
//!
//! Only this folder and the table of the [architecture](crate::arch::calls) know the positions of arguments, which are
//! named `a` to `f` here. No handler asks which call it serves. Decoding reads no memory, and changes nothing.

mod commands;
mod subject;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::arguments::Timeout;
use super::attributes::{self, NewTimes, Target};
use super::disk::{self, Durable};
use super::names::{self, NewName};
use super::processes::{self, Report};
use super::timers::{self, Timer};
use super::transfer::{self, Bytes};
use super::{Call, CallError, CallResult, Outcome};
use super::{clocks, descriptors, files, links, listing, machine, opening, polling, signals, sockets};
use super::{mappings, named_pipes, scheduling, socket_options, system_v};
use crate::arch;
use crate::limitations::Treatment;
use crate::world::World;
pub(crate) use subject::{Subject, is_at, subject_of};

/// The number of the first call that Linux has got since 5.1, on all architectures. Programs know that older kernels lack these
/// calls, and do without them.
const FIRST_OF_NEWER_KERNELS: i32 = 424;

/// They do the same for these, which a kernel can be built without.
#[rustfmt::skip]
const OPTIONAL: &[Sysno] = {
    use Sysno::*;
    &[
        io_setup, io_destroy, io_submit, io_cancel, io_getevents, io_pgetevents,
        userfaultfd, perf_event_open, bpf, seccomp, fanotify_init, name_to_handle_at, quotactl,
        move_pages, migrate_pages, keyctl, add_key, request_key,
    ]
};

/// These calls would let a program look at others behind the world's back. Many containers forbid them, too.
const BEYOND_THE_WORLD: &[Sysno] = &[Sysno::ptrace, Sysno::process_vm_readv, Sysno::process_vm_writev, Sysno::kcmp];

/// Decodes a call, and passes it to its handler.
pub(crate) fn evaluate(world: &mut World, call: &mut Call) -> CallResult {
    use Sysno::*;

    if let Some(outcome) = disk::resume_held_call(&mut world.storage, call) {
        return Ok(outcome);
    }

    let (number, [a, b, c, d, e, f]) = call.undecoded();
    match number {
        // Threads and processes
        futex => commands::futex(world, call),
        sched_yield => Ok(Outcome::Yield),
        clone => processes::clone(&mut world.processes, call, a.int()),
        execve | execveat => Ok(Outcome::Pass),
        exit => processes::exit_thread(world, call),
        exit_group => processes::exit_process(world, call),
        wait4 => processes::wait(world, call, a.int(), c.replaceable(), Report::Status(b.pointer()), d.pointer()),
        waitid => processes::wait_by_id(world, call, a.uint(), b.int(), c.replaceable(), d.replaceable(), e.pointer()),
        set_tid_address => processes::set_tid_address(&mut world.processes, call, a.pointer()),
        prctl => commands::prctl(world, call),

        // Signals
        kill | rt_sigqueueinfo => signals::kill(world, call, a.int(), b.replaceable()),
        pidfd_send_signal => signals::kill_by_descriptor(world, call, a.fd(), b.replaceable()),
        tkill => signals::kill_thread(world, call, a.int(), b.replaceable()),
        tgkill | rt_tgsigqueueinfo => signals::kill_thread(world, call, b.int(), c.replaceable()),
        rt_sigaction => signals::set_fault_action(&mut world.processes, call, b.pointer()),
        rt_sigsuspend => signals::suspend(a.pointer()),
        rt_sigtimedwait => signals::take(&world.processes, call, a.pointer(), Timeout::Timespec(c.pointer())),
        signalfd4 => signals::signalfd(world, call, a.fd(), b.pointer(), d.int()),

        // Clocks
        clock_gettime => clocks::read(&mut world.processes, call, a.int(), b.pointer()),
        gettimeofday => clocks::read_time_of_day(call, a.pointer(), b.pointer()),
        clock_getres => clocks::tell_resolution(&mut world.processes, call, a.int(), b.pointer()),
        adjtimex => clocks::tell_state(call, a.pointer()),
        clock_adjtime => clocks::tell_state(call, b.pointer()),
        nanosleep => clocks::sleep(&mut world.processes, &world.machines, call, a.pointer(), b.pointer()),
        clock_nanosleep => clocks::sleep_on(&mut world.processes, call, a.int(), b.int(), c.pointer(), d.pointer()),

        // Timers
        getitimer => timers::get_interval(world, call, a.int(), b.pointer()),
        setitimer => timers::set_interval(world, call, a.int(), b.pointer(), c.pointer()),
        timer_create => {
            timers::create(&mut world.timers, &mut world.processes, call, a.int(), b.pointer(), c.pointer())
        }
        timer_gettime => timers::get(world, call, Timer::Numbered(a.int()), b.pointer()),
        timer_settime => timers::set(world, call, Timer::Numbered(a.int()), b.int(), c.pointer(), d.pointer()),
        timer_getoverrun => timers::count_overruns(&world.timers, call, a.int()),
        timer_delete => timers::delete(&mut world.timers, &mut world.scheduler, call, a.int()),
        timerfd_create => timers::create_timerfd(&mut world.timers, call, a.int(), b.int()),
        timerfd_gettime => timers::get(world, call, Timer::Open(a.fd()), b.pointer()),
        timerfd_settime => timers::set(world, call, Timer::Open(a.fd()), b.int(), c.pointer(), d.pointer()),

        // Descriptors
        close => descriptors::close(&mut world.streams, call, a.fd()),
        close_range => descriptors::close_range(&mut world.streams, call, a.uint()..=b.uint(), c.int()),
        dup | dup3 => descriptors::duplicate(world, call, a.fd()),
        fcntl => commands::fcntl(world, call),
        flock => descriptors::flock(call, b.replaceable()),
        ioctl => commands::ioctl(world, call),
        eventfd2 => descriptors::eventfd(call, a.uint(), b.int()),
        inotify_init1 => descriptors::inotify(&mut world.streams),

        // Readiness
        ppoll => polling::poll(world, call, a.pointer(), b.uint(), Timeout::Timespec(c.pointer()), d.pointer()),
        pselect6 => {
            let sets = [b.pointer(), c.pointer(), d.pointer()];
            polling::select(world, call, a.int(), sets, Timeout::Timespec(e.pointer()), f.pointer())
        }
        epoll_create1 => polling::create_epoll(call),
        epoll_ctl => polling::change_epoll(world, call, a.fd(), b.int(), c.fd(), d.pointer()),
        epoll_pwait | epoll_pwait2 => {
            let limit =
                if number == epoll_pwait { Timeout::Milliseconds(d.int()) } else { Timeout::Timespec(d.pointer()) };
            polling::wait_on_epoll(world, call, a.fd(), b.pointer(), c.int(), limit, e.pointer())
        }

        // Bytes
        read => transfer::receive(world, call, a.fd(), Bytes::One(b.buffer(c))),
        pread64 => transfer::receive(world, call, a.fd(), Bytes::OneAt(b.buffer(c), d.ulong())),
        readv => transfer::receive(world, call, a.fd(), Bytes::Many(b.pointer(), c.ulong())),
        preadv => transfer::receive(world, call, a.fd(), Bytes::ManyAt(b.pointer(), c.ulong(), d.ulong(), 0)),
        preadv2 => transfer::receive(world, call, a.fd(), Bytes::ManyAt(b.pointer(), c.ulong(), d.ulong(), f.int())),
        recvfrom => transfer::receive(world, call, a.fd(), Bytes::From(b.buffer(c), d.int(), e.room(f))),
        recvmsg => transfer::receive(world, call, a.fd(), Bytes::Message(b.pointer(), c.int())),
        recvmmsg => transfer::several(world, call, a.fd(), b.pointer(), c.uint(), d.int(), transfer::receive),
        write => transfer::send(world, call, a.fd(), Bytes::One(b.buffer(c))),
        pwrite64 => transfer::send(world, call, a.fd(), Bytes::OneAt(b.buffer(c), d.ulong())),
        writev => transfer::send(world, call, a.fd(), Bytes::Many(b.pointer(), c.ulong())),
        pwritev => transfer::send(world, call, a.fd(), Bytes::ManyAt(b.pointer(), c.ulong(), d.ulong(), 0)),
        pwritev2 => transfer::send(world, call, a.fd(), Bytes::ManyAt(b.pointer(), c.ulong(), d.ulong(), f.int())),
        sendto => transfer::send(world, call, a.fd(), Bytes::To(b.buffer(c), d.int(), e.short_buffer(f))),
        sendmsg => transfer::send(world, call, a.fd(), Bytes::Message(b.pointer(), c.int())),
        sendmmsg => transfer::several(world, call, a.fd(), b.pointer(), c.uint(), d.int(), transfer::send),
        sendfile => {
            let outcome = transfer::send_file(world, call, a.fd(), b.fd(), c.pointer(), d.ulong())?;
            call.finish(outcome)
        }
        splice => transfer::splice(world, call, a.fd(), c.fd(), d.pointer(), e.ulong(), f.replaceable()),
        tee => transfer::tee(world, call, a.fd(), b.fd(), d.replaceable()),
        vmsplice => transfer::splice_memory(world, call, a.fd(), d.replaceable()),

        // Sockets
        socket => sockets::open(&mut world.network, &world.machines, call, a.int(), b.int(), c.int()),
        bind => sockets::bind(world, call, a.fd(), b.short_buffer(c)),
        listen => sockets::listen(&mut world.network, &mut world.coverage, call, a.fd(), b.int()),
        connect => sockets::connect(world, call, a.fd(), b.short_buffer(c)),
        accept => sockets::accept(world, call, a.fd(), b.room(c), 0),
        accept4 => sockets::accept(world, call, a.fd(), b.room(c), d.int()),
        shutdown => sockets::shut_down(&mut world.network, &mut world.streams, call, a.fd(), b.int()),
        getsockname => sockets::tell_own_address(&world.network, call, a.fd(), b.room(c)),
        getpeername => sockets::tell_peer_address(&world.network, call, a.fd(), b.room(c)),
        setsockopt => socket_options::set(&mut world.network, call, a.fd(), b.int(), c.int(), d.pointer(), e.int()),
        getsockopt => socket_options::tell(&mut world.network, call, a.fd(), b.int(), c.int(), d.room(e)),

        // Files
        openat => opening::open(world, call, a.at(b), c.int(), d.ulong()),
        openat2 if !call.is_of_harness => opening::open_restricted(world, call, a.at(b), c.pointer()),
        lseek => files::seek(call, a.fd(), b.long(), c.int()),
        ftruncate => files::truncate(world, call, a.fd(), b.long()),
        fallocate => {
            let outcome = files::allocate(world, call, a.fd(), b.int(), c.long(), d.long())?;
            call.finish(outcome)
        }
        copy_file_range => {
            let outcome = files::copy_range(world, call, a.fd(), b.pointer(), c.fd(), d.pointer(), e.ulong())?;
            call.finish(outcome)
        }
        fsync => files::sync_file(world, call, a.fd(), Durable::All),
        fdatasync => files::sync_file(world, call, a.fd(), Durable::Data),
        syncfs => files::sync_file_system(world, call, a.fd()),
        sync => files::sync_machine(&mut world.storage, call),
        sync_file_range => Ok(Outcome::DONE),
        fstat => attributes::stat(world, call, Target::Open(a.fd()), b.pointer()),
        arch::calls::STAT_AT => attributes::stat(world, call, Target::At(a.at(b), d.int()), c.pointer()),
        statx => attributes::statx(world, call, a.at(b), c.int(), e.pointer()),
        statfs | fstatfs => attributes::describe_file_system(&world.storage, call, b.pointer()),
        utimensat => attributes::set_times(world, call, a.at(b), NewTimes::Nanoseconds(c.pointer()), d.int()),
        readlinkat => links::read(&mut world.storage, call, b.pointer(), c.pointer(), d.int()),
        getdents64 => listing::list(world, call, a.fd(), b.pointer(), c.int()),

        // Shared memory
        mmap => mappings::map(world, call, c.int(), e.fd()),
        mprotect | pkey_mprotect => mappings::allow_writes(&world.processes, &mut world.storage, call, a.buffer(b)),
        msync => mappings::sync(&mut world.storage, call, a.buffer(b), c.int()),
        shmctl => system_v::control_memory(&world.storage, call, b.int(), c.pointer()),
        semctl => system_v::control_semaphores(&world.storage, call, c.int(), d.pointer()),

        // Names
        mkdirat => names::make(&mut world.storage, call, a.at(b), NewName::Folder),
        mknodat => named_pipes::make_node(world, call, a.at(b), c.uint()),
        symlinkat => names::make(&mut world.storage, call, b.at(c), NewName::File),
        linkat => names::make(&mut world.storage, call, c.at(d), NewName::Link),
        unlinkat => names::remove(&mut world.storage, call, a.at(b), c.int()),
        renameat => names::rename(&mut world.storage, call, a.at(b), c.at(d), 0),
        renameat2 => names::rename(&mut world.storage, call, a.at(b), c.at(d), e.uint()),
        truncate => names::truncate(&mut world.storage, call, a.path(), b.long()),

        // The machine
        getrandom => machine::get_random(&mut world.machines, call, a.buffer(b), c.uint()),
        getrusage => machine::tell_usage(&world.processes, call, a.int(), b.pointer()),
        times => machine::tell_ticks(&world.processes, call, a.pointer()),
        sysinfo => machine::describe(call, a.pointer()),
        getcpu => machine::tell_processor(call, a.pointer(), b.pointer()),
        mincore => machine::tell_resident_pages(call, a.buffer(b), c.pointer()),

        // Scheduling
        sched_getaffinity => {
            scheduling::tell_processors(&mut world.processes, &world.machines, call, a.int(), c.short_buffer(b))
        }
        sched_setaffinity => {
            scheduling::set_processors(&mut world.processes, &world.machines, call, a.int(), c.short_buffer(b))
        }
        getpriority => scheduling::tell_priority(&mut world.processes, call, a.uint(), b.int()),
        setpriority => scheduling::set_priority(&mut world.processes, call, a.uint(), b.int(), c.int()),
        sched_setscheduler => scheduling::set_policy(&mut world.processes, call, a.int(), b.int() == libc::SCHED_OTHER),
        sched_setparam => scheduling::set_policy(&mut world.processes, call, a.int(), true),
        sched_setattr => scheduling::set_policy(&mut world.processes, call, a.int(), false),
        sched_rr_get_interval => scheduling::tell_time_slice(call, b.pointer()),
        ioprio_get => Ok(Outcome::DONE),
        ioprio_set => {
            call.ignore("`ioprio_set`");
            Ok(Outcome::DONE)
        }

        // A loop may wait for a change by these, and has to end its turn.
        getppid | rt_sigpending | faccessat | faccessat2 => Ok(Outcome::Pass),

        // The harness builds containers.
        openat2 | open_tree | move_mount | fsopen | fsconfig | fsmount | mount_setattr if call.is_of_harness => {
            Ok(Outcome::Pass)
        }

        // The C library tries these in nearly every program.
        clone3 | rseq => Err(CallError::Refused {
            what: format!("`{number}`"),
            treatment: Treatment::Replaced,
            error: Errno::ENOSYS,
        }),

        _ if number.id() >= FIRST_OF_NEWER_KERNELS || OPTIONAL.contains(&number) => {
            Err(CallError::absent(format!("`{number}`"), Errno::ENOSYS))
        }
        _ if BEYOND_THE_WORLD.contains(&number) => Err(CallError::absent(format!("`{number}`"), Errno::EPERM)),

        // A node on a real machine may not do these either.
        settimeofday | clock_settime | syslog | reboot | swapon | swapoff | init_module | finit_module
        | delete_module | acct => Err(Errno::EPERM.into()),

        _ => arch::calls::evaluate(world, call),
    }
}
