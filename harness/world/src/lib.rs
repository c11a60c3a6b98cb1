//! A world in which unmodified programs run in deterministic time.
//!
//! One thread of all its programs runs at a time, until its next system call. The seed picks the thread, and when none
//! is ready, time jumps to the next event. Calls are intercepted by ptrace and seccomp, which need neither root nor
//! hardware counters, and see a static program from its first instruction.
//!
//! | the world has | the kernel keeps |
//! |---|---|
//! | time, timers, randomness, the order of threads, futexes | memory, processes, the delivery of signals |
//! | TCP and UDP, epoll, eventfd | the numbers of descriptors, pipes, Unix sockets |
//! | what a loss of power takes from a disk, and the times and numbers of files | their content and their names |
//!
//! No thread ever sleeps in the kernel. A call that would wait stays at its stop, and is evaluated again whenever
//! something that it waits for has changed. A call that the world does not know ends the run with a [`Halt`].
//!
//! The first program is the *harness*. Its calls take no time, draw no random choice and come before all others, so it
//! observes and acts without disturbing anything. It starts the nodes, and asks for faults by the requests of
//! [`grudge_linux::simulation`]. Every other program runs on the machine of a node, or on that of the clients.
//!
//! The design follows DetTrace (Navarro Leija et al., *Reproducible Containers*, ASPLOS 2020) in what it leaves to the
//! kernel, and Shadow (Jansen et al., *Co-opting Linux Processes for High-Performance Network Simulation*, ATC 2022) in
//! its network.
//!
//! # Parts
//!
//! A [`World`] is made of parts that keep their state to themselves. The module [`world`] does what takes several of
//! them, such as the turn of a thread or the end of a process, and [`calls`] has the system calls.
//!
//! | part | keeps |
//! |---|---|
//! | [`timeline`] | the time, and the clocks of each machine |
//! | [`machine`] | the roles, the hardware and the randomness of machines |
//! | [`scheduler`] | the states of threads, the run queue, who waits for what, and the agenda |
//! | [`process`] | processes, threads, containers and signals |
//! | [`futex`], [`timers`] | the waiters of futexes, and the timers of programs |
//! | [`net`] | sockets, packets and links |
//! | [`descriptor`] | the known descriptors of each process, and the changes of pipes and Unix sockets |
//! | [`storage`] | the numbers and times of files, and the disks |
//! | [`kernel_files`] | nothing; it makes up the files of `/proc` and `/sys` |
//! | [`record`], [`limitations`] | the digest, the trace, and the calls that were refused or ignored |
//! | [`coverage`] | the functions that were entered |
//!
//! What belongs to one processor lies in the folder `x86_64` or `aarch64`. Both offer the same names, and the rest of the crate
//! knows the one that is compiled as `arch`.
//!
//! # Rarer differences from Linux
//!
//! The manual's page on simulated programs has those that programs meet most. These do not end a run either:
//!
//! - `/proc/net` lists the sockets of TCP and UDP, which `netstat`, `ss` and `lsof` read, but no Unix sockets. A file in
//!   `/proc` that the world does not know is empty.
//! - Each datagram arrives with 64 hops left, and without a class of traffic. `recvmmsg` ignores its time limit, and it and
//!   `sendmmsg` move one message on a connection.
//! - An option of a socket that Linux lacks is accepted if its number is below 128.
//! - `MSG_MORE` joins no datagrams, `EPOLLEXCLUSIVE` wakes all waiters, and an epoll cannot watch `/proc/mounts`.
//! - With `SO_PASSCRED`, `MSG_WAITALL` does not stop where the sender changes.
//! - The instructions that the world emulates, such as `rdtsc`, unblock SIGSEGV in a program that has no handler for it. In any
//!   program, they drop a SIGSEGV that the thread has raised while blocking it.
//! - The links in `/proc/self/ns` and the files in `/proc/self/maps` have the kernel's own numbers, which differ from
//!   run to run, and from those of `stat`. That file joins all neighbours without a name that have the same rights.
//! - A `splice` from a pipe at its end waits for room in the socket before it returns 0.
//! - A process that waits to open a named pipe does not follow that to a new name, and a named pipe that all have closed may
//!   keep its bytes.
//! - A control message for which the buffer is too short is left out, and not cut.
//! - On a full disk, a hole in a file can still be written, and a `sendfile`, `splice` or `copy_file_range` that does not
//!   fit is refused as a whole.
//! - A cycle of locks on files is no `EDEADLK`.
//! - A child that is stopped or continued sends no SIGCHLD, and SIGTSTP stops a daemon, too. A stopped process
//!   whose group becomes an orphan gets no SIGHUP.
//! - All CPU time is that of the user, that of children is 0, and `RLIMIT_CPU` has no effect. No core file is written.
//! - A timer of CPU time expires at most once a millisecond, and only while its thread or process runs. A zombie has no such
//!   clock. The signal of a timer does not carry its overruns, which `timer_getoverrun` tells.
//! - One read of random bytes returns at most 32 MiB.
//! - `sigwaitinfo` and a signalfd describe the SIGPROF or SIGVTALRM of `setitimer` as the signal of a numbered timer.
//! - The breakpoint of a busy loop unblocks SIGTRAP in a thread that blocks it, and then removes its handler. A loop
//!   in a thread that ignores SIGTRAP, or has one pending, never gives way.
//! - In `/proc`, a thread has the times of its process, and a niceness of 0. `fdinfo` has only the position and the flags.
//! - Of several mistakes in the arguments of a call, another one may be reported, and some go unnoticed.
//! - A file without a name may get another inode number in another process, after it has lost or gained a name, and in
//!   a test with disk faults.
//! - A folder has one link. The numbers of devices are not those of `/proc/self/mountinfo`.
//! - `F_GETSIG` shows a signal on a file that was opened with `O_SYNC` or `O_DIRECT`.
//! - In a test with faults of disks, removing or replacing a file in the node's folder needs no permission, and inotify
//!   reports it as a move.
//!
//! These end a run, since the kernel waits where the world does not see it: on a Unix socket, a `recvmmsg` that waits for its
//! second message, and a `recvmsg` with `MSG_WAITALL` that waits for credentials or descriptors.
#![cfg(target_os = "linux")]

#[cfg(target_arch = "aarch64")]
mod aarch64;
mod abi;
mod calls;
mod coverage;
mod descriptor;
mod futex;
mod halt;
mod kernel_files;
mod limitations;
mod machine;
mod net;
mod process;
mod record;
mod scheduler;
mod settings;
mod storage;
mod subscriptions;
mod time;
mod timeline;
mod timers;
mod tracee;
mod wait;
mod world;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
use aarch64 as arch;
#[cfg(target_arch = "x86_64")]
use x86_64 as arch;

pub use arch::can_trap_cpuid;
pub use coverage::FunctionRecord;
pub use grudge_snapshot::{Snapshot, Storage, Survey};
pub use halt::{Halt, Place};
pub use kernel_files::sys_files;
#[doc(hidden)]
pub use limitations::Limitation as Refusal;
pub use limitations::{Limitation, Treatment, name_limitations};
pub use record::{Divergence, Input, Record};
pub use settings::{Settings, Trace};
pub use world::{End, NodeProcess, World};
