//! The state of a world, and its loop.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::rc::Rc;
use std::time::{Duration, Instant};

use grudge_linux::disk::{DiskPath, SimulatedDisk};
use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::unistd::Pid;
use rustc_hash::FxHashMap;

use crate::arch::CallRegisters;
use crate::arch::{DeniedCounter, can_trap_cpuid};
use crate::calls::Call;
use crate::calls::futex::Futexes;
use crate::coverage::Coverage;
use crate::descriptor::{Closed, Streams};
use crate::halt::{Halt, Place};
use crate::machine::inodes::{Inode, Inodes};
use crate::machine::{Hardware, Machine, MachineId};
use crate::net::Network;
use crate::process::timers::{Timer, TimerId};
use crate::process::{Process, ProcessId, Thread, ThreadId};
use crate::record::{Divergence, Record, Recorder};
use crate::requests::Subscriptions;
use crate::schedule::Scheduler;
use crate::settings::Settings;
use crate::time::{Agenda, ClockKind, Deadline};
use crate::tracee::{Processor, Ticker};
use crate::wait::{Source, Watchers};

/// Programs in deterministic time. It belongs to the thread that has started it, which must have no other children, and
/// all its processes are killed when it is dropped.
pub struct World {
    /// The time since its beginning.
    pub(crate) now: Duration,
    /// The time at which the history has begun.
    pub(crate) origin: Option<Duration>,
    /// The real moment from which time passes as it does outside.
    pub(crate) finished: Option<Instant>,
    pub(crate) agenda: Agenda<Event>,
    pub(crate) scheduler: Scheduler,

    pub(crate) machines: Vec<Machine>,
    pub(crate) hardware: Hardware,
    pub(crate) network: Network,
    pub(crate) inodes: Inodes,

    pub(crate) processes: BTreeMap<ProcessId, Process>,
    pub(crate) threads: FxHashMap<ThreadId, Thread>,
    pub(crate) futexes: Futexes,
    pub(crate) timers: BTreeMap<TimerId, Timer>,
    /// Signals that are sent when the present step is over.
    pub(crate) late_signals: Vec<(ProcessId, i32)>,

    pub(crate) streams: Streams,
    pub(crate) closed: Rc<RefCell<Vec<Closed>>>,
    pub(crate) watchers: FxHashMap<Source, Watchers>,
    pub(crate) subscriptions: Subscriptions,

    /// The harness's first process, its program, and its status once it has ended.
    pub(crate) first: Option<ProcessId>,
    pub(crate) own_program: PathBuf,
    pub(crate) status: Option<ExitStatus>,

    pub(crate) recorder: Recorder,
    pub(crate) coverage: Option<Coverage>,
    pub(crate) traps_cpuid: bool,
    pub(crate) spin_limit: Duration,
    stop_at: Option<Duration>,
    ticker: Ticker,
    processor: Option<Processor>,
    last_number: u64,
}

/// Something that is to happen later.
pub(crate) enum Event {
    Wake(ThreadId),
    /// A preempted thread may run again.
    Release(ThreadId),
    Timer(TimerId),
}

/// The reason why [`World::run`] has returned.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// The harness has ended.
    Exited(ExitStatus),
    /// The time of [`Settings::stop_at`] has come.
    Stopped,
    /// A moment of real time has passed. The world can go on.
    Tick,
}

/// A process on the machine of a node.
#[derive(Clone, Debug)]
pub struct NodeProcess {
    /// Its id for the caller.
    pub pid: Pid,
    /// The name of its program.
    pub name: String,
    /// The number of its threads.
    pub threads: usize,
}

