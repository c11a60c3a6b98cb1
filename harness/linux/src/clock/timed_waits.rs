//! Finds the threads that wait until a time of day.
//!
//! A program computes such a deadline from its own wall clock, and the kernel compares it with true time. So under a
//! clock that is an hour ahead, a wait of a millisecond lasts an hour, unless it is timed out from
//! outside.

use nix::libc::{self, c_int};
use nix::unistd::Pid;

use super::memory::ProcessMemory;
use super::protocol::{Activity, TimedWait};
use crate::resting_thread::{RestingThread, SystemCall};

/// A system call that waits until a time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WaitingCall {
    /// The address of its deadline.
    deadline_at: u64,
    /// What it returns at its deadline.
    pub result: i64,
}

impl WaitingCall {
    /// Recognises the calls behind `pthread_cond_timedwait`, `sem_timedwait` and their like, and `clock_nanosleep`.
    pub(super) fn of(SystemCall { number, arguments }: SystemCall) -> Option<WaitingCall> {
        // The upper half of a register that holds an `int` may be anything.
        let [first, second, _, _, _, sixth] = arguments.map(|argument| argument as c_int);
        let is_timed_futex = second & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAIT_BITSET | libc::FUTEX_CLOCK_REALTIME;
        let futex = WaitingCall { deadline_at: arguments[3], result: -i64::from(libc::ETIMEDOUT) };

        let call = match number {
            libc::SYS_futex if is_timed_futex => futex,
            // After a stop, a futex waits on under this number. So do `poll` and relative sleeps, from which only the
            // arguments tell it apart: they are still in their registers.
            libc::SYS_restart_syscall if is_timed_futex && sixth == libc::FUTEX_BITSET_MATCH_ANY => futex,
            libc::SYS_clock_nanosleep if first == libc::CLOCK_REALTIME && second == libc::TIMER_ABSTIME => {
                WaitingCall { deadline_at: arguments[2], result: 0 }
            }
            _ => return None,
        };
        (call.deadline_at != 0).then_some(call)
    }

    /// Reads its deadline, in nanoseconds since 1970. Returns `None` for one that stands for "never".
    pub(super) fn deadline(self, thread: i32) -> Option<i64> {
        let memory = ProcessMemory::of(Pid::from_raw(thread)).ok()?;
        let [seconds, nanoseconds] = memory.upwards(self.deadline_at, 16).try_into().ok()?;
        seconds.cast_signed().checked_mul(1_000_000_000)?.checked_add(nanoseconds.cast_signed())
    }
}

/// Returns the call in which a thread sleeps.
pub(super) fn present_call(thread: i32) -> Option<SystemCall> {
    RestingThread::of(thread)?.call
}

/// Returns what a thread does that is in this call, or in none.
pub(super) fn activity(thread: i32, call: Option<SystemCall>) -> Activity {
    let Some(call) = call else { return Activity::Running };
    let deadline = WaitingCall::of(call).and_then(|call| call.deadline(thread));
    deadline.map_or(Activity::InSystemCall, Activity::WaitingUntil)
}

/// Returns the waits of a process until a time of day. It reads one small file for each thread, and stops none.
pub fn timed_waits(pid: i32) -> Vec<TimedWait> {
    let entries = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let threads = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let deadline = |thread| activity(thread, present_call(thread)).deadline();
    threads.filter_map(|thread| Some(TimedWait { pid, thread, deadline: deadline(thread)? })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_waits_until_a_time_of_day_are_recognised() {
        let any = u64::from(u32::MAX);
        let table = [
            ("a futex", libc::SYS_futex, [8, 0x189, 0, 64, 0, any], Some(64)),
            ("a futex after a stop", libc::SYS_restart_syscall, [8, 0x109, 0, 64, 0, any], Some(64)),
            ("a sleep", libc::SYS_clock_nanosleep, [0, 1, 64, 0, 0, 0], Some(64)),
            ("a futex without a deadline", libc::SYS_futex, [8, 0x189, 0, 0, 0, any], None),
            ("a futex on the monotonic clock", libc::SYS_futex, [8, 0x89, 0, 64, 0, any], None),
            ("a poll of 265 files after a stop", libc::SYS_restart_syscall, [8, 0x109, 50, 64, 0, 0], None),
            ("a relative sleep", libc::SYS_clock_nanosleep, [0, 0, 64, 0, 0, 0], None),
            ("a sleep on the monotonic clock", libc::SYS_clock_nanosleep, [1, 1, 64, 0, 0, 0], None),
        ];

        for (what, number, arguments, deadline_at) in table {
            let call = WaitingCall::of(SystemCall { number, arguments });
            assert_eq!(call.map(|call| call.deadline_at), deadline_at, "{what}");
        }
    }
}
