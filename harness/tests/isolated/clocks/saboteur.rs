//! Removes the hook from a process without the harness's knowledge.

use std::fs::{self, OpenOptions};
use std::io::{read_to_string, stdin, stdout};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use grudge::linux::clock::{ClockCommand, ClockRequest, ClockResponse, serve};
use nix::sys::ptrace;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

/// Returns the address and the length of a process's vDSO.
fn vdso(pid: i32) -> (u64, usize) {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).expect("the process is alive");
    let line = maps.lines().find(|line| line.ends_with("[vdso]")).expect("every process has one");
    let (begin, end) = line.split(' ').next().and_then(|range| range.split_once('-')).expect("a range");
    let number = |text| u64::from_str_radix(text, 16).expect("an address");
    (number(begin), usize::try_from(number(end) - number(begin)).expect("a few pages"))
}

/// Removes the hook from a process by overwriting its vDSO with the original bytes.
pub fn remove_hook(pid: i32) {
    let (own, length) = vdso(i32::try_from(std::process::id()).expect("process numbers are small"));
    let mut pristine = vec![0; length];
    let myself = fs::File::open("/proc/self/mem").expect("one's own memory can be read");
    myself.read_exact_at(&mut pristine, own).expect("one's own memory can be read");

    let memory = OpenOptions::new().write(true).open(format!("/proc/{pid}/mem")).expect("the test owns it");
    let write = || memory.write_all_at(&pristine, vdso(pid).0);

    // Some kernels let only a tracer write.
    if write().is_err() {
        let first_thread = Pid::from_raw(pid);
        ptrace::seize(first_thread, ptrace::Options::empty()).expect("the test owns it");
        ptrace::interrupt(first_thread).expect("it is traced");
        waitpid(first_thread, Some(WaitPidFlag::__WALL)).expect("it stops");
        write().expect("its tracer may write");
        ptrace::detach(first_thread, None).expect("it is stopped");
    }
}

/// Marks a node's process, so that each later hook is removed from it before its clocks are read. The helper does that
/// itself, because another thread may get no processor in the 20 ms between the change and the reading.
pub fn remove_later_hooks(pid: i32) {
    fs::write(mark(pid), "").expect("a node's folder can be written");
}

fn mark(pid: i32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/cwd/remove-hooks"))
}

/// Serves one request as the clock helper, and removes the new hooks of marked processes.
pub fn serve_request() -> Result<(), String> {
    let text = read_to_string(stdin()).map_err(|error| error.to_string())?;
    let request: ClockRequest = serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())?;
    let marked: Vec<i32> = request.pids.iter().copied().filter(|pid| mark(*pid).exists()).collect();
    if marked.is_empty() || !matches!(request.order, ClockCommand::Turn { .. }) {
        return serve(text.as_bytes(), stdout());
    }

    let mut answer: Vec<u8> = Vec::new();
    serve(text.as_bytes(), &mut answer)?;
    let changed: ClockResponse = serde_json::from_slice(&answer).expect("the helper answers in JSON");
    marked.into_iter().for_each(remove_hook);

    let read = ClockRequest { order: ClockCommand::Read { since: changed.since }, ..request };
    let text = serde_json::to_vec(&read).expect("a request is JSON");
    serve(text.as_slice(), stdout())
}
