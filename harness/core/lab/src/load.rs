//! The load of this machine, which decides whether it carries one more cluster.

use std::time::{Duration, Instant};
use std::{fs, thread};

/// The most clusters for each processor, however little they do.
const MAX_PER_CORE: usize = 12;
/// No cluster is added while the processors are busier. The rest is for those that start or recover meanwhile.
const MAX_BUSY_SHARE: f64 = 0.8;
/// Processors that were busier than this for a whole run have made its nodes wait.
const SATURATED_SHARE: f64 = 0.95;
/// No cluster is added while less memory is available.
const MIN_AVAILABLE_KIB: u64 = 1 << 20;
/// The time over which the load is measured, and in which at most one cluster is added.
const INTERVAL: Duration = Duration::from_millis(700);
/// A run whose harness got no processor for so many seconds shows that there are too many.
const STALL_SECONDS: f64 = 0.7;

/// Returns the number of runs at a time that uses all cores.
#[must_use]
pub fn all_cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Decides when to start another cluster.
#[derive(Clone)]
pub(super) struct MachineLoad {
    /// The limit, which stalls lower: in a container, the processors of the machine may look idle all the same.
    limit: usize,
    measured: Instant,
    ticks: Option<Ticks>,
}

/// The time that all processors have spent since the machine started.
#[derive(Clone, Copy)]
pub(super) struct Ticks {
    idle: u64,
    all: u64,
}

impl Ticks {
    /// Returns true if the processors have had next to no rest since then.
    pub(super) fn is_saturated_since(self) -> bool {
        ticks().is_some_and(|now| self.busy_share_until(now) > SATURATED_SHARE)
    }

    fn busy_share_until(self, later: Ticks) -> f64 {
        1.0 - later.idle.saturating_sub(self.idle) as f64 / later.all.saturating_sub(self.all).max(1) as f64
    }
}

impl MachineLoad {
    pub(super) fn new() -> MachineLoad {
        MachineLoad { limit: MachineLoad::most(), measured: Instant::now(), ticks: ticks() }
    }

    fn most() -> usize {
        MAX_PER_CORE * all_cores()
    }

    /// Returns true if one more cluster can start beside so many.
    pub(super) fn admits(&mut self, running: usize) -> bool {
        if running > 0 && self.measured.elapsed() < INTERVAL {
            return false;
        }

        let before = std::mem::replace(&mut self.ticks, ticks());
        self.measured = Instant::now();

        let has_processor = before
            .zip(self.ticks)
            .map_or(running < all_cores(), |(before, now)| before.busy_share_until(now) < MAX_BUSY_SHARE);
        let has_memory = available_kib().is_none_or(|available| available > MIN_AVAILABLE_KIB);
        running == 0 || (running < self.limit && has_processor && has_memory)
    }

    /// Learns from the longest stall of a run that has ended beside so many others.
    pub(super) fn learn(&mut self, stall: f64, others: usize) {
        self.limit = if stall > STALL_SECONDS { others.max(1) } else { (self.limit + 1).min(MachineLoad::most()) };
    }
}

/// Reads the first line of `/proc/stat`, whose fourth and fifth numbers are idle time; see proc_stat(5).
pub(super) fn ticks() -> Option<Ticks> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    let numbers = text.lines().next()?.split_whitespace().skip(1).take(8);
    let numbers: Vec<u64> = numbers.map(str::parse).collect::<Result<_, _>>().ok()?;
    Some(Ticks { idle: numbers.get(3..5)?.iter().sum(), all: numbers.iter().sum() })
}

fn available_kib() -> Option<u64> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    text.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?.split_whitespace().next()?.parse().ok()
}
