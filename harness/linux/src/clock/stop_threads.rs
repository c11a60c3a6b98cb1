//! Stops all threads of some processes outside their vDSOs, so that the clocks can be changed.
//!
//! No thread can read the time meanwhile, so none sees half of a change or an outdated clock, however long the tracer
//! itself is delayed. To keep the stop short, all threads are interrupted before the first is waited for. On two busy
//! cores three of our replicas (15 threads) were stopped for 1 to 3 ms, and three ZooKeepers (123 threads) for 7 to 14
//! ms; when the tracer itself was delayed, for up to a quarter of a second.
//!
//! The tracer may die at any moment: the kernel then resumes its tracees as they are. So nothing here changes the state
//! of a thread: no registers, no signal masks, no single steps (whose trap flag would outlive the tracer). A thread
//! inside the vDSO is resumed for a moment and stopped again until it is seen elsewhere; so is one whose signal handler
//! interrupted code of the vDSO.
//!
//! A thread that waits in the kernel, for a slow disk for example, is not waited for. Once it is interrupted it stops
//! before it runs any code of its program again, which is all that matters here.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::unistd::{Pid, gettid};
use procfs::process::{ProcState, Process};

use super::arch::thread_state;
use super::memory::ProcessMemory;
use super::protocol::SEE_DOCTOR;
use crate::registers::{self, CallRegisters};
use crate::resting_thread::{RestingThread, state_of};

/// Limit for stopping all threads.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a thread inside the vDSO is resumed, and between two looks at one that has not stopped.
const PAUSE: Duration = Duration::from_micros(50);
/// Bytes of a thread's stack that are searched for the frame of a signal.
const STACK: usize = 64 * 1024;

/// A process to be stopped.
#[derive(Clone, Copy)]
pub(super) struct ProcessToStop<'a> {
    pub pid: Pid,
    pub vdso: &'a Range<u64>,
    pub memory: &'a ProcessMemory,
}

/// A process whose threads are all stopped. Dropping it resumes them.
pub(super) struct StoppedProcess {
    threads: Vec<TracedThread>,
}

struct TracedThread {
    tid: Pid,
    stop: StopState,
    /// True if it was seen outside the vDSO since it was stopped.
    outside: bool,
}

/// Stop state of a thread.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StopState {
    /// Seized by this tracer, but running.
    Running,
    /// Stopped by this tracer.
    StoppedByUs {
        /// A signal that was about to be delivered; it is delivered when the thread is resumed.
        signal: libc::c_int,
    },
    /// Interrupted by this tracer while it waits in the kernel.
    InKernel(RestingThread),
    /// Stopped by another tracer for an unknown time: a fault that stops one thread.
    StoppedByAnother(RestingThread),
}

/// Runs code that stops threads on a thread of its own. A tracee that waits in the kernel cannot be detached by a
/// request, but the end of the thread that traces it detaches it.
pub(super) fn on_tracing_thread<T: Send>(trace: impl FnOnce() -> T + Send) -> T {
    let joined = thread::scope(|scope| scope.spawn(|| (trace(), gettid())).join());
    let (result, tracer) = joined.expect("tracing does not panic");

    // A thread can be joined a moment before the kernel detaches its tracees.
    while Path::new(&format!("/proc/self/task/{tracer}")).exists() {
        thread::sleep(PAUSE);
    }
    result
}

