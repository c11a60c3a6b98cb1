//! Executes requests on several processes at one moment.

use std::collections::BTreeSet;
use std::fs;

use nix::unistd::Pid;

use super::MAX_COARSE_LAG;
use super::arch::thread_state;
use super::hook::Hook;
use super::node_clock::WholeNode;
use super::offset::{ClockSettings, OffsetFn};
use super::param_block::{ClockTimes, MONOTONIC_CLOCKS, ParamBlock};
use super::protocol::{
    Activity, Clock, ClockCommand, ClockRequest, ClockResponse, OffsetStarts, ProcessClocks, ThreadAtChange,
};
use super::raw_clock;
use super::stop_threads::{self, ProcessToStop, StoppedProcess, on_tracing_thread};
use super::target::TargetProcess;
use super::time_out::time_out;
use super::timed_waits::{activity, present_call};
use super::vdso_mirror::VdsoMirror;
use crate::registers;

/// Executes a request. A change applies to these nodes, too.
pub(super) fn execute(request: &ClockRequest, nodes: &mut [WholeNode]) -> Result<ClockResponse, String> {
    let hook = Hook::for_this_kernel()?;
    let mut set = TargetSet::of(&request.pids, nodes, &hook);
    let since = match &request.order {
        ClockCommand::Turn { dial, since } => on_tracing_thread(|| set.change_clocks(dial, *since)),
        ClockCommand::Read { since } => *since,
        ClockCommand::Right => set.restore(),
        ClockCommand::TowardsRight => on_tracing_thread(|| set.turn_towards_right()).0,
        ClockCommand::TimeOut(waits) => {
            waits.iter().for_each(time_out);
            return Ok(ClockResponse::default());
        }
    };

    raw_clock::sleep_until(since.monotonic + request.look.after);
    let requested = &set.targets[..request.pids.len()];
    let seen = requested.iter().map(|target| read_clocks(target.as_ref()?, &hook, since, request.look.during));
    Ok(ClockResponse { since, seen: seen.collect(), threads: set.threads })
}

/// The processes of a request, each with its error if there was one.
struct TargetSet<'a> {
    /// Those of the request, and then the other processes of the nodes.
    targets: Vec<Result<TargetProcess<'a>, String>>,
    pids: BTreeSet<i32>,
    nodes: &'a mut [WholeNode],
    hook: &'a Hook,
    /// The threads whose wall clock was changed.
    threads: Vec<ThreadAtChange>,
}

