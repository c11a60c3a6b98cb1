//! Keeps a world on one real processor, and moves it if it shares that while another is idle.
//!
//! Only one of its threads runs at a time, and waking another processor for each call would take longer than the call.
//! The kernel cannot balance threads that are bound, so two worlds would otherwise stay on the same one for good.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

use super::Tracee;

/// The time between two looks at the load.
const INTERVAL: Duration = Duration::from_millis(150);

const THIS_THREAD: Pid = Pid::from_raw(0);

/// Binds the calling thread and its future children, until it is dropped.
pub(crate) struct Processor {
    /// The processors that the thread had before.
    allowed: CpuSet,
    last_look: Instant,
    load: Load,
}

/// The load of the machine (proc_stat(5)).
#[derive(Default)]
struct Load {
    /// The idle time of each processor, in hundredths of a second.
    idle: BTreeMap<usize, u64>,
    /// The threads that can run.
    running: usize,
}

impl Processor {
    /// Returns none if the kernel refuses, which only makes the world slower.
    pub(crate) fn bind() -> Option<Processor> {
        let allowed = sched_getaffinity(THIS_THREAD).ok()?;
        move_to(sched_getcpu().ok()?, [THIS_THREAD]);
        Some(Processor { allowed, last_look: Instant::now(), load: Load::read() })
    }

    /// Moves the calling thread and these to an idle processor, if threads wait for a busy one.
    pub(crate) fn balance(&mut self, tracees: impl Iterator<Item = Tracee>) {
        let elapsed = self.last_look.elapsed();
        if elapsed < INTERVAL {
            return;
        }

        self.last_look = Instant::now();
        let before = std::mem::replace(&mut self.load, Load::read());
        let mut idle = self.load.idle_since(&before, elapsed);
        let is_crowded = self.load.running > self.load.idle.len() - idle.len();
        idle.retain(|processor| self.allowed.is_set(*processor) == Ok(true));

        // Two worlds that always moved would move together. The real clock is the only coin that they do not share.
        let coin = elapsed.subsec_micros() as usize;
        if is_crowded && !idle.is_empty() && coin.is_multiple_of(2) {
            move_to(idle[coin / 2 % idle.len()], tracees.map(|tracee| tracee.0).chain([THIS_THREAD]));
        }
    }
}

impl Drop for Processor {
    fn drop(&mut self) {
        let _ = sched_setaffinity(THIS_THREAD, &self.allowed);
    }
}

fn move_to(processor: usize, threads: impl IntoIterator<Item = Pid>) {
    let mut one = CpuSet::new();
    if one.set(processor).is_ok() {
        for thread in threads {
            let _ = sched_setaffinity(thread, &one);
        }
    }
}

impl Load {
    fn read() -> Load {
        Load::parse(&fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn parse(text: &str) -> Load {
        let mut load = Load::default();
        for (name, values) in text.lines().filter_map(|line| line.split_once(' ')) {
            if name == "procs_running" {
                load.running = values.parse().unwrap_or_default();
            } else if let Some(Ok(processor)) = name.strip_prefix("cpu").map(str::parse) {
                // The fourth and fifth are the times without work, and with only a disk to wait for.
                load.idle.insert(processor, values.split(' ').skip(3).take(2).flat_map(str::parse::<u64>).sum());
            }
        }
        load
    }

    /// Returns the processors that have been idle for most of the time since an earlier look.
    fn idle_since(&self, before: &Load, elapsed: Duration) -> Vec<usize> {
        let was_idle = |processor: &usize| {
            let gained = before.idle.get(processor).map_or(0, |earlier| self.idle[processor].saturating_sub(*earlier));
            Duration::from_millis(10 * gained) > elapsed / 2
        };
        self.idle.keys().copied().filter(was_idle).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_processor_is_idle_if_it_has_been_for_most_of_the_time() {
        let before = Load::parse("cpu  9 0 9 200 0\ncpu0 5 0 5 100 0\ncpu1 4 0 4 100 0\nprocs_running 1\n");
        let now = Load::parse("cpu  9 0 9 300 0\ncpu0 5 0 5 120 0\ncpu1 4 0 4 170 10\nprocs_running 2\n");

        assert_eq!(now.idle_since(&before, Duration::from_secs(1)), [1]);
        assert_eq!(now.running, 2);
    }
}
