//! The world's side of the requests of the harness.

use std::error::Error;
use std::rc::{Rc, Weak};

use grudge_linux::clock::ClockSettings;
use grudge_linux::disk::{DiskCommand, SimulatedDisk};
use grudge_linux::simulation::{Request, StallPoint, StalledThread, Topic};
use nix::errno::Errno;
use serde::Serialize;
use syscalls::Sysno;

use crate::arch::CallRegisters;
use crate::calls::{Call, CallResult, Outcome};
use crate::descriptor::{Description, Kind};
use crate::machine::inodes::Inode;
use crate::machine::{MachineId, Stall};
use crate::net::{Host, SocketId};
use crate::priorities::Priorities;
use crate::process::ThreadState;
use crate::wait::Source;
use crate::world::World;

/// The longest request in bytes.
const MAX_REQUEST_BYTES: u64 = 16 << 20;

/// The answer to a request, as JSON.
type Answer = Result<Vec<u8>, Box<dyn Error>>;

fn answer(value: impl Serialize) -> Answer {
    Ok(serde_json::to_vec(&Ok::<_, ()>(value))?)
}

/// The eventfds in which the harness counts events.
#[derive(Default)]
pub(crate) struct Subscriptions {
    all: Vec<(Subject, Weak<Description>)>,
    /// The files that were written in the present step.
    written: Vec<Rc<Inode>>,
    /// The number of calls that disks have begun to hold in it.
    pub held_calls: usize,
}

enum Subject {
    Writes(Vec<Rc<Inode>>),
    Connections(Host),
    HeldCalls,
}

impl Subscriptions {
    pub(crate) fn note_write(&mut self, inode: &Rc<Inode>) {
        if !self.all.is_empty() {
            self.written.push(Rc::clone(inode));
        }
    }
}

impl World {
    /// Handles the `prctl` that carries a request. Only the harness can make one.
    pub(crate) fn request(&mut self, call: &Call) -> CallResult {
        let [_, address, length, answer_address, room, _] = call.arguments;
        if !self.is_harness(call.machine) || length > MAX_REQUEST_BYTES {
            return Err(Errno::EINVAL.into());
        }

        let request: Vec<u8> = call.tracee.read_array(address, length as usize)?;
        let answer =
            serde_json::from_slice(&request).map_err(Box::from).and_then(|request| self.execute(call, request));
        let answer =
            answer.unwrap_or_else(|error| serde_json::to_vec(&Err::<(), _>(error.to_string())).unwrap_or_default());

        if answer.len() as u64 > room {
            return Err(Errno::EMSGSIZE.into());
        }
        call.tracee.write_array(answer_address, &answer)?;
        Ok(Outcome::count(answer.len()))
    }

    fn node(&self, index: usize) -> Result<MachineId, String> {
        if index < self.clients().0 { Ok(MachineId(index)) } else { Err(format!("there is no node {}", index + 1)) }
    }

    fn execute(&mut self, call: &Call, request: Request) -> Answer {
        match request {
            Request::Join(node) => {
                self.move_to(call.thread, self.node(node)?);
                self.process_mut(call.process).is_starting = true;
            }
            Request::Begin => self.origin = Some(self.now),
            Request::Finish => {
                let handicaps = self.handicaps();
                self.finish();
                return answer(handicaps);
            }

            Request::Cut(links) => self.network.wires.cut = links,
            Request::CutLinks => return answer(&self.network.wires.cut),
            Request::Treat(links) => self.network.wires.conditions = links.into_iter().collect(),
            Request::ResetNodes(hit) => {
                let nodes = self.clients().0;
                return answer(self.network.reset(|_, host, peer| hit.contains(&host) && peer != host && peer < nodes));
            }
            Request::ResetProcesses(ids) => {
                let sockets = self.sockets_of(&ids);
                return answer(self.network.reset(|socket, _, _| sockets.contains(&socket)));
            }
            Request::Unplug(node) => self.network.unplug(node),
            Request::Listens(address) => return answer(self.network.listens(address)),

            Request::SetClocks(node, settings) => self.set_clocks(self.node(node)?, settings),

            Request::Stall(node, point) => self.set_stall(self.node(node)?, Some(Stall::Awaited(point))),
            Request::Stalled(node) => return answer(self.stalled(self.node(node)?)),
            Request::Release(node) => self.set_stall(self.node(node)?, None),

            Request::Preempt(node, seed) => {
                let machine = self.node(node)?;
                self.machines[machine.0].priorities = seed.map(Priorities::new);
            }
            Request::Preemptions(node) => {
                return answer(self.machines[self.node(node)?.0].priorities.as_ref().map_or(0, |it| it.preemptions));
            }

            Request::AttachDisk { node, home, place } => {
                let machine = self.node(node)?;
                self.machines[machine.0].disk.get_or_insert(SimulatedDisk::open(home, place)?);
            }
            Request::Disk(place, command) => {
                let has_it =
                    |machine: &crate::machine::Machine| machine.disk.as_ref().is_some_and(|disk| disk.place() == place);
                let machine = self.machines.iter().position(has_it).ok_or("no disk is attached there")?;
                return self.command_disk(MachineId(machine), command);
            }

            Request::Subscribe(topic, descriptor) => self.subscribe(call, topic, descriptor)?,
        }
        answer(())
    }

