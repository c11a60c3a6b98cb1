//! futex(2). Waiters are woken in the order in which they came.

use nix::errno::Errno;
use nix::libc;
use rustc_hash::FxHashMap;

use super::{Call, CallResult, Outcome};
use crate::machine::MachineId;
use crate::process::{ProcessId, ThreadId};
use crate::time::{self, ClockKind, Deadline};
use crate::tracee::Tracee;
use crate::wait::Wait;
use crate::world::World;

const ANY_BITS: u32 = u32::MAX;

/// The waiters of one machine for words at one offset of a page, which a word has wherever it is mapped.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct QueueId {
    machine: MachineId,
    offset: u16,
}

#[derive(Default)]
pub(crate) struct Futexes(FxHashMap<QueueId, Vec<Waiter>>);

#[derive(Clone, Copy)]
struct Word {
    process: ProcessId,
    /// A thread of that process.
    tracee: Tracee,
    address: u64,
    /// Set unless it is private to that process.
    may_be_shared: bool,
}

#[derive(Clone, Copy)]
struct Waiter {
    thread: ThreadId,
    word: Word,
    bits: u32,
    expected: u32,
}

impl Word {
    fn queue(&self, machine: MachineId) -> QueueId {
        QueueId { machine, offset: (self.address % 4096) as u16 }
    }

    fn is(&self, other: &Word) -> bool {
        if self.process == other.process && self.address == other.address {
            return true;
        }

        let shared = |word: &Word| word.tracee.mapping_at(word.address).filter(|mapping| mapping.is_shared);
        self.may_be_shared
            && other.may_be_shared
            && shared(self).is_some_and(|own| shared(other).is_some_and(|others| own.has_place_of(&others)))
    }
}

