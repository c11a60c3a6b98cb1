//! poll(2), select(2) and epoll(7).

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::{Call, CallError, CallResult, Outcome};
use crate::arch::quick_poll;
use crate::descriptor::{Epoll, Interest, Kind, events};
use crate::process::Process;
use crate::time::{self, Deadline};
use crate::wait::{OnSignal, Source, Wait};
use crate::world::World;

/// The most descriptors of one call.
const MAX_DESCRIPTORS: usize = 1 << 20;

/// The events that make a descriptor a member of each of the three sets of select(2).
const SELECTED: [u32; 3] =
    [events::READABLE | events::HANG_UP | events::ERROR, events::WRITABLE | events::ERROR, events::URGENT];

/// Converts a time limit in milliseconds, which is none if it is negative.
fn milliseconds(limit: i32) -> Option<Duration> {
    u64::try_from(limit).ok().map(Duration::from_millis)
}

impl World {
    /// Reads a time limit at the first evaluation of a call, and returns its end.
    fn deadline_at(&mut self, call: &Call, address: u64) -> Result<Option<Deadline>, Errno> {
        if let Some(known) = self.state(call).deadline {
            return Ok(Some(known));
        }

        let limit = match call.number {
            Sysno::select => call.tracee.read_optional(address)?.map(time::of_timeval),
            _ => call.tracee.read_optional(address)?.map(time::of_timespec),
        };
        Ok(self.deadline(call, limit.transpose()?))
    }

    /// Ends an evaluation that has found no event: the call waits for these sources, or its time is over.
    fn await_events(&mut self, call: &Call, sources: &[Source], deadline: Option<Deadline>, mask: u64) -> Outcome {
        if self.has_passed(call, deadline) {
            return if self.state(call).has_waited { Outcome::DONE } else { Outcome::Idle(0) };
        }

        for source in sources {
            self.watch(call.thread, *source);
        }
        Outcome::Wait(Wait { deadline, on_signal: OnSignal::Fail, mask })
    }

    pub(super) fn poll(&mut self, call: &Call) -> CallResult {
        let [address, count, limit, mask, ..] = call.arguments;
        if count as u32 as usize > MAX_DESCRIPTORS {
            return Err(Errno::EINVAL.into());
        }

        let (deadline, mask) = match call.number {
            Sysno::poll => (self.deadline(call, milliseconds(call.int(2))), 0),
            _ => (self.deadline_at(call, limit)?, mask),
        };

        let mut polled: Vec<libc::pollfd> = call.tracee.read_array(address, count as u32 as usize)?;
        let mut sources = Vec::new();
        for entry in &mut polled {
            entry.revents = match self.description(call, entry.fd) {
                _ if entry.fd < 0 => 0,
                Ok(description) => {
                    sources.push(description.source());
                    (self.readiness(call, &description) & (entry.events as u32 | events::ALWAYS)) as i16
                }
                Err(CallError::Errno(_)) => libc::POLLNVAL,
                Err(halt) => return Err(halt),
            };
        }

        let outcome = match polled.iter().filter(|entry| entry.revents != 0).count() {
            0 => self.await_events(call, &sources, deadline, mask),
            ready => Outcome::count(ready),
        };
        if !matches!(outcome, Outcome::Wait(_)) {
            call.tracee.write_array(address, &polled)?;
        }
        Ok(outcome)
    }

    pub(super) fn select(&mut self, call: &Call) -> CallResult {
        let [_, reading, writing, urgent, limit, mask] = call.arguments;
        let count = usize::try_from(call.int(0)).map_err(|_| Errno::EINVAL)?.min(MAX_DESCRIPTORS);
        let deadline = self.deadline_at(call, limit)?;
        self.state(call).rest_address = limit;

        let mut sources = Vec::new();
        let mut sets = Vec::new();
        for (address, selected) in
            [reading, writing, urgent].into_iter().zip(SELECTED).filter(|(address, _)| *address != 0)
        {
            let asked: Vec<u64> = call.tracee.read_array(address, count.div_ceil(64))?;
            let mut ready = vec![0_u64; asked.len()];

            for descriptor in (0..count).filter(|descriptor| asked[descriptor / 64] >> (descriptor % 64) & 1 != 0) {
                let description = self.description(call, descriptor as i32)?;
                sources.push(description.source());
                ready[descriptor / 64] |=
                    u64::from(self.readiness(call, &description) & selected != 0) << (descriptor % 64);
            }
            sets.push((address, ready));
        }

        // `pselect6` has the address of the mask behind another address.
        let mask = if call.number == Sysno::pselect6 { call.tracee.read_optional(mask)?.unwrap_or(0) } else { 0 };
        let outcome = match sets.iter().flat_map(|(_, ready)| ready).map(|word| word.count_ones()).sum() {
            0 => self.await_events(call, &sources, deadline, mask),
            ready => Outcome::Return(i64::from(ready)),
        };
        if matches!(outcome, Outcome::Wait(_)) {
            return Ok(outcome);
        }

        for (address, ready) in sets {
            call.tracee.write_array(address, &ready)?;
        }
        self.result_so_far(call, Wait::until(deadline, OnSignal::Fail));
        Ok(outcome)
    }

