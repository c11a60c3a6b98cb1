//! What a call is about, for the trace and for the fault `stall`.

use std::path::Path;

use grudge_linux::simulation::StallPoint;
use syscalls::Sysno;

use crate::abi::{Fd, Pointer};
use crate::arch;
use crate::calls::Call;

/// The arguments that tell a reader most of a call.
pub(crate) enum Subject {
    Nothing,
    Descriptor(Fd),
    /// A descriptor, and a number of bytes.
    Bytes(Fd, u64),
    Path(Pointer<Path>),
    Paths(Pointer<Path>, Pointer<Path>),
    Futex(Pointer<u32>),
    Signal {
        receiver: i32,
        signal: i32,
    },
}

pub(crate) fn subject_of(call: &Call) -> Subject {
    use Sysno::*;

    let (number, [a, b, c, d, ..]) = call.undecoded();
    match number {
        read | write | pread64 | pwrite64 | sendto | recvfrom => Subject::Bytes(a.fd(), c.ulong()),
        ftruncate => Subject::Bytes(a.fd(), b.ulong()),
        readv | writev | preadv | pwritev | sendmsg | recvmsg | fsync | fdatasync | fallocate | accept | accept4
        | connect | bind | listen | shutdown | flock | fstat | getdents64 | lseek | close => {
            Subject::Descriptor(a.fd())
        }
        truncate | execve => Subject::Path(a.pointer()),
        openat | openat2 | arch::calls::STAT_AT | mkdirat | unlinkat => Subject::Path(b.pointer()),
        renameat | renameat2 | linkat => Subject::Paths(b.pointer(), d.pointer()),
        futex => Subject::Futex(a.pointer()),
        kill | tkill => Subject::Signal { receiver: a.int(), signal: b.int() },
        tgkill => Subject::Signal { receiver: b.int(), signal: c.int() },
        _ => arch::calls::subject_of(call),
    }
}

/// Returns true if a call is one that a stall waits for.
pub(crate) fn is_at(call: &Call, point: StallPoint) -> bool {
    use Sysno::*;

    let (number, [a, ..]) = call.undecoded();
    match (point, number) {
        (StallPoint::Any, _) | (StallPoint::Lock, futex) | (StallPoint::Fsync, fsync | fdatasync | msync) => true,
        (StallPoint::Send, write | writev | sendto | sendmsg) => call.descriptors.socket(a.fd()).is_some(),
        _ => false,
    }
}