impl World {
    pub(super) fn futex(&mut self, call: &Call) -> CallResult {
        let [address, _, _, _, second_address, _] = call.arguments;
        let (operation, value, bits) = (call.int(1), call.int(2), call.int(5).cast_unsigned());
        if address % 4 != 0 {
            return Err(Errno::EINVAL.into());
        }

        let may_be_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
        let word = Word { process: call.process, tracee: call.tracee, address, may_be_shared };
        let second = Word { address: second_address, ..word };

        match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if bits == 0 => Err(Errno::EINVAL.into()),
            libc::FUTEX_WAIT => self.wait_on_futex(call, word, ANY_BITS),
            libc::FUTEX_WAIT_BITSET => self.wait_on_futex(call, word, bits),
            libc::FUTEX_WAKE => Ok(Outcome::count(self.wake_futex(call.machine, word, ANY_BITS, value.max(1)))),
            libc::FUTEX_WAKE_BITSET => Ok(Outcome::count(self.wake_futex(call.machine, word, bits, value.max(1)))),
            libc::FUTEX_CMP_REQUEUE if call.tracee.read::<u32>(address)? != bits => Err(Errno::EAGAIN.into()),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => Ok(self.requeue(call, word, second)),
            libc::FUTEX_WAKE_OP => self.wake_with_operation(call, word, second),

            // The C libraries then refuse mutexes that inherit priorities, as on a kernel without them.
            _ => Err(Errno::ENOSYS.into()),
        }
    }

    fn wait_on_futex(&mut self, call: &Call, word: Word, bits: u32) -> CallResult {
        let state = self.state(call);
        if state.has_waited && state.futex.is_none() {
            return Ok(Outcome::DONE);
        }

        if !state.has_waited {
            let expected = call.int(2).cast_unsigned();
            if call.tracee.read::<u32>(word.address)? != expected {
                return Ok(Outcome::Idle(-i64::from(libc::EAGAIN)));
            }

            self.state(call).deadline = self.futex_deadline(call)?;
            self.enqueue(call.machine, Waiter { thread: call.thread, word, bits, expected });
        }

        let state = self.state(call);
        let (deadline, has_waited) = (state.deadline, state.has_waited);
        match self.has_passed(call, deadline) {
            true if has_waited => Err(Errno::ETIMEDOUT.into()),
            true => Ok(Outcome::Idle(-i64::from(libc::ETIMEDOUT))),
            false => Ok(Outcome::Wait(Wait::restartable(deadline))),
        }
    }

    fn futex_deadline(&mut self, call: &Call) -> Result<Option<Deadline>, Errno> {
        let Some(time) = call.tracee.read_optional(call.arguments[3])? else { return Ok(None) };
        let time = time::of_timespec(time)?;

        let operation = call.int(1);
        let clock = if operation & libc::FUTEX_CLOCK_REALTIME == 0 { ClockKind::Monotonic } else { ClockKind::Wall };
        Ok(match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => self.deadline(call, Some(time)),
            _ => Some(Deadline { clock, at: time }),
        })
    }

    fn enqueue(&mut self, machine: MachineId, waiter: Waiter) {
        let queue = waiter.word.queue(machine);
        self.futexes.0.entry(queue).or_default().push(waiter);
        self.thread_mut(waiter.thread).call.as_mut().expect("a waiter stands at its call").futex = Some(queue);
    }

    /// Takes a thread out of its queue, if it is in one.
    pub(crate) fn leave_futex(&mut self, thread: ThreadId) {
        let queue = self.thread_mut(thread).call.as_mut().and_then(|call| call.futex.take());
        if let Some(waiters) = queue.and_then(|queue| self.futexes.0.get_mut(&queue)) {
            waiters.retain(|waiter| waiter.thread != thread);
        }
    }

    /// Returns the first so many waiters for a word that have one of these bits.
    fn waiters(&self, machine: MachineId, word: Word, bits: u32, most: i32) -> Vec<Waiter> {
        let queue = self.futexes.0.get(&word.queue(machine)).into_iter().flatten();

        // A stopped thread has left its queue on Linux, and would use up a wake that is meant for another process.
        let is_stopped = |waiter: &Waiter| self.process(waiter.word.process).is_stopped;
        let meant = queue.filter(|waiter| waiter.bits & bits != 0 && waiter.word.is(&word));

        let mut waiters = Vec::new();
        let mut left = most;
        for waiter in meant {
            if left <= 0 {
                break;
            }
            left -= i32::from(!is_stopped(waiter));
            waiters.push(*waiter);
        }
        waiters
    }

    fn wake_futex(&mut self, machine: MachineId, word: Word, bits: u32, most: i32) -> usize {
        let waiters = self.waiters(machine, word, bits, most);
        for waiter in &waiters {
            self.leave_futex(waiter.thread);
            self.wake(waiter.thread);
        }
        waiters.len()
    }

    fn requeue(&mut self, call: &Call, from: Word, to: Word) -> Outcome {
        let woken = self.wake_futex(call.machine, from, ANY_BITS, call.int(2));
        let moved = self.waiters(call.machine, from, ANY_BITS, call.int(3));

        for waiter in &moved {
            self.leave_futex(waiter.thread);
            let word = if waiter.word.process == to.process { Word { address: to.address, ..waiter.word } } else { to };
            self.enqueue(call.machine, Waiter { word, ..*waiter });
        }
        Outcome::count(woken + moved.len())
    }

    /// Changes the second word, wakes waiters for the first, and those for the second if its old value meets a condition.
    fn wake_with_operation(&mut self, call: &Call, first: Word, second: Word) -> CallResult {
        let encoded = call.int(5);
        let (operation, comparison) = (encoded >> 28 & 15, encoded >> 24 & 15);
        let (operand, compared) = (encoded << 8 >> 20, encoded << 20 >> 20);
        let operand = if operation & libc::FUTEX_OP_OPARG_SHIFT == 0 { operand } else { 1 << (operand & 31) };

        let old: i32 = call.tracee.read(second.address)?;
        let results = [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
        let conditions =
            [old == compared, old != compared, old < compared, old <= compared, old > compared, old >= compared];
        let (new, is_met) =
            results.get(operation as usize & 7).zip(conditions.get(comparison as usize)).ok_or(Errno::ENOSYS)?;
        call.tracee.write(second.address, new)?;

        let mut woken = self.wake_futex(call.machine, first, ANY_BITS, call.int(2));
        if *is_met {
            woken += self.wake_futex(call.machine, second, ANY_BITS, call.int(3));
        }
        Ok(Outcome::count(woken))
    }

    /// Wakes the waiters whose words the kernel has changed at the end of a thread: those who join it, and those who want
    /// a robust mutex that it has held. Both wait as if the word were shared.
    pub(crate) fn wake_changed_futexes(&mut self, machine: MachineId) {
        let queues = self.futexes.0.iter().filter(|(queue, _)| queue.machine == machine);
        let waiters = queues.flat_map(|(_, waiters)| waiters).filter(|waiter| waiter.word.may_be_shared);

        let changed = waiters.filter(|waiter| waiter.word.tracee.read(waiter.word.address) != Ok(waiter.expected));
        let mut threads: Vec<ThreadId> = changed.map(|waiter| waiter.thread).collect();
        threads.sort_unstable();

        for thread in threads {
            self.leave_futex(thread);
            self.wake(thread);
        }
    }
}