    pub(super) fn create_epoll(&mut self, call: &Call) -> CallResult {
        let descriptor = self.execute_call(call)?;
        let instance = self.add_descriptor(call, descriptor, Kind::Epoll(RefCell::new(Epoll::default())), 0);

        let epolls = &mut self.process_mut(call.process).epolls;
        epolls.retain(|other| other.strong_count() > 0);
        epolls.push(Rc::downgrade(&instance));
        Ok(Outcome::Return(descriptor))
    }

    pub(super) fn change_epoll(&mut self, call: &Call) -> CallResult {
        let descriptor = call.int(2);
        let instance = self.description(call, call.int(0))?;
        let target = self.description(call, descriptor)?;
        let source = target.source();

        if matches!(target.kind, Kind::File(_) | Kind::Text(_) | Kind::Random | Kind::Device) {
            return Err(Errno::EPERM.into());
        }
        let epoll = instance.epoll().filter(|_| !Rc::ptr_eq(&instance, &target)).ok_or(Errno::EINVAL)?;

        let interest = || {
            call.tracee
                .read(call.arguments[3])
                .map(|event: crate::arch::EpollEvent| Interest { events: event.events, data: event.data })
        };
        let is_this =
            |(other, number): &(Weak<_>, i32)| other.as_ptr() == Rc::as_ptr(&instance) && *number == descriptor;

        match call.int(1) {
            libc::EPOLL_CTL_ADD if target.epoll().is_some_and(|inner| inner.borrow().contains(instance.source())) => {
                return Err(Errno::ELOOP.into());
            }
            libc::EPOLL_CTL_ADD => {
                epoll.borrow_mut().add(descriptor, &target, interest()?)?;
                self.watchers.entry(source).or_default().epolls.push((Rc::downgrade(&instance), descriptor));
            }
            libc::EPOLL_CTL_MOD => epoll.borrow_mut().change(descriptor, source, interest()?)?,
            libc::EPOLL_CTL_DEL => {
                epoll.borrow_mut().remove(descriptor, source)?;
                self.watchers.entry(source).or_default().epolls.retain(|watcher| !is_this(watcher));
                return Ok(Outcome::DONE);
            }
            _ => return Err(Errno::EINVAL.into()),
        }

        epoll.borrow_mut().mark(descriptor, source);
        self.notify(instance.source());
        Ok(Outcome::DONE)
    }

    /// Returns true if the filter must not answer the [quick polls](quick_poll) of a process now.
    pub(crate) fn must_see_polls(&self, process: &Process) -> bool {
        let mut instances = process.epolls.iter().filter_map(Weak::upgrade);
        instances.any(|it| it.epoll().is_some_and(|epoll| epoll.borrow().must_see_polls(self.streams.is_touched)))
    }

    pub(super) fn wait_on_epoll(&mut self, call: &Call) -> CallResult {
        let [_, address, _, limit, mask, _] = call.arguments;
        let most = usize::try_from(call.int(2)).ok().filter(|most| *most > 0).ok_or(Errno::EINVAL)?;
        let deadline = match call.number {
            Sysno::epoll_pwait2 => self.deadline_at(call, limit)?,
            _ => self.deadline(call, milliseconds(call.int(3))),
        };

        let instance = self.description(call, call.int(0))?;
        let epoll = instance.epoll().ok_or(Errno::EINVAL)?;
        epoll.borrow_mut().note_wait(quick_poll::can_come_from(&self.thread(call.thread).registers));

        let events = epoll.borrow_mut().take(most, |description| self.readiness(call, description));
        if !events.is_empty() {
            call.tracee.write_array(address, &events)?;
            return Ok(Outcome::count(events.len()));
        }

        let mask = if call.number == Sysno::epoll_wait { 0 } else { mask };
        Ok(self.await_events(call, &[instance.source()], deadline, mask))
    }
}
