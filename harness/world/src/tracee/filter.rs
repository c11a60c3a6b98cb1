//! The filter of seccomp(2) that stops a thread at every call that the world has to see.

use nix::libc;
use syscalls::Sysno;

/// The calls that never wait, and whose results depend on nothing but earlier calls and the machine's files.
#[rustfmt::skip]
const UNSEEN: &[Sysno] = {
    use Sysno::*;
    &[
        // Memory
        mmap, munmap, mprotect, madvise, mremap, brk, mlock, mlock2, munlock, mlockall, munlockall, membarrier, mbind,
        get_mempolicy, set_mempolicy, pkey_alloc, pkey_free, pkey_mprotect, memfd_create, shmget, shmat, shmdt, shmctl,
        semget, semctl,
        // Signals
        rt_sigaction, rt_sigprocmask, rt_sigreturn, rt_sigpending, sigaltstack,
        // Identity
        getpid, gettid, getppid, getpgrp, getpgid, setpgid, getsid, setsid, uname, sethostname, setdomainname, getuid,
        geteuid, getgid, getegid, getresuid, getresgid, getgroups, setuid, setgid, setreuid, setregid, setresuid,
        setresgid, setfsuid, setfsgid, setgroups, capget, capset,
        // Settings of a thread
        arch_prctl, set_robust_list, get_robust_list, personality, getrlimit, setrlimit, prlimit64, umask,
        sched_getparam, sched_getscheduler, sched_getattr, sched_get_priority_max, sched_get_priority_min,
        // Files, apart from their content and their times
        getcwd, chdir, fchdir, access, faccessat, faccessat2, readlink, readlinkat, chmod, fchmod, fchmodat, fchmodat2,
        chown, fchown, lchown, fchownat, getxattr, lgetxattr, fgetxattr, setxattr, lsetxattr, fsetxattr, listxattr,
        llistxattr, flistxattr, removexattr, lremovexattr, fremovexattr, fadvise64, readahead, pipe, pipe2, socketpair,
        inotify_add_watch, inotify_rm_watch,
        // Containers
        mount, umount2, chroot, pivot_root, unshare, setns,
    ]
};

/// `AUDIT_ARCH_X86_64` of linux/audit.h.
const ARCHITECTURE: u32 = 0xc000_003e;

/// Returns the program of classic BPF, with one word for each `struct sock_filter`.
pub(super) fn program() -> Vec<u64> {
    let instruction = |code: u32, if_equal: usize, value: u32| {
        let jump = u8::try_from(if_equal).expect("there are fewer than 256 unseen calls");
        u64::from(code) | u64::from(jump) << 16 | u64::from(value) << 32
    };
    let load = |offset| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, offset);
    let skip_if = |value, count| instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, count, value);
    let answer = |action| instruction(libc::BPF_RET | libc::BPF_K, 0, action);

    // The calls of 32-bit code have other numbers, and fail.
    let not_implemented = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
    let mut program = vec![load(4), skip_if(ARCHITECTURE, 1), answer(not_implemented), load(0)];

    for (index, call) in UNSEEN.iter().enumerate() {
        program.push(skip_if(call.id() as u32, UNSEEN.len() - index));
    }

    program.extend([answer(libc::SECCOMP_RET_TRACE), answer(libc::SECCOMP_RET_ALLOW)]);
    program
}
