//! The world's side of the requests of the harness.

use std::error::Error;

use grudge_linux::clock::ClockSettings;
use grudge_linux::disk::DiskCommand;
use grudge_linux::simulation::{BranchPoint, Request, StalledThread, Topic};
use nix::errno::Errno;
use serde::Serialize;

use super::World;
use crate::abi::{Buffer, Fd};
use crate::calls::{Call, CallResult, Outcome};
use crate::machine::MachineId;
use crate::net::SocketId;
use crate::subscriptions::Subject;
use crate::wait::Source;

/// The longest request in bytes.
const MAX_REQUEST_BYTES: usize = 16 << 20;

/// The answer to a request, as JSON.
type Answer = Result<Vec<u8>, Box<dyn Error>>;

fn answer(value: impl Serialize) -> Answer {
    Ok(serde_json::to_vec(&Ok::<_, ()>(value))?)
}

impl World {
    /// Handles the `prctl` that carries a request, and has room for its answer. Only the harness can make one.
    pub(crate) fn request(&mut self, call: &Call, request: Buffer, room: Buffer) -> CallResult {
        if !call.is_of_harness || request.length > MAX_REQUEST_BYTES {
            return Err(Errno::EINVAL.into());
        }

        let request = call.tracee.read_array(request.start, request.length)?;
        let answer = match self.execute(call, &request) {
            Ok(answer) => answer,
            Err(error) => serde_json::to_vec(&Err::<(), _>(error.to_string())).unwrap_or_default(),
        };

        if answer.len() > room.length {
            return Err(Errno::EMSGSIZE.into());
        }
        call.tracee.write_array(room.start, &answer)?;
        Ok(Outcome::count(answer.len()))
    }

    fn execute(&mut self, call: &Call, request: &[u8]) -> Answer {
        match serde_json::from_slice(request)? {
            Request::Join(node) => {
                self.move_to(call.thread, self.machines.node(node)?);
                self.processes.process_mut(call.process).begin_start();
            }
            Request::Begin => self.timeline.begin_history(),
            Request::Finish => {
                self.finish();
                return answer(self.recorder.handicaps());
            }
            Request::Reach(point) => {
                if point == BranchPoint::Start {
                    self.recorder.note_end_of_start();
                }

                // No change of a stream may be left for later, since a snapshot would lose it.
                self.streams.touch();
                self.harness.reached = Some(point);
            }
            Request::HasBranched => return answer(std::mem::take(&mut self.harness.has_branched)),
            Request::Reseed(seed) => self.reseed(seed),

            Request::Cut(links) => self.network.cut(links),
            Request::CutLinks => return answer(self.network.cut_links()),
            Request::Treat(links) => self.network.treat(links),
            Request::ResetNodes(hit) => {
                let nodes = self.machines.clients().0;
                return answer(self.network.reset(|_, host, peer| hit.contains(&host) && peer != host && peer < nodes));
            }
            Request::ResetProcesses(ids) => {
                let sockets = self.sockets_of(&ids);
                return answer(self.network.reset(|socket, _, _| sockets.contains(&socket)));
            }
            Request::Unplug(node) => self.network.unplug(node),
            Request::Listens(address) => return answer(self.network.listens(address)),

            Request::SetClocks(node, settings) => self.set_clocks(self.machines.node(node)?, settings),

            Request::Stall(node, point) => self.scheduler.set_stall(self.machines.node(node)?, Some(point)),
            Request::Stalled(node) => return answer(self.stalled(self.machines.node(node)?)),
            Request::Release(node) => self.scheduler.set_stall(self.machines.node(node)?, None),
            Request::Preempt(node, seed) => self.scheduler.set_priorities(self.machines.node(node)?, seed),
            Request::Preemptions(node) => return answer(self.scheduler.preemptions(self.machines.node(node)?)),

            Request::AttachDisk { node, home, place } => {
                self.storage.attach_disk(self.machines.node(node)?, home, place)?
            }
            Request::Disk(place, command) => {
                let machine = self.storage.machine_at(&place).ok_or("no disk is attached there")?;
                return self.command_disk(machine, command);
            }

            Request::Subscribe(topic, descriptor) => self.subscribe(call, topic, Fd(descriptor))?,
        }
        answer(())
    }

    fn sockets_of(&self, ids: &[i32]) -> Vec<SocketId> {
        let processes = self.processes.all().filter(|process| ids.contains(&process.pid().as_raw()));
        processes.flat_map(|process| process.descriptors().sockets()).map(|(_, socket)| socket).collect()
    }

    fn set_clocks(&mut self, machine: MachineId, settings: ClockSettings) {
        self.timeline.set_clocks(machine, settings);
        self.timers.plan_anew(&mut self.scheduler, &self.timeline, machine);

        // Each wait works out anew when it ends.
        for thread in self.processes.on(machine).flat_map(|process| process.threads()) {
            self.scheduler.wake(*thread);
        }
    }

    fn command_disk(&mut self, machine: MachineId, command: DiskCommand) -> Answer {
        if !matches!(command, DiskCommand::Held | DiskCommand::Calls) {
            self.scheduler.notify(Source::Disk(machine));
        }

        // The files of a node that was just killed are still open for the disk.
        self.clear_up_closed();

        let disk = self.storage.disk(machine);
        disk.advance_to(self.timeline.now())?;
        answer(disk.execute(command)?)
    }

    fn stalled(&self, machine: MachineId) -> Option<StalledThread> {
        let id = self.scheduler.stalled(machine).filter(|id| self.processes.has_thread(*id))?;
        let tracee = self.processes.thread(id).tracee();
        Some(StalledThread { id: tracee.0.as_raw(), name: tracee.name(), call: self.name_of_call(id) })
    }

    fn subscribe(&mut self, call: &Call, topic: Topic, descriptor: Fd) -> Result<(), Errno> {
        let counter = call.descriptors.get(descriptor).ok_or(Errno::EBADF)?;
        let subject = match topic {
            Topic::Connections(node) => Subject::Connections(node),
            Topic::HeldCalls => Subject::HeldCalls,
            Topic::Writes(paths) => {
                let stats: Vec<_> = paths.iter().map(nix::sys::stat::stat).collect::<Result<_, _>>()?;
                Subject::Writes(stats.iter().map(|stat| self.storage.inode(call, stat)).collect())
            }
        };

        self.harness.subscriptions.add(subject, &counter);
        Ok(())
    }
}
