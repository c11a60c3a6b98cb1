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
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod calls;
mod coverage;
mod descriptor;
mod halt;
mod machine;
mod net;
mod priorities;
mod process;
mod record;
mod requests;
mod running;
mod schedule;
mod settings;
mod time;
mod tracee;
mod wait;
mod world;

pub use coverage::FunctionRecord;
pub use halt::{Halt, Place};
pub use record::{Divergence, Input, Record, Refusal};
pub use settings::{Settings, Trace};
pub use tracee::can_trap_cpuid;
pub use world::{End, NodeProcess, World};
