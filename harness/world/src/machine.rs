//! The machines of a world: their roles, their hardware and their randomness.

use std::time::Duration;

use grudge_linux::net::Link;
use grudge_linux::net::address::address_of;
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::net::Host;
use crate::net::interfaces::{self, Interface};
use crate::settings::Settings;

/// The memory that every machine claims to have, and the part of it that is free.
pub(crate) const MEMORY_BYTES: u64 = 8 << 30;
pub(crate) const FREE_MEMORY_BYTES: u64 = 6 << 30;

/// The numbers of processors of which a seed draws one. Runtimes start more threads for more, and those cost stops.
const PROCESSORS: [u32; 4] = [1, 1, 1, 2];

/// The delays of [Go's monitor](crate::process::Monitor) of which a seed draws one, in microseconds.
const SLACKS: [u64; 8] = [500, 2_000, 5_000, 5_000, 10_000, 10_000, 10_000, 10_000];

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

/// All machines. The seed gives each the same hardware.
pub(crate) struct Machines {
    all: Vec<Machine>,
    nodes: usize,
    processors: u32,
    slack: Duration,
}

struct Machine {
    /// The source of all random bytes that its programs get.
    random: ChaCha8Rng,
    /// The number of threads that it has had.
    threads: u64,
}

impl Machines {
    pub(crate) fn new(settings: &Settings) -> Machines {
        let Settings { nodes, seed, .. } = *settings;

        let mut rng = Stream::Hardware.of(seed);
        let drawn = *PROCESSORS.choose(&mut rng).expect("there are choices");
        let processors = settings.processors.unwrap_or(drawn).clamp(1, u64::BITS);
        let slack = Duration::from_micros(*SLACKS.choose(&mut rng).expect("there are choices"));

        let all = (0..nodes + 2).map(|index| Machine { random: Stream::Random(MachineId(index)).of(seed), threads: 0 });
        Machines { all: all.collect(), nodes, processors, slack }
    }

    pub(crate) fn reseed(&mut self, seed: u64) {
        for (index, machine) in self.all.iter_mut().enumerate() {
            machine.random = Stream::Random(MachineId(index)).of(seed);
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    /// Returns the machine of the node with this index.
    pub(crate) fn node(&self, index: usize) -> Result<MachineId, String> {
        if index < self.nodes { Ok(MachineId(index)) } else { Err(format!("there is no node {}", index + 1)) }
    }

    pub(crate) fn clients(&self) -> MachineId {
        MachineId(self.nodes)
    }

    pub(crate) fn harness(&self) -> MachineId {
        MachineId(self.nodes + 1)
    }

    pub(crate) fn is_node(&self, machine: MachineId) -> bool {
        machine.0 < self.nodes
    }

    pub(crate) fn is_harness(&self, machine: MachineId) -> bool {
        machine == self.harness()
    }

    pub(crate) fn name(&self, machine: MachineId) -> String {
        match machine.0.checked_sub(self.nodes) {
            None => format!("n{}", machine.0 + 1),
            Some(0) => "clients".to_owned(),
            Some(_) => "harness".to_owned(),
        }
    }

    /// Returns its place in the network. The harness shares that of the clients.
    pub(crate) fn host(&self, machine: MachineId) -> Host {
        machine.0.min(self.nodes)
    }

    pub(crate) fn interfaces(&self, machine: MachineId) -> [Interface; 2] {
        interfaces::of(address_of(self.host(machine), self.nodes))
    }

    pub(crate) fn processors(&self, machine: MachineId) -> u32 {
        if self.is_harness(machine) { 1 } else { self.processors }
    }

    /// Returns the time by which a short sleep of Go's monitor is late.
    pub(crate) fn slack(&self) -> Duration {
        self.slack
    }

    pub(crate) fn random(&mut self, machine: MachineId) -> &mut ChaCha8Rng {
        &mut self.all[machine.0].random
    }

    /// Returns the number of a thread that is new on a machine.
    pub(crate) fn number_thread(&mut self, machine: MachineId) -> u64 {
        let count = &mut self.all[machine.0].threads;
        *count += 1;
        *count
    }
}
