//! A world, and its loop. The files of this folder do what takes several of its parts.

mod busy_loops;
mod calibration;
mod descriptors;
mod life;
mod mappings;
mod requests;
mod running;
mod snapshots;
mod timers;
mod trace;
mod turn;

use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::rc::Rc;
use std::time::Duration;

use grudge_linux::simulation::{BranchPoint, Computation};
use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::unistd::Pid;

use crate::arch::{DeniedInstructions, can_trap_cpuid};
use crate::coverage::{Coverage, FunctionRecord};
use crate::descriptor::{Descriptions, Streams};
use crate::futex::Futexes;
use crate::halt::{Halt, Place};
use crate::machine::{MachineId, Machines};
use crate::net::Network;
use crate::process::{ProcessId, Processes, ThreadId};
use crate::record::{Divergence, Record, Recorder};
use crate::scheduler::Scheduler;
use crate::settings::Settings;
use crate::storage::Storage;
use crate::subscriptions::Subscriptions;
use crate::timeline::Timeline;
use crate::timers::Timers;
use crate::tracee::{Processor, Ticker};
use crate::wait::Source;

/// Programs in deterministic time. It belongs to the thread that has started it, which must have no other children, and
/// all its processes are killed when it is dropped.
pub struct World {
    // The parts that calls use. Each keeps its state to itself.
    pub(crate) timeline: Timeline,
    pub(crate) machines: Machines,
    pub(crate) scheduler: Scheduler,
    pub(crate) processes: Processes,
    pub(crate) futexes: Futexes,
    pub(crate) timers: Timers,
    pub(crate) network: Network,
    pub(crate) streams: Streams,
    pub(crate) storage: Storage,
    pub(crate) recorder: Recorder,
    pub(crate) coverage: Coverage,

    descriptions: Rc<Descriptions>,
    computations: Vec<Computation>,
    harness: Harness,
    real: RealMachine,
}

/// The first program.
#[derive(Default)]
struct Harness {
    process: Option<ProcessId>,
    program: PathBuf,
    /// Present once that process has ended.
    status: Option<ExitStatus>,
    subscriptions: Subscriptions,
    /// The branch point that it has just reached, until the caller knows of that.
    reached: Option<BranchPoint>,
    /// Set if the world has gone on from a snapshot there, until it has asked for that.
    has_branched: bool,
}

/// What the world uses of the machine on which it runs.
struct RealMachine {
    traps_cpuid: bool,
    spin_limit: Duration,
    /// The CPU time of the last look for a cycle that has found none.
    time_of_look: Duration,
    is_interrupted: fn() -> bool,
    ticker: Ticker,
    processor: Option<Processor>,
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
    /// The harness has come to a point at which a snapshot can be taken. The world can go on.
    Reached(BranchPoint),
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
        let machines = Machines::new(&settings);
        let mut world = World {
            timeline: Timeline::new(&settings, machines.count()),
            scheduler: Scheduler::new(&settings, &machines),
            processes: Processes::default(),
            futexes: Futexes::default(),
            timers: Timers::default(),
            network: Network::new(settings.nodes, settings.seed),
            storage: Storage::new(&settings, machines.count())?,
            streams: Streams::new()?,
            recorder: Recorder::new(&mut settings),
            coverage: Coverage::new(settings.records_functions),
            machines,
            descriptions: Rc::default(),
            computations: settings.computations,
            harness: Harness::default(),
            real: RealMachine {
                traps_cpuid: can_trap_cpuid(),
                spin_limit: settings.spin_limit,
                time_of_look: Duration::ZERO,
                is_interrupted: settings.is_interrupted,
                ticker: Ticker::start().map_err(Halt::at("start a timer"))?,
                processor: Processor::bind(),
            },
        };

