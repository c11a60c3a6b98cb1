//! Exit statuses in words.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use nix::libc;
use nix::sys::signal::Signal;

/// Returns true for the signals that a program gets for a defect of its own.
pub fn is_crash_signal(number: i32) -> bool {
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGABRT].contains(&number)
}

/// Describes an exit status for people: `exit code 101`, `killed by SIGSEGV`.
pub fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(number)) => match Signal::try_from(number) {
            Ok(signal) => format!("killed by {signal}"),
            Err(_) => format!("killed by signal {number}"),
        },
        (None, None) => status.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_status_names_its_code_or_signal() {
        assert_eq!(describe_exit(ExitStatus::from_raw(101 << 8)), "exit code 101");
        assert_eq!(describe_exit(ExitStatus::from_raw(11)), "killed by SIGSEGV");
    }
}
