//! The calls that copy, close and control descriptors.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use grudge_linux::net::address::address_of;
use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Ifconf, Ifreq};
use crate::descriptor::{Description, Kind};
use crate::net::interfaces::{self, Interface};
use crate::wait::{OnSignal, Wait};
use crate::world::World;

/// The interval at which a call asks again for a lock on a file that another holds.
const LOCK_INTERVAL: Duration = Duration::from_millis(1);

/// The flag with which close_range(2) only marks descriptors.
const CLOSE_RANGE_CLOEXEC: i32 = 4;

/// The ioctls of netdevice(7) are of this type.
const INTERFACE_COMMANDS: std::ops::RangeInclusive<u32> = 0x8910..=0x89ff;

impl World {
    /// Enters a descriptor that the kernel has just made. Of `flags`, only `O_NONBLOCK` counts.
    pub(super) fn add_descriptor(&mut self, call: &Call, descriptor: i64, kind: Kind, flags: i32) -> Rc<Description> {
        let description = self.describe(kind, flags & libc::O_NONBLOCK != 0);
        self.process_mut(call.process).descriptors.insert(descriptor as i32, Rc::clone(&description));
        description
    }

    pub(super) fn close(&mut self, call: &Call) -> CallResult {
        // One that was never used may be the end of a pipe.
        let known = self.process_mut(call.process).descriptors.remove(&call.int(0));
        self.streams.is_touched |= known.is_none_or(|description| matches!(description.kind, Kind::Stream(_)));
        Ok(Outcome::Pass)
    }

    pub(super) fn close_range(&mut self, call: &Call) -> CallResult {
        let range = call.int(0).cast_unsigned()..=call.int(1).cast_unsigned();
        if call.int(2) & CLOSE_RANGE_CLOEXEC == 0 {
            self.process_mut(call.process)
                .descriptors
                .retain(|descriptor, _| !range.contains(&descriptor.cast_unsigned()));
            self.streams.is_touched = true;
        }
        Ok(Outcome::Pass)
    }

    pub(super) fn duplicate(&mut self, call: &Call) -> CallResult {
        let original = self.description(call, call.int(0))?;
        let copy = self.execute_call(call)?;

        self.process_mut(call.process).descriptors.insert(copy as i32, original);
        self.streams.is_touched = true;
        Ok(Outcome::Return(copy))
    }

    pub(super) fn eventfd(&mut self, call: &Call) -> CallResult {
        let flags = if call.number == Sysno::eventfd2 { call.int(1) } else { 0 };
        let descriptor = self.execute_call(call)?;

        let value = Cell::new(call.int(0).cast_unsigned().into());
        self.add_descriptor(
            call,
            descriptor,
            Kind::Counter { value, is_semaphore: flags & libc::EFD_SEMAPHORE != 0 },
            flags,
        );
        Ok(Outcome::Return(descriptor))
    }

    pub(super) fn fcntl(&mut self, call: &Call) -> CallResult {
        let instead = |command: i32| {
            let mut arguments = call.arguments;
            arguments[1] = command as u64;
            arguments
        };

        match call.int(1) {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => self.duplicate(call),
            libc::F_GETFL => self.tell_flags(call),
            libc::F_SETFL if call.int(2) & libc::O_ASYNC != 0 && self.socket_of(call).is_some() => {
                Err(self.unsupported(call, "signals for the events of a socket (`O_ASYNC`)"))
            }
            libc::F_SETFL => self.set_nonblocking(call, call.int(2) & libc::O_NONBLOCK != 0),
            libc::F_SETLKW => self.await_lock(call, instead(libc::F_SETLK)),
            libc::F_OFD_SETLKW => self.await_lock(call, instead(libc::F_OFD_SETLK)),
            _ => Ok(Outcome::Pass),
        }
    }

    /// Adds the flag that the kernel was not told of.
    fn tell_flags(&mut self, call: &Call) -> CallResult {
        let known = self.process(call.process).descriptors.get(&call.int(0));
        match known.and_then(|description| description.file()).is_some_and(|file| file.syncs_writes.get()) {
            true => Ok(Outcome::Return(self.execute_call(call)? | i64::from(libc::O_DSYNC))),
            false => Ok(Outcome::Pass),
        }
    }

    /// Notes the flag of a description that the world knows. Its stand-in gets it, too, and so reports it.
    fn set_nonblocking(&mut self, call: &Call, is_nonblocking: bool) -> CallResult {
        if let Some(description) = self.process(call.process).descriptors.get(&call.int(0)) {
            description.is_nonblocking.set(is_nonblocking);
        }
        Ok(Outcome::Pass)
    }

    pub(super) fn flock(&mut self, call: &Call) -> CallResult {
        if call.int(1) & (libc::LOCK_NB | libc::LOCK_UN) != 0 {
            return Ok(Outcome::Pass);
        }

        let mut arguments = call.arguments;
        arguments[1] |= libc::LOCK_NB as u64;
        self.await_lock(call, arguments)
    }

    /// Tries to take a lock with these arguments, which do not wait, again and again.
    fn await_lock(&mut self, call: &Call, arguments: [u64; 6]) -> CallResult {
        if self.state(call).is_executed {
            return Ok(Outcome::Repeat);
        }

        match self.execute_instead(call, call.number, arguments) {
            Err(CallError::Errno(Errno::EAGAIN | Errno::EACCES)) => {
                Ok(Outcome::Wait(Wait::until(self.deadline(call, Some(LOCK_INTERVAL)), OnSignal::Restart)))
            }
            result => result.map(Outcome::Return),
        }
    }

    pub(super) fn ioctl(&mut self, call: &Call) -> CallResult {
        let command = call.int(1).cast_unsigned();
        let address = call.arguments[2];
        let is = |name| command == name as u32;

        if is(libc::FIONBIO) {
            return self.set_nonblocking(call, call.tracee.read::<i32>(address)? != 0);
        }
        if INTERFACE_COMMANDS.contains(&command) {
            return self.control_interface(call, command, address);
        }

        let known = self.process(call.process).descriptors.get(&call.int(0));
        let Some(Kind::Socket(socket)) = known.map(|description| &description.kind) else { return Ok(Outcome::Pass) };
        let count = match () {
            () if is(libc::FIONREAD) => self.network.unread_bytes(*socket),
            () if is(libc::TIOCOUTQ) => self.network.unacknowledged_bytes(*socket),
            () => return Ok(Outcome::Pass),
        };

        call.tracee.write(address, &(count as i32))?;
        Ok(Outcome::DONE)
    }

    pub(super) fn interfaces(&self, call: &Call) -> [Interface; 2] {
        interfaces::of(address_of(self.machines[call.machine.0].host, self.clients().0))
    }

    fn control_interface(&mut self, call: &Call, command: u32, address: u64) -> CallResult {
        let interfaces = self.interfaces(call);
        if command != libc::SIOCGIFCONF as u32 {
            call.tracee.write(address, &interfaces::control(&interfaces, command, &call.tracee.read(address)?)?)?;
            return Ok(Outcome::DONE);
        }

        // Without a buffer, only the length is asked for.
        let Ifconf { length, buffer, .. } = call.tracee.read(address)?;
        let mut entries = interfaces.map(|interface| interface.entry()).to_vec();
        if buffer != 0 {
            entries.truncate(length as usize / size_of::<Ifreq>());
            call.tracee.write_array(buffer, &entries)?;
        }

        call.tracee.write(address, &((entries.len() * size_of::<Ifreq>()) as i32))?;
        Ok(Outcome::DONE)
    }
}
