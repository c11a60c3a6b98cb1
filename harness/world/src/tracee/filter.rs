//! The filter of seccomp(2) that stops a thread at every call that the world has to see.

use std::mem::offset_of;

use nix::libc;
use syscalls::Sysno;

use super::quick_poll;
use crate::abi::SockFilter;
use crate::arch::{self, ARCHITECTURE};

/// The calls that never wait, and whose results depend on nothing but earlier calls and the machine's files. One that
/// programs poll does not belong here, since a thread keeps its turn in all of these.
#[rustfmt::skip]
const UNSEEN: &[Sysno] = {
    use Sysno::*;
    &[
        // Memory
        mmap, munmap, mprotect, madvise, mremap, brk, mlock, mlock2, munlock, mlockall, munlockall, membarrier, mbind,
        get_mempolicy, set_mempolicy, pkey_alloc, pkey_free, pkey_mprotect, memfd_create, shmget, shmat, shmdt, semget,
        // Signals
        rt_sigaction, rt_sigprocmask, rt_sigreturn, sigaltstack,
        // Identity
        getpid, gettid, getpgid, setpgid, getsid, setsid, pidfd_open, uname, sethostname, setdomainname, getuid,
        geteuid, getgid, getegid, getresuid, getresgid, getgroups, setuid, setgid, setreuid, setregid, setresuid,
        setresgid, setfsuid, setfsgid, setgroups, capget, capset,
        // Settings of a thread
        set_robust_list, get_robust_list, personality, getrlimit, setrlimit, prlimit64, umask,
        sched_getparam, sched_getscheduler, sched_getattr, sched_get_priority_max, sched_get_priority_min,
        // Files, apart from their content and their times
        getcwd, chdir, fchdir, fchmod, fchmodat, fchmodat2, fchown, fchownat, getxattr,
        lgetxattr, fgetxattr, setxattr, lsetxattr, fsetxattr, listxattr, llistxattr, flistxattr, removexattr,
        lremovexattr, fremovexattr, fadvise64, readahead, pipe2, socketpair, inotify_add_watch, inotify_rm_watch,
        // Containers
        mount, umount2, chroot, pivot_root, unshare, setns,
    ]
};

/// The commands of other calls of which the same is true. Each is the second argument.
const UNSEEN_COMMANDS: [(Sysno, u32); 6] = [
    (Sysno::fcntl, libc::F_GETFD as u32),
    (Sysno::fcntl, libc::F_SETFD as u32),
    (Sysno::ioctl, libc::FIOCLEX as u32),
    (Sysno::ioctl, libc::FIONCLEX as u32),
    (Sysno::ioctl, libc::TCGETS as u32),
    (Sysno::ioctl, libc::TIOCGWINSZ as u32),
];

/// The offsets in a `struct seccomp_data`. The upper half of a value follows its lower half.
const NUMBER: u32 = offset_of!(libc::seccomp_data, nr) as u32;
const ARCHITECTURE_FIELD: u32 = offset_of!(libc::seccomp_data, arch) as u32;
const INSTRUCTION: u32 = offset_of!(libc::seccomp_data, instruction_pointer) as u32;
const UPPER: u32 = 4;

const fn argument(index: usize) -> u32 {
    (offset_of!(libc::seccomp_data, args) + index * size_of::<u64>()) as u32
}