        world.spawn_harness(harness)?;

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
        let _denied = DeniedInstructions::begin();
        loop {
            self.settle()?;
            if let Some(status) = self.harness.status {
                return Ok(End::Exited(status));
            }
            if let Some(point) = self.harness.reached.take() {
                return Ok(End::Reached(point));
            }
            if self.timeline.must_stop() {
                return Ok(End::Stopped);
            }
            if self.real.ticker.has_ticked() {
                if let Some(processor) = &mut self.real.processor {
                    processor.balance(self.processes.tracees());
                }
                return Ok(End::Tick);
            }

            self.look_at_mappings()?;
            match self.next_turn() {
                Some(turn) => self.run_turn(turn)?,
                None => {
                    let times = [self.scheduler.next_time(), self.network.next_time()];
                    self.timeline.jump_to(times.into_iter().flatten().min().ok_or(Halt::Deadlock)?);
                }
            }
        }
    }

    /// Passes on all that the last call or the passing of time has changed.
    fn settle(&mut self) -> Result<(), Halt> {
        let now = self.timeline.now();
        loop {
            while let Some(timer) = self.scheduler.wake_due(now) {
                let effect = self.timers.look_at(&mut self.scheduler, &self.timeline, timer);
                self.apply(timer, effect);
            }

            let Some((process, signal)) = self.processes.take_late_signal() else { break };
            self.send_signal(process, signal)?;
        }

        // A socket that is closed may send packets, which arrive at once within its host.
        self.network.advance_to(now);
        self.clear_up_closed();
        self.network.advance_to(now);

        for socket in self.network.take_changed() {
            self.scheduler.notify(Source::Socket(socket));
        }
        for stream in self.streams.take_changed() {
            self.scheduler.notify(stream);
        }

        let connected = self.network.take_connected();
        self.harness.subscriptions.publish(&mut self.scheduler, &connected, self.storage.activity());
        self.storage.end_step();
        Ok(())
    }

    /// Sends SIGINT to the harness. The rest of the run does not repeat.
    ///
    /// # Errors
    /// The world cannot go on.
    pub fn interrupt_harness(&mut self) -> Result<(), Halt> {
        self.harness.process.map_or(Ok(()), |process| self.send_signal(process, libc::SIGINT))
    }

    /// Returns the time of the history; none until that has begun.
    pub fn history_time(&self) -> Option<Duration> {
        self.timeline.history_time()
    }

    /// Returns the first point at which the run has left the expected one so far.
    pub fn divergence(&self) -> Option<&Divergence> {
        self.recorder.divergence()
    }

    /// Completes the files of its settings, and returns what it has recorded.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn record(&mut self) -> Result<Record, Halt> {
        self.finish();
        self.recorder.record(self.machines.processors(self.machines.clients()), self.real.traps_cpuid)
    }

    /// Ends the part of the run that repeats.
    fn finish(&mut self) {
        if !self.timeline.is_finished() {
            self.timeline.finish();
            self.recorder.finish(self.timeline.now(), self.history_time());
        }
    }

    /// Returns true if any program has got breakpoints.
    #[must_use]
    pub fn has_breakpoints(&self) -> bool {
        self.coverage.has_breakpoints()
    }

    /// Returns the functions of the servers of all nodes, if [`Settings::records_functions`] is set.
    pub fn functions(&self) -> impl Iterator<Item = FunctionRecord<'_>> {
        self.coverage.functions()
    }

    /// Returns the processes of a node, oldest first.
    pub fn processes_of(&self, node: usize) -> Vec<NodeProcess> {
        let mut described = Vec::new();
        for process in self.processes.on(MachineId(node)) {
            let name = self.processes.leader_of(process).name();
            described.push(NodeProcess { pid: process.pid(), name, threads: process.threads().len() });
        }
        described
    }

    /// Stops tracing a process and leaves it stopped, so that a debugger can attach. The world must not run afterwards.
    ///
    /// # Errors
    /// The process is gone.
    pub fn hand_over(&mut self, pid: Pid) -> Result<(), Halt> {
        self.processes.hand_over(pid)
    }

    fn is_of_harness(&self, thread: ThreadId) -> bool {
        self.machines.is_harness(self.processes.machine_of(thread))
    }

    fn place(&self, thread: ThreadId) -> Place {
        Place {
            machine: self.machines.name(self.processes.machine_of(thread)),
            thread: self.processes.thread(thread).tracee().name(),
            time: self.history_time().map(|time| time.as_secs_f64()),
        }
    }
}

impl AsMut<Storage> for World {
    fn as_mut(&mut self) -> &mut Storage {
        &mut self.storage
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.processes.kill_all();
    }
}