impl<'a> TargetSet<'a> {
    fn of(pids: &[i32], nodes: &'a mut [WholeNode], hook: &'a Hook) -> TargetSet<'a> {
        let targets = pids.iter().map(|pid| TargetProcess::new(Pid::from_raw(*pid), hook)).collect();
        TargetSet { targets, pids: pids.iter().copied().collect(), nodes, hook, threads: Vec::new() }
    }

    /// Applies a step to each process that has had no error so far, and records its error.
    fn each(&mut self, step: impl FnMut(&TargetProcess<'a>) -> Result<(), String>) {
        self.each_from(0, step);
    }

    /// Does the same for the processes from this index on.
    fn each_from(&mut self, first: usize, mut step: impl FnMut(&TargetProcess<'a>) -> Result<(), String>) {
        for target in &mut self.targets[first..] {
            if let Err(error) = target.as_ref().map_or(Ok(()), &mut step) {
                *target = Err(error);
            }
        }
    }

    /// Stops all processes that can be stopped, with those that the nodes have started since the request was made.
    fn stop(&mut self, wall: OffsetFn) -> Vec<StoppedProcess> {
        let mut stopped = self.stop_from(0, wall);
        if self.nodes.is_empty() {
            return stopped;
        }

        loop {
            let inits = self.nodes.iter().filter_map(|node| node.init);
            let parents = inits.chain(stopped.iter().flat_map(StoppedProcess::ids));
            let new: Vec<i32> = parents.flat_map(children).filter(|pid| self.pids.insert(*pid)).collect();
            if new.is_empty() {
                return stopped;
            }

            let first = self.targets.len();
            let hook = self.hook;
            self.targets.extend(new.into_iter().map(|pid| TargetProcess::new(Pid::from_raw(pid), hook)));
            stopped.extend(self.stop_from(first, wall));
        }
    }

    /// Stops the processes from this index on. Notes what the threads of those do whose wall clock does not have this
    /// offset yet.
    fn stop_from(&mut self, first: usize, wall: OffsetFn) -> Vec<StoppedProcess> {
        let targets = self.targets[first..].iter().flatten();
        let processes: Vec<ProcessToStop<'_>> = targets.map(TargetProcess::to_stop).collect();
        let mut outcomes = stop_threads::stop(&processes).into_iter();

        let mut all = Vec::new();
        let mut threads = Vec::new();
        self.each_from(first, |target| {
            let stopped = outcomes.next().expect("one for each process")?;
            if target.param_block()?.wall.offset != wall {
                let pid = target.pid.as_raw();
                threads.extend(stopped.ids().map(|thread| ThreadAtChange {
                    pid,
                    thread,
                    activity: when_stopped(thread),
                }));
            }

            all.push(stopped);
            Ok(())
        });

        self.threads.extend(threads);
        all
    }

    /// Changes the clocks of all processes at one moment, and returns the starts of the offsets. Those of the wall
    /// clocks may lie in the past.
    fn change_clocks(&mut self, settings: &ClockSettings, wall: Option<i64>) -> OffsetStarts {
        let offsets = ClockTimes::of_each(raw_clock::offset);

        // No thread may read a clock between the choice of the starts and the change itself.
        let stopped = self.stop(settings.wall);
        let now = ClockTimes::of_each(raw_clock::now);
        let moment = raw_clock::monotonic();
        let since = OffsetStarts { wall: wall.unwrap_or(moment), monotonic: moment };

        let starts = ClockTimes::of_each(|clock| {
            if MONOTONIC_CLOCKS.contains(&clock) {
                // Not before a time that the clocks have already shown, however well they can be compared.
                (since.monotonic + offsets.on(clock)).max(now.on(clock))
            } else {
                since.wall + offsets.on(clock)
            }
        });

        let param_block = ParamBlock::from_settings(settings, starts);
        let may_keep_monotonic = wall.is_some() || settings.monotonic == OffsetFn::RIGHT;
        let changed = |present: &ParamBlock| {
            // A monotonic clock that has inherited this offset, or is catching up, would go back if it began anew.
            if may_keep_monotonic && present.monotonic.offset == settings.monotonic {
                param_block.with_monotonic_of(present)
            } else {
                param_block.clone()
            }
        };

        self.each(|target| target.change_clocks(&changed(&target.param_block()?), &now));
        for node in self.nodes.iter_mut() {
            node.parameters = changed(&node.parameters);
        }

        drop(stopped);
        since
    }

    /// Makes all clocks right, the monotonic ones without going backwards, and removes the hooks. Returns the moment
    /// from which they are right.
    fn restore(&mut self) -> OffsetStarts {
        loop {
            let (since, left) = on_tracing_thread(|| self.turn_towards_right());
            if left == 0 {
                return since;
            }
            raw_clock::sleep_until(since.monotonic + left + MAX_COARSE_LAG);
        }
    }

    /// Slows down the monotonic clocks that are ahead, makes all others right, and removes the hooks that are no longer
    /// needed. Returns the moment of that, and the nanoseconds until all clocks are right.
    fn turn_towards_right(&mut self) -> (OffsetStarts, i64) {
        let stopped = self.stop(OffsetFn::RIGHT);
        let now = ClockTimes::of_each(raw_clock::now);
        let moment = raw_clock::monotonic();

        let mut longest = 0;
        self.each(|target| match target.param_block()?.caught_up(&now) {
            Some((param_block, left)) => {
                longest = longest.max(left);
                target.change_clocks(&param_block, &now)
            }
            None => target.remove_hook(),
        });
        for node in self.nodes.iter_mut() {
            node.parameters = node.parameters.caught_up(&now).map(|(slowed, _)| slowed).unwrap_or_default();
        }

        drop(stopped);
        (OffsetStarts { wall: moment, monotonic: moment }, longest)
    }
}

/// Returns what a thread did when this tracer stopped it. On arm64 only its registers still show an interrupted call.
fn when_stopped(thread: i32) -> Activity {
    let tid = Pid::from_raw(thread);
    let interrupted = || thread_state::unfinished_call(tid, &registers::read(tid).ok()?);
    activity(thread, present_call(thread).or_else(interrupted))
}

/// Returns the processes that a thread has started or adopted (proc_tid_children(5)).
fn children(thread: i32) -> Vec<i32> {
    let list = fs::read_to_string(format!("/proc/{thread}/task/{thread}/children")).unwrap_or_default();
    list.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

/// Reads all clocks of a process by its own code.
fn read_clocks(
    target: &TargetProcess<'_>,
    hook: &Hook,
    since: OffsetStarts,
    during: i64,
) -> Result<ProcessClocks, String> {
    let vdso = target.bytes()?;
    let parameters = target.param_block_in(&vdso)?.describe(&ClockTimes::of_each(raw_clock::now));

    let mirror = VdsoMirror::install(&vdso, &hook.pristine)?;
    let readings = Clock::ALL.into_iter().map(|clock| mirror.read(clock, since.of(clock))).collect();
    let flips = mirror.count_jumps(during);
    drop(mirror);

    // Fails if the process has ended meanwhile: its clocks were not observed then.
    target.bytes()?;
    Ok(ProcessClocks { readings, flips, parameters })
}
