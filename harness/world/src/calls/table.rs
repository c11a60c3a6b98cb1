//! What becomes of each call that the filter lets the world see.

use nix::errno::Errno;
use nix::libc::{self, AT_FDCWD};
use syscalls::Sysno;

use super::names::At;
use super::{Call, CallResult, Outcome};
use crate::world::World;

impl World {
    pub(crate) fn evaluate(&mut self, call: &Call) -> CallResult {
        use Sysno::*;

        if let Some(outcome) = self.resume_held_call(call) {
            return Ok(outcome);
        }

        let [first, second, third, fourth, ..] = call.arguments;
        let here = |path| At { folder: AT_FDCWD, path };
        let at = |index: usize| At { folder: call.int(index), path: call.arguments[index + 1] };

        match call.number {
            // Threads and processes
            futex => self.futex(call),
            sched_yield => Ok(Outcome::Idle(0)),
            clone => self.clone_task(call),
            fork | vfork | execve | execveat => Ok(Outcome::Pass),
            exit | exit_group => self.exit(call),
            wait4 | waitid => self.wait_for_child(call),
            set_tid_address => self.set_tid_address(call),
            prctl => self.prctl(call),

            // Signals
            kill | rt_sigqueueinfo => self.kill(call),
            tkill | tgkill | rt_tgsigqueueinfo => self.kill_thread(call),
            rt_sigaction => self.set_fault_action(call),
            pause | rt_sigsuspend => Self::await_signal(call),
            rt_sigtimedwait => self.take_signal(call),
            signalfd | signalfd4 => self.signalfd(call),

            // Time
            clock_gettime | gettimeofday | time => self.tell_time(call),
            clock_getres => Self::tell_resolution(call),
            nanosleep | clock_nanosleep => self.sleep(call),
            alarm | setitimer | getitimer => self.alarm(call),
            timer_create => self.create_timer(call),
            timer_settime | timer_gettime | timer_getoverrun | timer_delete => self.use_timer(call),
            timerfd_create => self.create_timerfd(call),
            timerfd_settime | timerfd_gettime => self.use_timerfd(call),
            adjtimex | clock_adjtime => self.tell_clock_state(call),

            // Descriptors
            close => self.close(call),
            close_range => self.close_range(call),
            dup | dup2 | dup3 => self.duplicate(call),
            fcntl => self.fcntl(call),
            flock => self.flock(call),
            ioctl => self.ioctl(call),
            eventfd | eventfd2 => self.eventfd(call),
            inotify_init | inotify_init1 => {
                self.streams.watches_files = true;
                Ok(Outcome::Pass)
            }

            // Readiness
            poll | ppoll => self.poll(call),
            select | pselect6 => self.select(call),
            epoll_create | epoll_create1 => self.create_epoll(call),
            epoll_ctl => self.change_epoll(call),
            epoll_wait | epoll_pwait | epoll_pwait2 => self.wait_on_epoll(call),

            // Bytes
            read | readv | pread64 | preadv | preadv2 | recvfrom | recvmsg | recvmmsg => self.receive(call),
            write | writev | pwrite64 | pwritev | pwritev2 | sendto | sendmsg | sendmmsg => self.send(call),
            sendfile => self.sendfile(call),

            // Sockets
            socket => self.open_socket(call),
            bind => self.bind(call),
            listen => self.listen(call),
            connect => self.connect(call),
            accept | accept4 => self.accept(call),
            shutdown => self.shutdown(call),
            getsockname | getpeername => self.tell_address(call),
            setsockopt => self.set_socket_option(call),
            getsockopt => self.tell_socket_option(call),

            // Files
            open => self.open(call, here(first), 1),
            openat => self.open(call, at(0), 2),
            openat2 if !self.is_harness(call.machine) => self.open_restricted(call, at(0)),
            creat => self.create(call),
            lseek => self.seek(call),
            ftruncate => self.truncate_open(call),
            truncate => self.truncate(call, here(first)),
            fallocate => self.allocate(call),
            copy_file_range => self.copy_range(call),
            fsync | fdatasync | syncfs | sync | msync => self.sync(call),
            sync_file_range => Ok(Outcome::DONE),
            stat | lstat | fstat => self.stat(call, second),
            newfstatat => self.stat(call, third),
            statx => self.statx(call),
            readlink => self.read_link(call, 0),
            readlinkat => self.read_link(call, 1),
            statfs | fstatfs => self.describe_file_system(call),
            getdents64 => self.list(call),
            utime | utimes | futimesat | utimensat => self.set_times(call),

            // Names
            mkdir | mknod => self.make_name(call, here(first)),
            mkdirat | mknodat => self.make_name(call, at(0)),
            symlink | link => self.make_name(call, here(second)),
            symlinkat => self.make_name(call, at(1)),
            linkat => self.make_name(call, at(2)),
            unlink => self.remove_name(call, here(first), false),
            rmdir => self.remove_name(call, here(first), true),
            unlinkat => self.remove_name(call, at(0), call.int(2) & libc::AT_REMOVEDIR != 0),
            rename => self.rename(call, here(first), here(second), 0),
            renameat => self.rename(call, at(0), At { folder: call.int(2), path: fourth }, 0),
            renameat2 => self.rename(call, at(0), at(2), call.int(4).cast_unsigned()),

            // The machine
            getrandom => self.getrandom(call),
            getrusage | times => self.tell_usage(call),
            sysinfo => self.sysinfo(call),
            sched_getaffinity => self.tell_processors(call),
            getcpu => Self::tell_processor(call),
            mincore => Self::mincore(call),
            getpriority => Ok(Outcome::Return(20)),
            sched_setaffinity | sched_setscheduler | sched_setparam | sched_setattr | setpriority | ioprio_set
            | ioprio_get => Ok(Outcome::DONE),

            // The harness builds containers.
            openat2 | open_tree | move_mount | fsopen | fsconfig | fsmount | mount_setattr
                if self.is_harness(call.machine) =>
            {
                Ok(Outcome::Pass)
            }

            // Programs know that older kernels lack these, and do without them.
            clone3
            | rseq
            | pidfd_open
            | pidfd_getfd
            | pidfd_send_signal
            | io_uring_setup
            | io_setup
            | futex_waitv
            | userfaultfd
            | perf_event_open
            | seccomp
            | landlock_create_ruleset
            | name_to_handle_at
            | cachestat
            | mseal
            | map_shadow_stack
            | statmount
            | listmount
            | getdents
            | keyctl
            | add_key
            | request_key
            | move_pages
            | migrate_pages
            | quotactl
            | bpf => Err(Errno::ENOSYS.into()),

            // Most know that not every pair of descriptors supports these.
            splice | tee | vmsplice => Err(self.refuse(call, format!("`{}`", call.number), Errno::EINVAL)),

            // A container may not do these either. They would change the real machine.
            settimeofday | clock_settime | syslog | reboot | swapon | swapoff | init_module | finit_module
            | delete_module | iopl | ioperm | acct | ptrace | process_vm_readv | process_vm_writev | kcmp => {
                Err(Errno::EPERM.into())
            }

            unknown => Err(self.unsupported(call, format!("the system call `{unknown}`"))),
        }
    }
}
