//! Work inside a network namespace.

use std::os::fd::{AsRawFd, BorrowedFd};
use std::{io, thread};

use tokio::process::Command;

use crate::kernel::sched::{CloneFlags, setns};

/// Runs a task on a thread of its own in that namespace; sockets made there stay there.
pub fn inside<T: Send>(namespace: BorrowedFd<'_>, task: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let entered = || {
        setns(namespace, CloneFlags::CLONE_NEWNET)?;
        task()
    };
    thread::scope(|scope| scope.spawn(entered).join()).expect("what is done in a namespace does not panic")
}

/// Makes a command start in that network namespace, which must stay open until the command was spawned.
pub fn enter_namespace(command: &mut Command, namespace: BorrowedFd<'_>) {
    let namespace = namespace.as_raw_fd();
    // SAFETY: between fork and exec only setns is called, a plain system call; the descriptor is open by contract.
    unsafe {
        command.pre_exec(move || {
            setns(BorrowedFd::borrow_raw(namespace), CloneFlags::CLONE_NEWNET).map_err(io::Error::from)
        });
    }
}