fn load(offset: u32) -> SockFilter {
    SockFilter { code: (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, value: offset, ..SockFilter::default() }
}

/// Returns a jump over so many instructions, depending on whether it finds its value.
fn compare(value: u32, if_equal: usize, otherwise: usize) -> SockFilter {
    SockFilter {
        code: (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16,
        if_equal: u8::try_from(if_equal).expect("there are fewer than 256 unseen calls"),
        otherwise: u8::try_from(otherwise).expect("a rule is short"),
        value,
    }
}

/// Does the same, depending on whether it finds one of these bits.
fn test_bits(bits: u32, if_found: usize, otherwise: usize) -> SockFilter {
    SockFilter { code: (libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K) as u16, ..compare(bits, if_found, otherwise) }
}

fn answer(action: u32) -> SockFilter {
    SockFilter { code: (libc::BPF_RET | libc::BPF_K) as u16, value: action, ..SockFilter::default() }
}

/// A condition on the field at some offset.
#[derive(Clone, Copy)]
enum Field {
    Is(u32, u32),
    IsNot(u32, u32),
    /// It has one of these bits.
    Has(u32, u32),
    Lacks(u32, u32),
}

/// Returns the instructions that take an action if all these conditions hold, and otherwise go on.
fn rule(fields: &[Field], action: u32) -> Vec<SockFilter> {
    let mut rule = Vec::new();
    for (index, field) in fields.iter().enumerate() {
        let rest = 2 * (fields.len() - index) - 1;
        rule.extend(match *field {
            Field::Is(offset, value) => [load(offset), compare(value, 0, rest)],
            Field::IsNot(offset, value) => [load(offset), compare(value, rest, 0)],
            Field::Has(offset, bits) => [load(offset), test_bits(bits, 0, rest)],
            Field::Lacks(offset, bits) => [load(offset), test_bits(bits, rest, 0)],
        });
    }

    rule.push(answer(action));
    rule
}

/// Returns the program of classic BPF.
pub(crate) fn program() -> Vec<SockFilter> {
    // The calls of 32-bit code have other numbers, and fail.
    let not_implemented = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
    let mut program = vec![load(ARCHITECTURE_FIELD), compare(ARCHITECTURE, 1, 0), answer(not_implemented)];

    // The error 0 is the result 0.
    let quick_poll = [
        Field::Is(NUMBER, Sysno::epoll_pwait.id() as u32),
        Field::Is(INSTRUCTION + UPPER, 0),
        Field::Is(argument(2), quick_poll::EVENTS),
        Field::Is(argument(3), 0),
        Field::Is(argument(4), 0),
        Field::Is(argument(4) + UPPER, 0),
        Field::IsNot(argument(5), quick_poll::MASK_BYTES),
    ];
    program.extend(rule(&quick_poll, libc::SECCOMP_RET_ERRNO));

    // The world has to know the action for the signal by which it emulates instructions.
    let fault_action =
        [Field::Is(NUMBER, Sysno::rt_sigaction.id() as u32), Field::Is(argument(0), libc::SIGSEGV as u32)];
    program.extend(rule(&fault_action, libc::SECCOMP_RET_TRACE));

    // A disk has to know the files that can change through memory.
    let shares_file = [
        Field::Is(NUMBER, Sysno::mmap.id() as u32),
        Field::Has(argument(3), libc::MAP_SHARED as u32),
        Field::Lacks(argument(3), libc::MAP_ANONYMOUS as u32),
    ];
    program.extend(rule(&shares_file, libc::SECCOMP_RET_TRACE));

    for call in [Sysno::mprotect, Sysno::pkey_mprotect] {
        let allows_writes = [Field::Is(NUMBER, call.id() as u32), Field::Has(argument(2), libc::PROT_WRITE as u32)];
        program.extend(rule(&allows_writes, libc::SECCOMP_RET_TRACE));
    }

    for (call, command) in UNSEEN_COMMANDS {
        let fields = [Field::Is(NUMBER, call.id() as u32), Field::Is(argument(1), command)];
        program.extend(rule(&fields, libc::SECCOMP_RET_ALLOW));
    }

    let unseen = [UNSEEN, arch::calls::UNSEEN].concat();
    program.push(load(NUMBER));
    for (index, call) in unseen.iter().enumerate() {
        program.push(compare(call.id() as u32, unseen.len() - index, 0));
    }

    program.extend([answer(libc::SECCOMP_RET_TRACE), answer(libc::SECCOMP_RET_ALLOW)]);
    program
}
