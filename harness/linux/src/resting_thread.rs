//! The place at which a thread of another process sleeps or is stopped, as `/proc/TID/syscall` shows it.

use crate::kernel::procfs::process::{ProcState, Process};

/// A thread that is not on a processor and does not wait for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RestingThread {
    /// None if it was stopped in the code of its program, or waits for a page of memory.
    pub call: Option<SystemCall>,
    pub stack: u64,
    pub instruction: u64,
}

/// A system call that has not returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SystemCall {
    pub number: i64,
    pub arguments: [u64; 6],
}

impl RestingThread {
    /// Looks at a thread. Returns `None` if it runs or has ended.
    pub(super) fn of(thread: i32) -> Option<RestingThread> {
        RestingThread::parse(&std::fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?)
    }

    fn parse(line: &str) -> Option<RestingThread> {
        let mut words = line.split_whitespace();
        let number: i64 = words.next()?.parse().ok()?;
        let registers = words.map(|word| u64::from_str_radix(word.trim_start_matches("0x"), 16).ok());
        let registers: Vec<u64> = registers.collect::<Option<_>>()?;

        let (arguments, [stack, instruction]) = registers.split_last_chunk()?;
        let call = arguments.try_into().ok().map(|arguments| SystemCall { number, arguments });
        Some(RestingThread { call, stack: *stack, instruction: *instruction })
    }
}

/// Returns the state of a thread; none if it is gone.
pub fn state_of(thread: i32) -> Option<ProcState> {
    // The file of a whole process sums up all its threads, which takes longer.
    Process::new(thread).and_then(|entry| entry.task_from_tid(thread)?.stat()?.state()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_three_forms_of_the_line_are_understood() {
        let call = Some(SystemCall { number: 202, arguments: [1, 0x189, 0, 4, 5, 6] });
        let in_call = RestingThread::parse("202 0x1 0x189 0x0 0x4 0x5 0x6 0x7ffc 0x4010\n");
        assert_eq!(in_call, Some(RestingThread { call, stack: 0x7ffc, instruction: 0x4010 }));

        let in_program = RestingThread::parse("-1 0x7ffc 0x4010\n");
        assert_eq!(in_program, Some(RestingThread { call: None, stack: 0x7ffc, instruction: 0x4010 }));

        assert_eq!(RestingThread::parse("running\n"), None);
    }
}
