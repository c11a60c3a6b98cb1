//! What all processes of one node share: clocks, randomness, a disk, and what the kernel tells of the machine.

pub(crate) mod inodes;
pub(crate) mod proc_files;

use std::time::Duration;

use grudge_linux::disk::SimulatedDisk;
use grudge_linux::net::Link;
use grudge_linux::simulation::StallPoint;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::net::Host;
use crate::priorities::Priorities;
use crate::process::ThreadId;
use crate::schedule::Lag;
use crate::settings::Settings;
use crate::time::Clocks;

/// The memory that every machine claims to have, and the part of it that is free.
pub(crate) const MEMORY_BYTES: u64 = 8 << 30;
pub(crate) const FREE_MEMORY_BYTES: u64 = 6 << 30;

/// The numbers of processors of which a seed draws one. Runtimes start more threads for more, and those cost stops.
const PROCESSORS: [u32; 4] = [1, 1, 1, 2];

/// The delays of short sleeps of which a seed draws one, in microseconds. Go's monitor thread sleeps for 20 µs at a
/// time, and with the kernel's usual slack it makes a third of all calls.
const SLACKS: [u64; 8] = [500, 2_000, 5_000, 5_000, 10_000, 10_000, 10_000, 10_000];

/// The time of an fsync on a healthy disk, in nanoseconds.
const SYNC_TIME: std::ops::Range<u64> = 200_000..1_500_000;

/// A purpose of random choices. Each has its own stream, so that more draws for one never change those of another.
#[derive(Clone, Copy)]
pub(crate) enum Stream {
    Scheduling,
    Hardware,
    Random(MachineId),
    Disk(MachineId),
    Link(Link),
}

impl Stream {
    pub(crate) fn of(self, seed: u64) -> ChaCha8Rng {
        let (kind, index) = match self {
            Stream::Scheduling => (1, 0),
            Stream::Hardware => (2, 0),
            Stream::Random(machine) => (3, machine.0),
            Stream::Disk(machine) => (4, machine.0),
            Stream::Link((from, to)) => (5, from << 16 | to),
        };

        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(kind << 32 | index as u64);
        rng
    }
}

/// The index of a machine: that of its node, or after the nodes that of the clients, and last that of the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MachineId(pub usize);

/// The properties that the seed gives to all machines.
pub(crate) struct Hardware {
    pub processors: u32,
    pub slack: Duration,
}

impl Hardware {
    pub(crate) fn draw(seed: u64) -> Hardware {
        let mut rng = Stream::Hardware.of(seed);
        let processors = *PROCESSORS.choose(&mut rng).expect("there are choices");
        let slack = Duration::from_micros(*SLACKS.choose(&mut rng).expect("there are choices"));
        Hardware { processors, slack }
    }
}

pub(crate) struct Machine {
    pub name: String,
    pub host: Host,
    pub clocks: Clocks,
    /// The source of all random bytes that its programs get.
    pub random: ChaCha8Rng,
    disk_rng: ChaCha8Rng,
    /// The model of its disk, if faults can hit that.
    pub disk: Option<SimulatedDisk>,
    pub stall: Option<Stall>,
    pub lag: Lag,
    /// Present while a fault schedules its threads.
    pub priorities: Option<Priorities>,
    /// The numbers of the threads and of the files that it has had.
    pub threads: u64,
    pub inodes: u64,
}

/// The state of a fault that holds one thread.
#[derive(Clone, Copy)]
pub(crate) enum Stall {
    Awaited(StallPoint),
    Holding(ThreadId),
}

impl Machine {
    pub(crate) fn new(id: MachineId, settings: &Settings) -> Machine {
        let name = match id.0.checked_sub(settings.nodes) {
            None => format!("n{}", id.0 + 1),
            Some(0) => "clients".to_owned(),
            Some(_) => "harness".to_owned(),
        };

        Machine {
            name,
            host: id.0.min(settings.nodes),
            clocks: Clocks::new(settings.epoch),
            random: Stream::Random(id).of(settings.seed),
            disk_rng: Stream::Disk(id).of(settings.seed),
            disk: None,
            stall: None,
            lag: Lag::default(),
            priorities: None,
            threads: 0,
            inodes: 0,
        }
    }

    pub(crate) fn draw_sync_time(&mut self) -> Duration {
        Duration::from_nanos(self.disk_rng.random_range(SYNC_TIME))
    }
}
