//! Calls in words, for the trace.

use std::fmt::Write;

use syscalls::Sysno;

use super::Call;
use crate::descriptor::{Kind, path_of};
use crate::world::World;

impl World {
    /// Describes a call with the files and sockets that it is about. It shows no data, which may be secret.
    pub(crate) fn describe_call(&self, call: &Call) -> String {
        use Sysno::*;

        let path = |index: usize| format!("{:?}", call.tracee.read_path(call.arguments[index]).unwrap_or_default());
        let descriptor = || self.describe_descriptor(call, call.int(0));

        let arguments = match call.number {
            read | write | pread64 | pwrite64 | sendto | recvfrom => {
                format!("{}, {} bytes", descriptor(), call.arguments[2])
            }
            ftruncate => format!("{}, {} bytes", descriptor(), call.arguments[1]),
            readv | writev | preadv | pwritev | sendmsg | recvmsg | fsync | fdatasync | fallocate | accept
            | accept4 | connect | bind | listen | shutdown | flock | fstat | getdents64 | lseek | close => descriptor(),
            open | creat | stat | lstat | mkdir | rmdir | unlink | truncate | execve => path(0),
            openat | openat2 | newfstatat | mkdirat | unlinkat => path(1),
            rename | link | symlink => format!("{}, {}", path(0), path(1)),
            renameat | renameat2 | linkat => format!("{}, {}", path(1), path(3)),
            futex => format!("{:#x}", call.arguments[0]),
            kill | tkill => format!("{}, signal {}", call.int(0), call.int(1)),
            tgkill => format!("{}, signal {}", call.int(1), call.int(2)),
            _ => String::new(),
        };
        format!("{}({arguments})", call.number)
    }

    fn describe_descriptor(&self, call: &Call, descriptor: i32) -> String {
        let mut text = descriptor.to_string();
        let _ = match self.process(call.process).descriptors.get(&descriptor).map(|description| &description.kind) {
            Some(Kind::File(file)) => write!(text, " {:?}", path_of(&file.copy)),
            Some(Kind::Socket(socket)) => match self.network.peer_address(*socket) {
                Ok(peer) => write!(text, " with {peer}"),
                Err(_) => write!(text, " at {}", self.network.local_address(*socket)),
            },
            _ => Ok(()),
        };
        text
    }
}