impl World {
    /// Starts the harness of a new world. Process ids repeat only if the caller is in a new PID namespace.
    ///
    /// # Errors
    /// The kernel does not allow what the world needs.
    pub fn start(mut settings: Settings, harness: &mut Command) -> Result<World, Halt> {
        let mut world = World {
            now: Duration::ZERO,
            origin: None,
            finished: None,
            agenda: Agenda::default(),
            scheduler: Scheduler::new(settings.seed),
            machines: (0..settings.nodes + 2).map(|index| Machine::new(MachineId(index), &settings)).collect(),
            hardware: Hardware::draw(settings.seed),
            network: Network::new(settings.nodes, settings.seed),
            inodes: Inodes::new(&settings.folder, settings.epoch)?,
            processes: BTreeMap::new(),
            threads: FxHashMap::default(),
            futexes: Futexes::default(),
            timers: BTreeMap::new(),
            late_signals: Vec::new(),
            streams: Streams::new()?,
            closed: Rc::default(),
            watchers: FxHashMap::default(),
            subscriptions: Subscriptions::default(),
            first: None,
            own_program: PathBuf::new(),
            status: None,
            recorder: Recorder::new(&mut settings),
            coverage: settings.records_functions.then(Coverage::default),
            traps_cpuid: can_trap_cpuid(),
            spin_limit: settings.spin_limit,
            stop_at: settings.stop_at,
            ticker: Ticker::start().map_err(Halt::at("start a timer"))?,
            processor: Processor::bind(),
            last_number: 0,
        };

        world.first = Some(world.spawn_first(harness)?);

        // The world has a copy of each file that its programs use.
        if let Ok((_, most)) = getrlimit(Resource::RLIMIT_NOFILE) {
            let _ = setrlimit(Resource::RLIMIT_NOFILE, most, most);
        }
        Ok(world)
    }

    /// Runs until there is something for the caller to do.
    ///
    /// # Errors
    /// The world cannot go on.
    pub fn run(&mut self) -> Result<End, Halt> {
        let _counter = DeniedCounter::begin();
        loop {
            self.settle()?;
            if let Some(status) = self.status {
                return Ok(End::Exited(status));
            }
            if self.must_stop() {
                return Ok(End::Stopped);
            }
            if self.ticker.has_ticked() {
                if let Some(processor) = &mut self.processor {
                    processor.balance(self.threads.values().map(|thread| thread.tracee));
                }
                return Ok(End::Tick);
            }

            match self.next_thread() {
                Some(thread) => self.run_thread(thread)?,
                None => {
                    let times = [self.agenda.next_time(), self.network.next_time()];
                    let next = times.into_iter().flatten().min().ok_or(Halt::Deadlock)?;
                    self.now = self.now.max(self.stop_time().map_or(next, |stop| next.min(stop)));
                }
            }
        }
    }

    fn stop_time(&self) -> Option<Duration> {
        Some(self.origin? + self.stop_at?)
    }

    pub(crate) fn must_stop(&self) -> bool {
        self.stop_time().is_some_and(|stop| stop <= self.now)
    }

    /// Passes on all that the last call or the passing of time has changed.
    pub(crate) fn settle(&mut self) -> Result<(), Halt> {
        loop {
            while let Some(event) = self.agenda.take_due(self.now) {
                match event {
                    Event::Wake(thread) => self.wake(thread),
                    Event::Release(thread) => self.make_ready(thread),
                    Event::Timer(timer) => self.look_at_timer(timer)?,
                }
            }

            let Some((process, signal)) = self.late_signals.pop() else { break };
            self.send_signal(process, signal)?;
        }

        self.network.advance_to(self.now);
        self.clear_up_closed();
        self.network.advance_to(self.now);

        for socket in self.network.take_changed() {
            self.notify(Source::Socket(socket));
        }
        for stream in self.streams.take_changed() {
            self.notify(stream);
        }

        self.publish_events();
        Ok(())
    }

    /// Sends SIGINT to the harness. The rest of the run does not repeat.
    ///
    /// # Errors
    /// The world cannot go on.
    pub fn interrupt_harness(&mut self) -> Result<(), Halt> {
        self.first.map_or(Ok(()), |first| self.send_signal(first, libc::SIGINT))
    }

    /// Returns the time of the history; none until that has begun.
    pub fn history_time(&self) -> Option<Duration> {
        self.origin.map(|origin| self.now - origin)
    }

    /// Returns the first point at which the run has left the expected one so far.
    pub fn divergence(&self) -> Option<&Divergence> {
        self.recorder.divergence.as_ref()
    }

