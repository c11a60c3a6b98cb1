//! Stops chosen system calls of a node's processes until the harness has looked at them (seccomp_unotify(2)).
//!
//! All descendants of the node's first process inherit the filter, under any user. System calls that no rule names pass
//! at almost no cost, since the kernel remembers which always do.
//!
//! A process has at most one listener: a program under test that installs one itself (a container runtime may) gets
//! EBUSY.

use std::io::{self, IoSliceMut};
use std::mem::size_of_val;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};
use tokio::process::Command;

/// The requests to a filter's listener. The macro makes its functions public, so this module keeps them inside.
mod ioctl {
    use nix::libc;

    nix::ioctl_readwrite_bad!(
        /// Takes the next system call that was stopped.
        receive,
        libc::SECCOMP_IOCTL_NOTIF_RECV,
        libc::seccomp_notif
    );
    nix::ioctl_readwrite_bad!(
        /// Answers a system call that was stopped.
        send,
        libc::SECCOMP_IOCTL_NOTIF_SEND,
        libc::seccomp_notif_resp
    );
}

/// `AUDIT_ARCH_…`: the machine, 64 bits, little-endian (linux/audit.h). Calls of 32-bit programs have other numbers,
/// and pass.
#[cfg(target_arch = "x86_64")]
const MACHINE: u32 = libc::EM_X86_64 as u32 | 0xC000_0000;
#[cfg(target_arch = "aarch64")]
const MACHINE: u32 = libc::EM_AARCH64 as u32 | 0xC000_0000;

/// Offsets in `struct seccomp_data`.
const NUMBER_OFFSET: u32 = 0;
const ARCHITECTURE_OFFSET: u32 = 4;
const ARGUMENTS_OFFSET: u32 = 16;

/// System calls that are stopped.
#[derive(Clone, Copy)]
pub enum Rule {
    /// Every call with this number.
    Every(libc::c_long),
    /// The calls with this number whose argument at `index` is the `int` `value`.
    With {
        /// The number of the system call.
        number: libc::c_long,
        /// The position of the argument, from 0.
        index: u32,
        /// The value that the argument must have.
        value: i32,
    },
}

impl Rule {
    /// Returns the number of its system call.
    pub(crate) fn number(self) -> libc::c_long {
        match self {
            Rule::Every(number) | Rule::With { number, .. } => number,
        }
    }
}

/// A system call that was stopped.
pub struct Call {
    /// The number of the system call.
    pub number: libc::c_long,
    /// Its arguments, as they were in the registers.
    pub arguments: [u64; 6],
    /// The calling thread, by its id in the PID namespace of the harness.
    pub thread: u32,
}

/// Looks at a call. It then continues in the kernel, or fails with the error.
type Handler = dyn Fn(&Call) -> Result<(), Errno> + Send + Sync;

/// Receives the filter's listener from the process of a command.
#[derive(Debug)]
pub struct Interceptor(UnixStream);

impl Interceptor {
    /// Intercepts these calls of the command's process and its descendants. The process must still have CAP_SYS_ADMIN
    /// in its user namespace then: a change of user (`Command::uid`, or a later `pre_exec`) must come after this.
    pub fn install(command: &mut Command, rules: &[Rule]) -> io::Result<Interceptor> {
        let filter = compile(rules);
        let (ours, theirs) = UnixStream::pair()?;

        // SAFETY: between fork and exec only plain system calls are made, and no memory is allocated.
        unsafe { command.pre_exec(move || send_listener(theirs.as_raw_fd(), install_filter(&filter))) };
        Ok(Interceptor(ours))
    }

    /// Handles the calls of a process that was spawned, until none of its descendants is left.
    ///
    /// # Errors
    /// The kernel has rejected the filter, and the process runs without it.
    pub fn serve(self, handler: Arc<Handler>) -> io::Result<()> {
        let listener = Arc::new(self.listener()?);
        let thread = std::thread::Builder::new().name("seccomp".to_owned());
        thread.spawn(move || handle_calls(&listener, &handler)).map(drop)
    }

    /// Returns the listener, or the error, that the process has sent before it executed the command's program.
    fn listener(&self) -> io::Result<OwnedFd> {
        let mut error = [0; 4];
        let mut room = nix::cmsg_space!(RawFd);
        let mut parts = [IoSliceMut::new(&mut error)];
        let flags = MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_CMSG_CLOEXEC;
        let message = recvmsg::<()>(self.0.as_raw_fd(), &mut parts, Some(&mut room), flags)?;

        for control in message.cmsgs()? {
            if let ControlMessageOwned::ScmRights(descriptors) = control
                && let Some(listener) = descriptors.first()
            {
                // SAFETY: it has just been made for this process, and its number is used nowhere else.
                return Ok(unsafe { OwnedFd::from_raw_fd(*listener) });
            }
        }

        Err(io::Error::from_raw_os_error(i32::from_ne_bytes(error)))
    }
}

