//! Runs in which the kernel refuses namespaces, as it does in a plain container.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::libc::{self, sock_filter};

use super::MaelstromRun;

/// Makes `unshare` and `setns` fail for a command and all its descendants, by a filter of seccomp(2).
pub(crate) fn refuse_namespaces(command: &mut Command) {
    let instruction = |code: u32, jt, k| sock_filter { code: code as u16, jt, jf: 0, k };
    let skip_if = |call: libc::c_long, count| instruction(libc::BPF_JMP | libc::BPF_JEQ, count, call as u32);
    let mut filter = [
        instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        skip_if(libc::SYS_unshare, 2),
        skip_if(libc::SYS_setns, 1),
        instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
        instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
    ];

    let install = move || {
        nix::sys::prctl::set_no_new_privs()?;
        let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };

        // SAFETY: the kernel copies the program, which outlives the call.
        match unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program) } {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    };
    // SAFETY: between fork and exec only plain system calls are made.
    unsafe { command.pre_exec(install) };
}

#[test]
fn a_partition_needs_no_namespaces() {
    let options = "--nemesis partition:halves --time-limit 2";
    let Some(run) = MaelstromRun::prepared("broadcast", "gossip", options, 1, refuse_namespaces) else { return };
    assert!(run.printed.contains("plain processes"), "{}", run.printed);
    assert!(run.file("messages.jsonl").contains(r#""fate":"partitioned""#));
}

#[test]
fn a_kill_needs_no_namespaces() {
    let options = "--nemesis kill:n1 --nemesis-interval 0.5 --time-limit 2";
    let Some(run) = MaelstromRun::prepared("lin-kv", "shared", options, 0, refuse_namespaces) else { return };
    assert!(run.file("nodes/n1/log").matches("I am n1").count() >= 2);
}
