//! Makes waits until a time of day follow a wall clock that is ahead.
//!
//! The kernel would end them by true time. So the threads of the nodes are looked at regularly, and a wait is timed out
//! once the clock of its process has passed its deadline. That goes on after the fault for the waits that have
//! [outlived it](super::old_waits).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use grudge_linux::clock::{
    ClockCommand, ClockReadOptions, ClockRequest, OffsetFn, TimedWait, ask, monotonic, time_of_day, timed_waits,
};
use grudge_linux::kernel::procfs::process::ProcState;
use grudge_linux::resting_thread::state_of;
use grudge_linux::tasks;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::changed::ChangedClocks;
use super::old_waits::{Deadline, OldWaits, deadlines};
use super::programs::Outcome;
use crate::cluster::{ClusterState, SharedState};

/// The shortest and the longest pause between two looks.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// A pause is so many times as long as the look before it, so that many threads cost little processor time.
const PAUSE_FACTOR: u32 = 20;
/// Nanoseconds for which a wait is left to the kernel: timing it out takes about as long.
const LEFT_TO_KERNEL: i64 = 10_000_000;

/// The wall clock of the processes that a fault has hit.
#[derive(Clone)]
pub(super) struct WrongWallClock {
    offset: OffsetFn,
    /// The start of the offset, in nanoseconds of true monotonic time.
    since: Option<i64>,
    /// The deadlines that were computed from true time, before the clock of their process was changed.
    earlier: BTreeSet<Deadline>,
}

impl WrongWallClock {
    pub(super) fn new(offset: OffsetFn) -> WrongWallClock {
        WrongWallClock { offset, since: None, earlier: BTreeSet::new() }
    }

    pub(super) fn can_be_ahead(&self) -> bool {
        self.offset.ahead > 0 || self.offset.slope > 0 || self.offset.strobe > 0
    }

    /// Notes that programs got this clock.
    pub(super) fn note_change(&mut self, outcome: &Outcome) {
        self.since.get_or_insert(outcome.since.wall);
        self.earlier.extend(deadlines(&outcome.threads));
    }

    /// Returns the nanoseconds by which it is ahead at a moment of true monotonic time.
    fn lead(&self, moment: i64) -> i64 {
        self.since.map_or(0, |since| self.offset.deviation(moment - since))
    }

    /// Begins to time out the waits of programs that have just got true time back.
    pub(super) fn time_out_old_waits(&self, healed: &Outcome, cluster: &SharedState) {
        // A strobing clock that is right at the moment would have been ahead again.
        let lead = self.lead(healed.since.wall).max(self.offset.strobe);
        if lead > LEFT_TO_KERNEL && !healed.threads.is_empty() {
            let old = OldWaits::new(&healed.threads, &self.earlier, lead, time_of_day(healed.since.wall));
            tasks::spawn(time_out_after_the_end(old, cluster.clone()));
        }
    }
}

/// Times out the waits that are over by the clocks of the fault with this number, until it ends.
pub(super) async fn time_out_while_active(cluster: SharedState, id: u64) -> Option<()> {
    loop {
        let state = cluster.lock().await.ok()?;
        let pids = state.faults().find::<ChangedClocks>(id)?.programs.iter().map(|program| program.pid).collect();
        drop(state);

        let (waits, pause) = look(pids).await;
        if !waits.is_empty() {
            let state = cluster.lock().await.ok()?;
            let lead = state.faults().find::<ChangedClocks>(id)?.wall_clock.lead(monotonic());
            time_out(overdue(waits, lead), &state).await;
        }
        sleep(pause).await;
    }
}

async fn time_out_after_the_end(mut old: OldWaits, cluster: SharedState) {
    while !old.are_over() {
        let (waits, pause) = look(old.pids()).await;
        let waits = overdue(old.select(waits), old.lead);
        if !waits.is_empty() {
            let Ok(state) = cluster.lock().await else { return };
            time_out(waits, &state).await;
        }

        // A stopped thread may begin its wait whenever it is resumed. Only the pauses count as time, since whatever
        // else delays this task may delay the thread as well.
        let is_stopped = |thread| matches!(state_of(thread), Some(ProcState::Stopped | ProcState::Tracing));
        if !old.running_threads().any(is_stopped) {
            old.pass(pause);
        }
        sleep(pause).await;
    }
}

/// Returns the waits of these processes, and the pause until the next look.
async fn look(pids: Vec<i32>) -> (Vec<TimedWait>, Duration) {
    let look = spawn_blocking(move || {
        let began = Instant::now();
        let waits = pids.into_iter().flat_map(timed_waits).collect();
        (waits, (began.elapsed() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE))
    });

    // It fails only when the runtime ends.
    look.await.unwrap_or((Vec::new(), MAX_PAUSE))
}

/// Returns the waits that are over by a clock with this lead, and that the kernel is not about to end.
fn overdue(mut waits: Vec<TimedWait>, lead: i64) -> Vec<TimedWait> {
    let now = time_of_day(monotonic());
    waits.retain(|wait| (now + LEFT_TO_KERNEL..=now + lead).contains(&wait.deadline));

    // A thread has only one tracer at a time. One that another fault holds has to wait for its release anyway.
    waits.retain(|wait| state_of(wait.thread) != Some(ProcState::Tracing));
    waits
}

/// Times waits out. The cluster's lock is held, so that no other fault traces their threads meanwhile.
async fn time_out(waits: Vec<TimedWait>, _locked: &ClusterState) {
    if waits.is_empty() {
        return;
    }

    // A wait that goes on is found again.
    let order = ClockCommand::TimeOut(waits);
    if let Err(error) = ask(&ClockRequest { pids: Vec::new(), order, look: ClockReadOptions::default() }).await {
        tracing::debug!("{error}");
    }
}