/// Translates rules into a program of classic BPF (seccomp(2), "Filters").
fn compile(rules: &[Rule]) -> Vec<libc::sock_filter> {
    let allow = answer_with(libc::SECCOMP_RET_ALLOW);
    let stop = answer_with(libc::SECCOMP_RET_USER_NOTIF);
    let mut program = vec![load(ARCHITECTURE_OFFSET), jump_if_equal(MACHINE, 1, 0), allow];

    for rule in rules {
        program.push(load(NUMBER_OFFSET));
        match *rule {
            Rule::Every(number) => program.push(jump_if_equal(number as u32, 0, 1)),
            // An argument has 64 bits, of which the lower half comes first.
            Rule::With { number, index, value } => program.extend([
                jump_if_equal(number as u32, 0, 3),
                load(ARGUMENTS_OFFSET + 8 * index),
                jump_if_equal(value as u32, 0, 1),
            ]),
        }
        program.push(stop);
    }

    program.push(allow);
    program
}

const fn load(offset: u32) -> libc::sock_filter {
    libc::sock_filter { code: (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, jt: 0, jf: 0, k: offset }
}

/// Skips `jt` instructions if the value is equal, else `jf`.
const fn jump_if_equal(value: u32, jt: u8, jf: u8) -> libc::sock_filter {
    libc::sock_filter { code: (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16, jt, jf, k: value }
}

const fn answer_with(action: u32) -> libc::sock_filter {
    libc::sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: action }
}

/// Installs the filter for this process.
fn install_filter(filter: &[libc::sock_filter]) -> Result<RawFd, Errno> {
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let install = |more: libc::c_ulong| {
        let operation = libc::SECCOMP_SET_MODE_FILTER;
        let flags = flags | more;
        // SAFETY: the kernel copies the program, which outlives the call.
        Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, operation, flags, &raw const program) })
    };

    // Since Linux 5.19 only a deadly signal ends the wait. Before, every signal restarts the call.
    let listener = match install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV) {
        Err(Errno::EINVAL) => install(0),
        other => other,
    };
    listener.map(|listener| listener as RawFd)
}

/// Sends the listener or the error number. Must not allocate (signal-safety(7)).
fn send_listener(socket: RawFd, listener: Result<RawFd, Errno>) -> io::Result<()> {
    let mut error = listener.err().map_or(0, |error| error as i32);
    let mut part = libc::iovec { iov_base: (&raw mut error).cast(), iov_len: size_of_val(&error) };

    // Space for a header and one descriptor, aligned for it.
    let mut room = [0_u64; 4];

    // SAFETY: all zeros are an empty message; what it points to lives until it is sent, and the room is large enough
    // for what is written there.
    let sent = unsafe {
        let mut message: libc::msghdr = std::mem::zeroed();
        message.msg_iov = &raw mut part;
        message.msg_iovlen = 1;

        if let Ok(listener) = listener {
            let length = size_of_val(&listener) as u32;
            message.msg_control = room.as_mut_ptr().cast();
            message.msg_controllen = libc::CMSG_SPACE(length) as _;

            let header = libc::CMSG_FIRSTHDR(&raw const message);
            (*header).cmsg_level = libc::SOL_SOCKET;
            (*header).cmsg_type = libc::SCM_RIGHTS;
            (*header).cmsg_len = libc::CMSG_LEN(length) as _;
            libc::CMSG_DATA(header).cast::<RawFd>().write_unaligned(listener);
        }

        libc::sendmsg(socket, &raw const message, libc::MSG_NOSIGNAL)
    };
    Errno::result(sent).map(drop).map_err(io::Error::from)
}

/// Handles calls until no process is left that could make one.
fn handle_calls(listener: &Arc<OwnedFd>, handler: &Arc<Handler>) {
    loop {
        let mut ready = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        let waited = poll(&mut ready, PollTimeout::NONE);
        if ready[0].revents().is_some_and(|events| events.contains(PollFlags::POLLHUP)) {
            return;
        }

        // SAFETY: the kernel wants all zeros there, and fills it.
        let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };

        // SAFETY: the listener is open, and the kernel writes no more than one such call.
        match waited.and_then(|_| unsafe { ioctl::receive(listener.as_raw_fd(), &raw mut call) }) {
            Ok(_) => {}
            // The caller was killed in between.
            Err(Errno::EINTR | Errno::ENOENT) => continue,
            Err(error) => return tracing::warn!("system calls of a node are no longer noticed: {error}"),
        }

        let listener = Arc::clone(listener);
        let handler = Arc::clone(handler);

        // A thread for each, since a handler may wait for long, as for a slow disk.
        std::thread::spawn(move || answer(&listener, &call, &*handler));
    }
}

fn answer(listener: &OwnedFd, notice: &libc::seccomp_notif, handler: &Handler) {
    let call = Call { number: notice.data.nr.into(), arguments: notice.data.args, thread: notice.pid };
    let mut response = libc::seccomp_notif_resp { id: notice.id, val: 0, error: 0, flags: 0 };
    match handler(&call) {
        Ok(()) => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
        Err(error) => response.error = -(error as i32),
    }

    // SAFETY: the listener is open, and the response a whole one. It fails if the caller was killed meanwhile.
    if let Err(error) = unsafe { ioctl::send(listener.as_raw_fd(), &raw mut response) } {
        tracing::debug!("a system call of a node is not answered: {error}");
    }
}
