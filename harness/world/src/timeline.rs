//! The time of a world, and what the clocks of its machines make of it.

use std::time::{Duration, Instant};

use grudge_linux::clock::ClockSettings;

use crate::machine::MachineId;
use crate::settings::Settings;
use crate::time::{ClockKind, Clocks};

/// The time of a world, which never goes back.
pub(crate) struct Timeline {
    /// The time since its beginning.
    now: Duration,
    /// The time at which the history has begun.
    origin: Option<Duration>,
    /// The time of the history at which it stands still.
    stop_at: Option<Duration>,
    /// Present after the part that repeats: the last real moment that has been added to it.
    real_moment: Option<Instant>,
    clocks: Vec<Clocks>,
}

impl Timeline {
    pub(crate) fn new(settings: &Settings, machines: usize) -> Timeline {
        let clocks = vec![Clocks::new(settings.epoch); machines];
        Timeline { now: Duration::ZERO, origin: None, stop_at: settings.stop_at, real_moment: None, clocks }
    }

    pub(crate) fn now(&self) -> Duration {
        self.now
    }

    pub(crate) fn advance(&mut self, time: Duration) {
        self.now += time;
    }

    /// Jumps to the time of the next event, unless the world has to stand still earlier.
    pub(crate) fn jump_to(&mut self, next: Duration) {
        let next = self.stop_time().map_or(next, |stop| next.min(stop));
        self.now = self.now.max(next);
    }

    pub(crate) fn begin_history(&mut self) {
        self.origin = Some(self.now);
    }

    /// Returns the time of the history; none until that has begun.
    pub(crate) fn history_time(&self) -> Option<Duration> {
        self.origin.map(|origin| self.now - origin)
    }

    fn stop_time(&self) -> Option<Duration> {
        Some(self.origin? + self.stop_at?)
    }

    pub(crate) fn must_stop(&self) -> bool {
        self.stop_time().is_some_and(|stop| stop <= self.now)
    }

    /// Ends the part of the run that repeats.
    pub(crate) fn finish(&mut self) {
        assert!(!self.is_finished(), "a run ends once");
        self.real_moment = Some(Instant::now());
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.real_moment.is_some()
    }

    /// Adds the real time that has passed since it was last added.
    pub(crate) fn follow_real_time(&mut self) {
        let since = self.real_moment.replace(Instant::now()).expect("real time never changes the part that repeats");
        self.now += since.elapsed();
    }

    pub(crate) fn clocks(&self, machine: MachineId) -> &Clocks {
        &self.clocks[machine.0]
    }

    pub(crate) fn read(&self, machine: MachineId, clock: ClockKind) -> Duration {
        self.clocks(machine).read(clock, self.now)
    }

    pub(crate) fn set_clocks(&mut self, machine: MachineId, settings: ClockSettings) {
        self.clocks[machine.0].set(settings, self.now);
    }
}