    fn sockets_of(&self, ids: &[i32]) -> Vec<SocketId> {
        let processes = self.processes.values().filter(|process| ids.contains(&process.pid.as_raw()));
        let descriptions = processes.flat_map(|process| process.descriptors.values());
        descriptions.filter_map(|it| if let Kind::Socket(socket) = it.kind { Some(socket) } else { None }).collect()
    }

    fn set_clocks(&mut self, machine: MachineId, settings: ClockSettings) {
        self.machines[machine.0].clocks.set(settings, self.now);
        self.reschedule_timers(machine);

        // Each wait works out anew when it ends.
        let processes = self.processes.values().filter(|process| process.machine == machine);
        for thread in processes.flat_map(|process| process.threads.clone()).collect::<Vec<_>>() {
            self.wake(thread);
        }
    }

    fn command_disk(&mut self, machine: MachineId, command: DiskCommand) -> Answer {
        let now = self.now;
        if !matches!(command, DiskCommand::Held | DiskCommand::Calls) {
            self.notify(Source::Disk(machine));
        }

        // The files of a node that was just killed are still open for the disk.
        self.clear_up_closed();
        self.disk(machine).advance_to(now)?;
        answer(self.disk(machine).execute(command)?)
    }

    // ---- stalls

    fn set_stall(&mut self, machine: MachineId, stall: Option<Stall>) {
        let before = std::mem::replace(&mut self.machines[machine.0].stall, stall);
        if let Some(Stall::Holding(thread)) = before
            && self.threads.get(&thread).is_some_and(|thread| thread.state == ThreadState::Held)
        {
            self.make_ready(thread);
        }
    }

    /// Returns true if a fault holds the running thread before this call.
    pub(crate) fn stalls(&mut self, call: &Call) -> bool {
        let Some(Stall::Awaited(point)) = self.machines[call.machine.0].stall else { return false };
        let descriptor = self.process(call.process).descriptors.get(&call.int(0));

        let is_there = match (point, call.number) {
            _ if self.process(call.process).is_starting => false,
            (StallPoint::Any, _) | (StallPoint::Lock, Sysno::futex) => true,
            (StallPoint::Fsync, Sysno::fsync | Sysno::fdatasync | Sysno::msync) => true,
            (StallPoint::Send, Sysno::write | Sysno::writev | Sysno::sendto | Sysno::sendmsg) => {
                descriptor.is_some_and(|description| matches!(description.kind, Kind::Socket(_)))
            }
            _ => false,
        };

        if is_there {
            self.machines[call.machine.0].stall = Some(Stall::Holding(call.thread));
        }
        is_there
    }

    fn stalled(&self, machine: MachineId) -> Option<StalledThread> {
        let Some(Stall::Holding(id)) = self.machines[machine.0].stall else { return None };
        let thread = self.threads.get(&id)?;

        let call = Call::name_of(thread.registers.call_number());
        Some(StalledThread { id: thread.tracee.0.as_raw(), name: thread.tracee.name(), call })
    }

    // ---- subscriptions

    fn subscribe(&mut self, call: &Call, topic: Topic, descriptor: i32) -> Result<(), Box<dyn Error>> {
        let counter = self.process(call.process).descriptors.get(&descriptor).ok_or(Errno::EBADF)?;
        let counter = Rc::downgrade(counter);

        let subject = match topic {
            Topic::Connections(node) => Subject::Connections(node),
            Topic::HeldCalls => Subject::HeldCalls,
            Topic::Writes(paths) => {
                let stats: Vec<_> = paths.iter().map(nix::sys::stat::stat).collect::<Result<_, _>>()?;
                Subject::Writes(stats.iter().map(|stat| self.inode(call, stat)).collect())
            }
        };

        self.subscriptions.all.push((subject, counter));
        Ok(())
    }

    /// Counts the events of the last step for those who have subscribed to them.
    pub(crate) fn publish_events(&mut self) {
        let connected = self.network.take_connected();
        let written = std::mem::take(&mut self.subscriptions.written);
        let held_calls = std::mem::take(&mut self.subscriptions.held_calls);
        if connected.is_empty() && written.is_empty() && held_calls == 0 {
            return;
        }

        self.subscriptions.all.retain(|(_, counter)| counter.strong_count() > 0);
        let mut changed = Vec::new();
        for (subject, counter) in &self.subscriptions.all {
            let count = match subject {
                Subject::Connections(node) => connected.iter().filter(|host| *host == node).count(),
                Subject::HeldCalls => held_calls,
                Subject::Writes(files) => {
                    written.iter().filter(|it| files.iter().any(|file| Rc::ptr_eq(file, it))).count()
                }
            };

            if let Some(counter) = counter.upgrade().filter(|_| count > 0)
                && let Kind::Counter { value, .. } = &counter.kind
            {
                // The harness has been told of a counter that it has not read yet.
                if value.replace(value.get() + count as u64) == 0 {
                    changed.push(counter.source());
                }
            }
        }

        for source in changed {
            self.notify(source);
        }
    }
}