/// Stops all threads of all these processes outside their vDSOs. Returns a result for each process. It must
/// run [on a thread of its own](on_tracing_thread).
pub(super) fn stop(processes: &[ProcessToStop<'_>]) -> Vec<Result<StoppedProcess, String>> {
    let deadline = Instant::now() + STOP_TIMEOUT;
    let mut all: Vec<_> = processes.iter().map(|_| Ok(StoppedProcess { threads: Vec::new() })).collect();
    loop {
        // A running thread may start others, so the list is read until there are no new ones.
        let more = each(&mut all, processes, |stopped, process| stopped.seize_new_threads(process.pid, deadline));
        each(&mut all, processes, |stopped, _| stopped.wait(deadline));
        if more.contains(&true) {
            continue;
        }

        let inside = each(&mut all, processes, |stopped, process| stopped.resume_inside_vdso(process, deadline));
        if !inside.contains(&true) {
            return all;
        }
        thread::sleep(PAUSE);
    }
}

/// Applies a step to each process without an error so far, and returns the results.
fn each<T>(
    all: &mut [Result<StoppedProcess, String>],
    processes: &[ProcessToStop<'_>],
    mut step: impl FnMut(&mut StoppedProcess, &ProcessToStop<'_>) -> Result<T, String>,
) -> Vec<T> {
    let mut results = Vec::new();
    for (one, process) in all.iter_mut().zip(processes) {
        if let Ok(stopped) = one {
            match step(stopped, process) {
                Ok(answer) => results.push(answer),
                Err(error) => *one = Err(error),
            }
        }
    }

    results
}

impl StoppedProcess {
    /// Stops a single thread wherever it is, if that is possible.
    pub(super) fn only_thread(tid: Pid) -> Option<StoppedProcess> {
        ptrace::seize(tid, ptrace::Options::empty()).ok()?;
        let thread = TracedThread { tid, stop: StopState::Running, outside: false };
        let mut stopped = StoppedProcess { threads: vec![thread] };

        stopped.interrupt().ok()?;
        stopped.wait(Instant::now() + STOP_TIMEOUT).ok()?;
        Some(stopped)
    }

    /// Returns the numbers of its threads.
    pub(super) fn ids(&self) -> impl Iterator<Item = i32> {
        self.threads.iter().map(|thread| thread.tid.as_raw())
    }

    /// Seizes and interrupts the threads that are not yet; true if there were any.
    fn seize_new_threads(&mut self, pid: Pid, deadline: Instant) -> Result<bool, String> {
        let mut more = false;
        for tid in threads(pid)? {
            if self.threads.iter().any(|thread| thread.tid == tid) {
                continue;
            }

            let stop = match ptrace::seize(tid, ptrace::Options::empty()) {
                Ok(()) => StopState::Running,
                Err(Errno::ESRCH) => continue,
                Err(error) => match SeizeFailure::of(pid, tid, deadline) {
                    SeizeFailure::Ended => continue,
                    SeizeFailure::StoppedByAnother(resting) => StopState::StoppedByAnother(resting),
                    SeizeFailure::NotAllowed => return Err(refused(tid, error)),
                },
            };

            // From here on the destructor resumes it, whatever happens.
            self.threads.push(TracedThread { tid, stop, outside: false });
            more = true;
        }

        self.interrupt()?;
        if self.threads.is_empty() { Err(format!("process {pid} has ended")) } else { Ok(more) }
    }

    /// Interrupts the running threads.
    fn interrupt(&mut self) -> Result<(), String> {
        let mut refusal = Ok(());
        self.threads.retain(|thread| match thread.stop {
            StopState::Running => match ptrace::interrupt(thread.tid) {
                Ok(()) => true,
                Err(Errno::ESRCH) => false,
                Err(error) => {
                    refusal = Err(refused(thread.tid, error));
                    true
                }
            },
            StopState::StoppedByUs { .. } | StopState::InKernel(_) | StopState::StoppedByAnother(_) => true,
        });
        refusal
    }

    /// Waits until the interrupted threads have stopped; removes those that have ended.
    fn wait(&mut self, deadline: Instant) -> Result<(), String> {
        let mut index = 0;
        while let Some(thread) = self.threads.get_mut(index) {
            if thread.stop == StopState::Running {
                match wait(thread.tid, deadline)? {
                    Some(stop) => thread.stop = stop,
                    None => {
                        self.threads.swap_remove(index);
                        continue;
                    }
                }
            }

            index += 1;
        }

        Ok(())
    }

    /// Resumes threads that are inside the vDSO; true if there were any.
    fn resume_inside_vdso(&mut self, process: &ProcessToStop<'_>, deadline: Instant) -> Result<bool, String> {
        let mut any = false;
        for thread in self.threads.iter_mut().filter(|thread| !thread.outside) {
            thread.outside = !thread.is_inside(process);
            if thread.outside {
                continue;
            }
            if Instant::now() >= deadline {
                return Err(format!("thread {} stays in the code that reads the clock", thread.tid));
            }

            match thread.stop {
                StopState::StoppedByUs { signal } => request(libc::PTRACE_CONT, thread.tid, signal),
                // It is looked at again until it has left the kernel and can be resumed.
                StopState::Running | StopState::InKernel(_) => {}
                StopState::StoppedByAnother(_) => {
                    let tid = thread.tid;
                    return Err(format!("thread {tid} is stopped by another tracer in the code that reads the clock"));
                }
            }

            thread.stop = StopState::Running;
            any = true;
        }

        Ok(any)
    }
}

impl Drop for StoppedProcess {
    fn drop(&mut self) {
        for TracedThread { tid, stop, .. } in &self.threads {
            if let StopState::StoppedByUs { signal } = stop {
                request(libc::PTRACE_DETACH, *tid, *signal);
            }
        }
    }
}

impl TracedThread {
    /// Returns true if it is inside the vDSO, or will be when a signal handler returns.
    fn is_inside(&self, ProcessToStop { vdso, memory, .. }: &ProcessToStop<'_>) -> bool {
        let place = match self.stop {
            StopState::Running | StopState::StoppedByUs { .. } => {
                registers::read(self.tid).ok().map(|registers| (registers.instruction(), registers.stack()))
            }
            StopState::InKernel(resting) | StopState::StoppedByAnother(resting) => {
                Some((resting.instruction, resting.stack))
            }
        };

        // A thread without a position has ended.
        place.is_some_and(|(instruction, stack)| {
            vdso.contains(&instruction)
                || thread_state::interrupted_places(&memory.upwards(stack, STACK)).any(|place| vdso.contains(&place))
        })
    }
}

/// Reason why a thread cannot be seized.
enum SeizeFailure {
    Ended,
    StoppedByAnother(RestingThread),
    NotAllowed,
}

impl SeizeFailure {
    fn of(pid: Pid, tid: Pid, deadline: Instant) -> SeizeFailure {
        loop {
            let task = Process::new(pid.as_raw()).and_then(|process| process.task_from_tid(tid.as_raw()));
            let Ok(status) = task.and_then(|task| task.status()) else { return SeizeFailure::Ended };
            if status.state.starts_with(['Z', 'X']) {
                return SeizeFailure::Ended;
            }
            if status.tracerpid == 0 || Instant::now() >= deadline {
                return SeizeFailure::NotAllowed;
            }

            // A held thread runs for a moment when its wait in the kernel ends, and when it is killed.
            match RestingThread::of(tid.as_raw()) {
                Some(resting) if status.state.starts_with(['t', 'D']) => {
                    return SeizeFailure::StoppedByAnother(resting);
                }
                _ => thread::sleep(PAUSE),
            }
        }
    }
}

/// Lists the threads of a process, possibly including some that have ended.
fn threads(pid: Pid) -> Result<Vec<Pid>, String> {
    let tasks = Process::new(pid.as_raw()).and_then(|process| process.tasks());
    let tasks = tasks.map_err(|error| format!("process {pid} has ended: {error}"))?;
    Ok(tasks.flatten().map(|task| Pid::from_raw(task.tid)).collect())
}

/// Waits until an interrupted thread has stopped or waits in the kernel. Returns `None` if it has ended.
fn wait(tid: Pid, deadline: Instant) -> Result<Option<StopState>, String> {
    while Instant::now() < deadline {
        let mut status = 0;
        // SAFETY: the call writes one number, and there is room for it.
        match unsafe { libc::waitpid(tid.as_raw(), &raw mut status, libc::__WALL | libc::WNOHANG) } {
            0 => {}
            -1 if Errno::last() == Errno::ECHILD => return Ok(None),
            -1 => return Err(format!("cannot wait for thread {tid}: {}", io::Error::last_os_error())),
            _ if libc::WIFSTOPPED(status) => {
                // An event is our interrupt, or a stop of the whole process: there is no signal to deliver.
                let signal = if status >> 16 == 0 { libc::WSTOPSIG(status) } else { 0 };
                return Ok(Some(StopState::StoppedByUs { signal }));
            }
            _ => return Ok(None),
        }

        match (state_of(tid.as_raw()), RestingThread::of(tid.as_raw())) {
            // The end of a process's first thread is reported only after those of all others.
            (Some(ProcState::Zombie), _) => return Ok(None),
            (Some(ProcState::Waiting), Some(resting)) => return Ok(Some(StopState::InKernel(resting))),
            _ => thread::sleep(PAUSE),
        }
    }

    Err(format!("thread {tid} could not be stopped within {STOP_TIMEOUT:?}"))
}

/// Makes a ptrace request that resumes a thread. An error is ignored, because it means that the thread has ended.
fn request(what: libc::c_uint, tid: Pid, signal: libc::c_int) {
    // SAFETY: neither request reads or writes memory of this process. nix knows no real-time signals, so it is not asked.
    unsafe { libc::ptrace(what, tid.as_raw(), 0, libc::c_long::from(signal)) };
}

fn refused(tid: Pid, error: Errno) -> String {
    format!("no permission to trace thread {tid}: {error}{SEE_DOCTOR}")
}
