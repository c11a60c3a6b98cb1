//! The calls in which a command decides what the other arguments mean.

use grudge_linux::simulation::PRCTL_OPTION;
use nix::errno::Errno;
use nix::libc;

use crate::calls::futexes::{self, Limit};
use crate::calls::{Call, CallError, CallResult, Outcome, attributes, descriptors, processes, sockets};
use crate::futex::ANY_BITS;
use crate::net::Network;
use crate::world::World;

/// The option of prctl(2) that returns the auxiliary vector, in which the kernel's own vDSO is named.
const PR_GET_AUXV: i32 = 0x4155_5856;

/// The option that gives a program new keys for signing pointers (linux/prctl.h).
const PR_PAC_RESET_KEYS: i32 = 54;

/// Commands of ioctl(2). The C libraries give them different types.
const FIONBIO: u32 = libc::FIONBIO as u32;
const FIONREAD: u32 = libc::FIONREAD as u32;
const TIOCOUTQ: u32 = libc::TIOCOUTQ as u32;
const GET_GENERATION: u32 = libc::FS_IOC_GETVERSION as u32;
const SIOCGIFCONF: u32 = libc::SIOCGIFCONF as u32;

pub(super) fn futex(world: &mut World, call: &mut Call) -> CallResult {
    let (_, [a, b, c, d, e, f]) = call.undecoded();
    let operation = b.int();
    let word = futexes::word(call, a.pointer(), operation)?;

    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => {
            futexes::wait(&mut world.futexes, call, word, c.uint(), Limit::After(d.pointer()), ANY_BITS)
        }
        libc::FUTEX_WAIT_BITSET => {
            let limit = Limit::At(futexes::clock_of(operation), d.pointer());
            futexes::wait(&mut world.futexes, call, word, c.uint(), limit, f.uint())
        }
        libc::FUTEX_WAKE => futexes::wake(world, word, c.int(), ANY_BITS),
        libc::FUTEX_WAKE_BITSET => futexes::wake(world, word, c.int(), f.uint()),
        libc::FUTEX_REQUEUE => futexes::requeue(world, word, c.int(), d.int(), e.pointer(), None),
        libc::FUTEX_CMP_REQUEUE => futexes::requeue(world, word, c.int(), d.int(), e.pointer(), Some(f.uint())),
        libc::FUTEX_WAKE_OP => futexes::wake_with_operation(world, word, c.int(), d.int(), e.pointer(), f.int()),

        // The C libraries then refuse mutexes that inherit priorities, as on a kernel without them.
        _ => Err(CallError::absent("futexes that inherit priorities", Errno::ENOSYS)),
    }
}

pub(super) fn prctl(world: &mut World, call: &mut Call) -> CallResult {
    let (_, [a, b, c, d, e, _]) = call.undecoded();

    match a.int() {
        PRCTL_OPTION => world.request(call, b.buffer(c), d.buffer(e)),
        libc::PR_SET_PDEATHSIG => processes::set_parent_death_signal(&mut world.processes, call, b.int()),
        libc::PR_GET_PDEATHSIG => processes::tell_parent_death_signal(&world.processes, call, b.pointer()),
        PR_GET_AUXV => Err(CallError::absent("`PR_GET_AUXV`", Errno::EINVAL)),
        libc::PR_SET_TSC => Err(CallError::absent("`PR_SET_TSC`", Errno::EINVAL)),
        // On arm64, the kernel would draw keys that no seed fixes.
        PR_PAC_RESET_KEYS => Err(CallError::absent("`PR_PAC_RESET_KEYS`", Errno::EINVAL)),
        libc::PR_SET_SECCOMP => Err(CallError::absent("`seccomp`", Errno::EINVAL)),
        _ => Ok(Outcome::Pass),
    }
}

pub(super) fn fcntl(world: &mut World, call: &mut Call) -> CallResult {
    let (_, [a, b, c, ..]) = call.undecoded();

    match b.int() {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => descriptors::duplicate(world, call, a.fd()),
        libc::F_GETFL => descriptors::tell_flags(world, call, a.fd()),
        libc::F_SETFL => descriptors::set_flags(world, call, a.fd(), c.replaceable()),
        libc::F_SETLKW => descriptors::await_lock(call, b.replaceable(), libc::F_SETLK),
        libc::F_OFD_SETLKW => descriptors::await_lock(call, b.replaceable(), libc::F_OFD_SETLK),
        _ => Ok(Outcome::Pass),
    }
}

pub(super) fn ioctl(world: &mut World, call: &mut Call) -> CallResult {
    let (_, [a, b, c, ..]) = call.undecoded();

    match b.uint() {
        FIONBIO => descriptors::set_nonblocking(call, a.fd(), c.pointer()),
        FIONREAD => sockets::tell_count(&world.network, call, a.fd(), Network::unread_bytes, c.pointer()),
        TIOCOUTQ => sockets::tell_count(&world.network, call, a.fd(), Network::unacknowledged_bytes, c.pointer()),
        GET_GENERATION => attributes::tell_generation(world, call, a.fd(), c.pointer()),

        // The commands of netdevice(7)
        SIOCGIFCONF => sockets::list_interfaces(&world.machines, call, c.pointer()),
        command @ 0x8910..=0x89ff => sockets::describe_interface(&world.machines, call, command, c.pointer()),
        _ => Ok(Outcome::Pass),
    }
}