    /// Completes the files of its settings, and returns what it has recorded.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn record(&mut self) -> Result<Record, Halt> {
        self.finish();
        self.recorder.record(self.hardware.processors, self.traps_cpuid)
    }

    /// Ends the part of the run that repeats.
    pub(crate) fn finish(&mut self) {
        if self.finished.is_none() {
            self.finished = Some(Instant::now());
            self.recorder.finish(self.now, self.history_time());
        }
    }

    /// Returns the processes of a node, oldest first.
    pub fn processes_of(&self, node: usize) -> Vec<NodeProcess> {
        let describe = |process: &Process| NodeProcess {
            pid: process.pid,
            name: self.thread(process.threads[0]).tracee.name(),
            threads: process.threads.len(),
        };
        self.processes.values().filter(|process| process.machine == MachineId(node)).map(describe).collect()
    }

    /// Stops tracing a process and leaves it stopped, so that a debugger can attach. The world must not run afterwards.
    ///
    /// # Errors
    /// The process is gone.
    pub fn hand_over(&mut self, pid: Pid) -> Result<(), Halt> {
        let Some(process) = self.processes.values().find(|process| process.pid == pid) else { return Ok(()) };
        for id in process.threads.clone() {
            let thread = self.threads.remove(&id).expect("a process lists its own threads");

            // A thread that stands at a call is to stand before it, since the kernel would let the call fail.
            if thread.call.is_some() {
                thread.tracee.set_registers(&thread.registers.before_call())?;
            }

            thread.tracee.signal(pid, libc::SIGSTOP);
            thread.tracee.detach(0)?;
        }
        Ok(())
    }

    pub(crate) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    // ---- machines

    pub(crate) fn clients(&self) -> MachineId {
        MachineId(self.machines.len() - 2)
    }

    pub(crate) fn harness(&self) -> MachineId {
        MachineId(self.machines.len() - 1)
    }

    pub(crate) fn is_harness(&self, machine: MachineId) -> bool {
        machine == self.harness()
    }

    pub(crate) fn processors(&self, machine: MachineId) -> u32 {
        if self.is_harness(machine) { 1 } else { self.hardware.processors }
    }

    pub(crate) fn read_clock(&self, machine: MachineId, clock: ClockKind) -> Duration {
        self.machines[machine.0].clocks.read(clock, self.now)
    }

    pub(crate) fn left_until(&self, machine: MachineId, deadline: Deadline) -> Duration {
        self.machines[machine.0].clocks.left_until(deadline, self.now)
    }

    pub(crate) fn inode(&mut self, call: &Call, stat: &libc::stat) -> Rc<Inode> {
        if stat.st_nlink == 0
            && let Some(inode) = self.inode_of_open_file(call, stat)
        {
            return inode;
        }
        self.inodes.of(self.processes[&call.process].container(), stat)
    }

    /// Returns the disk of a machine that has one.
    pub(crate) fn disk(&mut self, machine: MachineId) -> &mut SimulatedDisk {
        self.machines[machine.0].disk.as_mut().expect("a disk stays once it is attached")
    }

    /// Returns true if a path of the caller may lead to a disk.
    pub(crate) fn may_use_disk(&self, call: &Call) -> bool {
        self.machines[if self.is_harness(call.machine) { 0 } else { call.machine.0 }].disk.is_some()
    }

    /// Finds a file of the caller on its disk. The harness can use those of all nodes.
    pub(crate) fn find_on_disk(&self, call: &Call, path: &Path, inode: u64) -> Option<(MachineId, DiskPath)> {
        if !self.is_harness(call.machine) {
            return Some((call.machine, self.machines[call.machine.0].disk.as_ref()?.find(path, inode)?));
        }

        let mut machines = self.machines.iter().enumerate();
        machines.find_map(|(index, machine)| Some((MachineId(index), machine.disk.as_ref()?.find_in_home(path)?)))
    }

    pub(crate) fn place(&self, thread: ThreadId) -> Place {
        Place {
            machine: self.machines[self.machine_of(thread).0].name.clone(),
            thread: self.thread(thread).tracee.name(),
            time: self.history_time().map(|time| time.as_secs_f64()),
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.kill_all();
    }
}
